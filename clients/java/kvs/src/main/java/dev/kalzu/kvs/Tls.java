package dev.kalzu.kvs;

import java.io.IOException;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.util.List;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/**
 * The certificates of a connection.
 *
 * @param authorities those to trust, or null for those of the JVM
 * @param identity the client certificate, or null
 */
record Tls(List<Certificate> authorities, Pem.Identity identity) {
    SSLContext context() {
        try {
            if (authorities == null && identity == null) {
                return SSLContext.getDefault();
            }
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(identity == null ? null : keyManagers(), authorities == null ? null : trustManagers(), null);
            return context;
        } catch (GeneralSecurityException | IOException e) {
            throw new KvsException("cannot set up TLS: " + e.getMessage());
        }
    }

    private KeyManager[] keyManagers() throws GeneralSecurityException, IOException {
        // The store never leaves the memory, so its password protects nothing.
        char[] password = {'-'};
        KeyStore store = emptyStore();
        store.setKeyEntry("client", identity.key(), password, identity.chain().toArray(Certificate[]::new));
        KeyManagerFactory factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
        factory.init(store, password);
        return factory.getKeyManagers();
    }

    private TrustManager[] trustManagers() throws GeneralSecurityException, IOException {
        KeyStore store = emptyStore();
        for (Certificate authority : authorities) {
            store.setCertificateEntry("authority-" + store.size(), authority);
        }
        TrustManagerFactory factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        factory.init(store);
        return factory.getTrustManagers();
    }

    /** PKCS #12 would spend time on deriving a key from the password, and would refuse a chain that is out of order. */
    private static KeyStore emptyStore() throws GeneralSecurityException, IOException {
        KeyStore store = KeyStore.getInstance("JKS");
        store.load(null, null);
        return store;
    }
}
