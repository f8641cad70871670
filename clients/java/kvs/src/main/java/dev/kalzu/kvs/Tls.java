package dev.kalzu.kvs;

import java.io.IOException;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.util.ArrayList;
import java.util.List;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;

/**
 * The certificates of a connection.
 *
 * @param authorities those to trust
 * @param includesSystem whether to trust those of the JVM too
 * @param identity the client certificate, or null
 */
record Tls(List<Certificate> authorities, boolean includesSystem, Pem.Identity identity) {
    SSLContext context() {
        try {
            boolean isSystemOnly = includesSystem && authorities.isEmpty();
            if (isSystemOnly && identity == null) {
                return SSLContext.getDefault();
            }
            SSLContext context = SSLContext.getInstance("TLS");
            context.init(identity == null ? null : keyManagers(), isSystemOnly ? null : trustManagers(trusted()), null);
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

    private KeyStore trusted() throws GeneralSecurityException, IOException {
        var all = new ArrayList<>(authorities);
        if (includesSystem && trustManagers(null)[0] instanceof X509TrustManager system) {
            all.addAll(List.of(system.getAcceptedIssuers()));
        }
        KeyStore store = emptyStore();
        for (Certificate authority : all) {
            store.setCertificateEntry("authority-" + store.size(), authority);
        }
        return store;
    }

    /** Without a store, the managers trust the authorities of the JVM. */
    private static TrustManager[] trustManagers(KeyStore store) throws GeneralSecurityException {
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
