package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.InputStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** The files are self-signed certificates from {@code openssl req -x509}, each with a key that is used nowhere else. */
class PemTest {
    @ParameterizedTest
    @ValueSource(strings = {"rsa-pkcs1", "rsa-pkcs8", "p256-sec1", "p256-pkcs8", "p521-sec1", "ed25519-pkcs8"})
    void readsEachFormOfKey(String name) throws IOException {
        Pem.Identity identity = Pem.parseIdentity(key(name).replace("\n", "\r\n") + certificate(name) + certificate("rsa-pkcs8"));
        assertEquals(2, identity.chain().size());
        assertEquals(identity.chain().get(0).getPublicKey().getAlgorithm(), identity.key().getAlgorithm());
        assertEquals("TLS", new Tls(identity.chain(), false, identity).context().getProtocol());
    }

    @Test
    void skipsTheParametersThatOpensslPutsBeforeAKey() throws IOException {
        String parameters = "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n";
        assertEquals(Pem.parseIdentity(file("p256-sec1")), Pem.parseIdentity(certificate("p256-sec1") + parameters + key("p256-sec1")));
    }

    @ParameterizedTest
    @CsvSource({"p256-sec1, p256-pkcs8", "rsa-pkcs8, rsa-pkcs1", "rsa-pkcs1, p256-sec1", "p256-sec1, rsa-pkcs1"})
    void refusesTheKeyOfAnotherCertificate(String certificate, String key) throws IOException {
        String text = certificate(certificate) + key(key);
        assertTrue(assertThrows(KvsException.class, () -> Pem.parseIdentity(text)).getMessage()
                .startsWith("needs a certificate and its key"));
    }

    @Test
    void refusesAFileThatIsStillBeingWritten() throws IOException {
        String identity = file("p256-sec1").strip();
        String first = certificate("p256-pkcs8");
        String second = certificate("p256-sec1").strip();
        for (int length = "-----BEGIN".length(); length < identity.length(); length += 7) {
            String part = identity.substring(0, length);
            assertThrows(KvsException.class, () -> Pem.parseIdentity(part));
            if (length < second.length()) {
                assertThrows(KvsException.class, () -> Pem.parseAuthorities(first + part));
            }
        }
    }

    static String file(String name) throws IOException {
        try (InputStream input = PemTest.class.getResourceAsStream(name + ".pem")) {
            return new String(input.readAllBytes(), UTF_8).replace("\r", "");
        }
    }

    private static String certificate(String name) throws IOException {
        return file(name).substring(0, file(name).lastIndexOf("-----BEGIN"));
    }

    private static String key(String name) throws IOException {
        return file(name).substring(certificate(name).length());
    }
}
