package dev.kalzu.kvs;

import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.cert.Certificate;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.UnaryOperator;

/** Turns the variables and the Secret of a KvsUser into what requests are sent with. */
final class Connector {
    /** The token is empty if there is none. */
    record Connection(List<URI> servers, String token, boolean isTokenFromVariable, Tls tls) {
        /** Omits the token. */
        @Override
        public String toString() {
            return servers.toString();
        }
    }

    private static final Map<String, String> SECRET_VARIABLES =
            Map.of("url", "KVS_SECRET_URL", "token", "KVS_SECRET_TOKEN", "ca.crt", "KVS_SECRET_CA");

    private final UnaryOperator<String> environment;
    private final Path secretFolder;
    private final boolean isSecretMounted;
    private final Setting<List<URI>> servers = new Setting<>("address", Addresses::parseFile, Addresses.parseList("127.0.0.1"));
    private final Setting<String> token = new Setting<>("token", Connector::parseToken, "");
    private final Setting<List<Certificate>> authorities = new Setting<>("certificate authority", Pem::parseAuthorities, null);
    private final Setting<Pem.Identity> identity = new Setting<>("client certificate", Pem::parseIdentity, null);

    /** The environment returns the empty string for a missing variable. An invalid setting causes a {@link KvsException}. */
    Connector(UnaryOperator<String> environment) {
        this.environment = environment;
        this.secretFolder = Path.of(variable("KVS_SECRET_DIR").orElse("/var/run/kvs"));
        this.isSecretMounted = SECRET_VARIABLES.keySet().stream().anyMatch(entry -> Files.exists(secretFolder.resolve(entry)));
        variable("KVS_SERVER").map(Addresses::parseList).ifPresentOrElse(servers::fix, () -> useSecret(servers, "url"));
        variable("KVS_CA").ifPresentOrElse(authorities::useFile, () -> useSecret(authorities, "ca.crt"));
        variable("KVS_CERT").ifPresent(identity::useFile);
        openToken();
    }

    /** Reads all files again. */
    synchronized Connection reload() {
        // The address comes first: if the Secret changes in between, a new address still gets its authority and token.
        List<URI> addresses = servers.reload();
        List<Certificate> trusted = authorities.reload();
        // Loading the authorities of the JVM would take a third of the time of a start.
        boolean isPlain = addresses.stream().allMatch(address -> "http".equals(address.getScheme()));
        var tls = new Tls(trusted == null && isPlain ? List.of() : trusted, identity.reload());
        return new Connection(addresses, token.reload(), token.isFromVariable(), tls);
    }

    Proxies proxies() {
        return new Proxies(environment);
    }

    Optional<String> instanceName() {
        return variable("KVS_INSTANCE");
    }

    private void openToken() {
        if (variable("KVS_TOKEN").isPresent()) {
            String text = environment.apply("KVS_TOKEN").strip();
            try {
                token.fix(text.isEmpty() ? text : parseToken(text));
            } catch (KvsException e) {
                throw new KvsException("the token " + e.getMessage());
            }
        } else if (variable("KVS_TOKEN_FILE").isPresent()) {
            token.useFile(environment.apply("KVS_TOKEN_FILE"));
        } else if (variable("KVS_CERT").isEmpty()) {
            useSecret(token, "token");
        }
    }

    private void useSecret(Setting<?> setting, String entry) {
        // Variables keep what the Secret had when the container started. Beside a mounted file, one could bring back a removed authority.
        String name = SECRET_VARIABLES.get(entry);
        variable(name).filter(text -> !isSecretMounted).ifPresent(text -> setting.useVariable(name, text));
        setting.useOptionalFile(secretFolder.resolve(entry));
    }

    private Optional<String> variable(String name) {
        return Optional.of(environment.apply(name)).filter(text -> !text.isEmpty());
    }

    private static String parseToken(String text) {
        if (text.isEmpty()) {
            throw new KvsException("is empty");
        }
        if (!text.chars().allMatch(character -> character >= '!' && character <= '~')) {
            throw new KvsException("has characters other than visible ASCII, such as line breaks or spaces");
        }
        return text;
    }
}
