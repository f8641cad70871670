package dev.kalzu.kvs;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Reads certificates and private keys in PEM. The message of a failure continues the name of the file. */
final class Pem {
    private static final Pattern BLOCK = Pattern.compile("-----BEGIN ([A-Z0-9 ]+)-----([^-]*+)-----END \\1-----");
    private static final int SEQUENCE = 0x30;
    private static final int OCTET_STRING = 0x04;

    /** A client certificate, followed by its issuers, and its key. */
    record Identity(List<Certificate> chain, PrivateKey key) {
        /** Omits the key. */
        @Override
        public String toString() {
            return "a client certificate";
        }
    }

    private Pem() {}

    static List<Certificate> parseAuthorities(String text) {
        try {
            return certificates(text);
        } catch (GeneralSecurityException | IllegalArgumentException e) {
            throw new KvsException("has no certificate in PEM, or a damaged one");
        }
    }

    static Identity parseIdentity(String text) {
        if (text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED")) {
            throw new KvsException("has a key with a passphrase, which is not supported; decrypt the key with `openssl pkey`");
        }
        try {
            List<Certificate> chain = certificates(text);
            PublicKey publicKey = chain.get(0).getPublicKey();
            PrivateKey key = privateKey(text, publicKey);
            if (belongTogether(key, publicKey)) {
                return new Identity(chain, key);
            }
        } catch (GeneralSecurityException | RuntimeException e) {
            throw new KvsException("needs a certificate and its key in PEM");
        }
        throw new KvsException("needs a certificate and its key in PEM, but has the key of another certificate");
    }

    private static List<Certificate> certificates(String text) throws GeneralSecurityException {
        var certificates = new ArrayList<Certificate>();
        int end = 0;
        for (Matcher block = BLOCK.matcher(text); block.find(); end = block.end()) {
            if ("CERTIFICATE".equals(block.group(1))) {
                certificates.add(CertificateFactory.getInstance("X.509").generateCertificate(new ByteArrayInputStream(decode(block))));
            }
        }
        // A text that ends within a block is still being written.
        if (certificates.isEmpty() || text.indexOf("-----BEGIN", end) >= 0) {
            throw new CertificateException();
        }
        return List.copyOf(certificates);
    }

    private static PrivateKey privateKey(String text, PublicKey publicKey) throws GeneralSecurityException {
        for (Matcher block = BLOCK.matcher(text); block.find(); ) {
            if (block.group(1).endsWith("PRIVATE KEY")) {
                byte[] encoded = "PRIVATE KEY".equals(block.group(1)) ? decode(block) : toPkcs8(decode(block), publicKey);
                return KeyFactory.getInstance(publicKey.getAlgorithm()).generatePrivate(new PKCS8EncodedKeySpec(encoded));
            }
        }
        throw new GeneralSecurityException();
    }

    /**
     * The JDK reads only PKCS #8. That is the key in PKCS #1 or SEC 1, after a version and the algorithm with which a public key begins
     * too.
     */
    private static byte[] toPkcs8(byte[] key, PublicKey publicKey) {
        ByteBuffer info = ByteBuffer.wrap(publicKey.getEncoded());
        readHeader(info);
        int start = info.position();
        int length = readHeader(info);
        var content = new ByteArrayOutputStream();
        content.writeBytes(new byte[] {2, 1, 0});
        content.writeBytes(Arrays.copyOfRange(publicKey.getEncoded(), start, info.position() + length));
        content.writeBytes(element(OCTET_STRING, key));
        return element(SEQUENCE, content.toByteArray());
    }

    /** Skips the tag and the length of an element in DER, and returns the length. */
    private static int readHeader(ByteBuffer der) {
        der.get();
        int first = Byte.toUnsignedInt(der.get());
        int length = first < 0x80 ? first : 0;
        for (int count = first - 0x80; count > 0; count--) {
            length = length << Byte.SIZE | Byte.toUnsignedInt(der.get());
        }
        return length;
    }

    private static byte[] element(int tag, byte[] content) {
        var der = new ByteArrayOutputStream();
        der.write(tag);
        int count = (Integer.SIZE - Integer.numberOfLeadingZeros(content.length) + 7) / Byte.SIZE;
        if (content.length >= 0x80) {
            der.write(0x80 | count);
        }
        for (int index = Math.max(count, 1) - 1; index >= 0; index--) {
            der.write(content.length >> (index * Byte.SIZE));
        }
        der.writeBytes(content);
        return der.toByteArray();
    }

    private static boolean belongTogether(PrivateKey key, PublicKey publicKey) throws GeneralSecurityException {
        Signature signature = Signature.getInstance(switch (key.getAlgorithm()) {
            case "EC" -> "SHA256withECDSA";
            case "RSA", "RSASSA-PSS" -> "SHA256withRSA";
            default -> key.getAlgorithm();
        });
        signature.initSign(key);
        signature.update(publicKey.getEncoded());
        byte[] signed = signature.sign();
        signature.initVerify(publicKey);
        signature.update(publicKey.getEncoded());
        return signature.verify(signed);
    }

    private static byte[] decode(Matcher block) {
        return Base64.getDecoder().decode(block.group(2).replaceAll("\\s", ""));
    }
}
