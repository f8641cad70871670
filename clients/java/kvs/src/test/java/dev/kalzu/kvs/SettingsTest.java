package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class SettingsTest {
    @TempDir
    private Path folder;

    @ParameterizedTest
    @CsvSource(textBlock = """
            db1,               https://db1:8080
            10.0.0.1:1,        https://10.0.0.1:1
            localhost.test,    https://localhost.test:8080
            HTTPS://db1/kvs//, https://db1/kvs
            http://db1,        http://db1
            [::1],             http://[::1]:8080
            LocalHost:1,       http://localhost:1
            127.9.0.1,         http://127.9.0.1:8080
            """)
    void completesAddresses(String text, URI expected) {
        assertEquals(List.of(expected, expected), Addresses.parseList(text + ", " + text));
    }

    @ParameterizedTest
    @ValueSource(strings = {"", "db1,", "ftp://db1", "db1:99999", "db1?a", "unix:/admin.sock", "http://ann:hunter2,x@db1"})
    void refusesOtherAddressesWithoutQuotingAPassword(String text) {
        assertFalse(assertThrows(KvsException.class, () -> Addresses.parseList(text)).getMessage().contains("hunter2"));
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', textBlock = """
            http://db.shop.test   | shop.test                   | false
            http://db.shop.test   | *.SHOP.test                 | false
            http://shop.test      | .shop.test                  | true
            http://db.shop.test   | hop.test, db.shop.test:1    | true
            http://db.shop.test   | db.shop.test:80             | false
            http://db.shop.test   | 10.0.0.0/8, *               | false
            http://10.200.0.1     | 10.128.0.0/9                | false
            http://10.100.0.1     | 10.128.0.0/9, 1.2.3.4/99,,  | true
            http://[fd00::1]      | fd00::/8                    | false
            http://[fd00::1]      | [fd00:0::1]:80              | false
            http://[fd00::1]      | 0.0.0.0/0, fd00::2          | true
            http://127.0.0.9      | other                       | false
            http://[::1]          | other                       | false
            """)
    void appliesNoProxy(URI server, String exceptions, boolean usesProxy) throws Failure {
        assertEquals(usesProxy, proxies(Map.of("HTTP_PROXY", "proxy:3128", "no_proxy", exceptions)).choose(server).isPresent());
    }

    @Test
    void aProxyGetsItsPasswordButIsNamedWithoutIt() throws Failure {
        Proxies.Server proxy =
                proxies(Map.of("https_proxy", "http://ann:a+b%23@proxy:3128")).choose(URI.create("https://db1")).orElseThrow();
        assertEquals("http://proxy:3128", proxy.toString());
        assertEquals(Optional.of("Basic " + Base64.getEncoder().encodeToString("ann:a+b#".getBytes(UTF_8))), proxy.authorization());
    }

    @ParameterizedTest
    @ValueSource(strings = {"ann:hun#ter2@proxy", "ann:12#ter2@proxy", "ann:ter2@proxy:99999", "socks5://ann:ter2@proxy"})
    void anInvalidProxyIsNeitherBypassedNorShown(String text) {
        String message = assertThrows(Failure.class, () -> proxies(Map.of("HTTP_PROXY", text)).choose(URI.create("http://db1")))
                .getMessage();
        assertTrue(message.startsWith("HTTP_PROXY") && !message.contains("ter2"), message);
    }

    @Test
    void aTokenFileOfTheBuilderReplacesTheTokenOfTheEnvironment() {
        var builder = new Kvs.Builder(Map.of("KVS_SECRET_DIR", folder.toString(), "KVS_TOKEN", "token"))
                .tokenFile(folder.resolve("missing"));
        assertTrue(assertThrows(KvsException.class, builder::build).getMessage().endsWith("missing: there is no such file"));
    }

    @Test
    void theFilesOfTheSecretAreReadAgainAndDamagedOnesAreIgnored() throws IOException {
        Map<String, String> variables = Map.of("KVS_SECRET_DIR", folder.toString(), "KVS_SECRET_TOKEN", "first");
        var connector = new Connector(name -> variables.getOrDefault(name, ""), "");
        List<URI> local = List.of(URI.create("http://127.0.0.1:8080"));
        assertEquals(new Connector.Connection(local, "first", local, true, new Tls(List.of(), false, null)), connector.reload());
        Files.writeString(folder.resolve("url"), "\ufeffhttps://db1\r\nhttps://db2\n");
        Files.writeString(folder.resolve("token"), "second\n");
        Files.writeString(folder.resolve("ca.crt"), PemTest.file("p256-sec1"));
        Connector.Connection second = connector.reload();
        assertEquals(List.of(2, "second", 1), List.of(second.servers().size(), second.token(), second.tls().authorities().size()));
        Files.writeString(folder.resolve("url"), "https:/");
        Files.writeString(folder.resolve("token"), "");
        Files.delete(folder.resolve("ca.crt"));
        assertEquals(second, connector.reload());
    }

    @Test
    void aTokenWithoutAnAddressInTheSecretIsForTheAddressInTheVariable() throws IOException {
        Files.writeString(folder.resolve("token"), "token");
        Map.of("db1", List.of(false, true), "unix:admin.sock", List.of(true, true), "", List.of(false, false)).forEach((own, withheld) -> {
            Map<String, String> variables = Map.of("KVS_SECRET_DIR", folder.toString(), "KVS_SERVER", own);
            Connector.Connection connection = new Connector(name -> variables.getOrDefault(name, ""), "http://db1:8080/,db2").reload();
            assertEquals(withheld, connection.servers().stream().map(connection::withholdsToken).toList(), own);
        });
    }

    private static Proxies proxies(Map<String, String> variables) {
        return new Proxies(name -> variables.getOrDefault(name, ""));
    }
}
