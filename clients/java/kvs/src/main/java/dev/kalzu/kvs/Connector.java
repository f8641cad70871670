package dev.kalzu.kvs;

import static java.util.Objects.requireNonNullElse;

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
    /** The token is empty if there is none. Only the recipients get it. */
    record Connection(List<URI> servers, String token, List<URI> recipients, boolean isTokenFromVariable, Tls tls) {
        /** Whether there is a token that is not for this server. */
        boolean withholdsToken(URI server) {
            return !token.isEmpty() && !recipients.contains(server);
        }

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
    // The addresses that the token of the Secret came with. The value is null if every server gets the token.
    private final Setting<List<URI>> recipients = new Setting<>("address", Addresses::parseFile, null);
    private final Setting<List<Certificate>> authorities = new Setting<>("certificate authority", Pem::parseAuthorities, null);
    private final Setting<Pem.Identity> identity = new Setting<>("client certificate", Pem::parseIdentity, null);

    /**
     * The environment returns the empty string for a missing variable. {@code givenServers} replaces KVS_SERVER unless it is empty. An
     * invalid setting causes a {@link KvsException}.
     */
    Connector(UnaryOperator<String> environment, String givenServers) {
        this.environment = environment;
        this.secretFolder = Path.of(variable("KVS_SECRET_DIR").orElse("/var/run/kvs"));
        this.isSecretMounted = SECRET_VARIABLES.keySet().stream().anyMatch(entry -> Files.exists(secretFolder.resolve(entry)));
        Optional<String> named = givenServers.isEmpty() ? variable("KVS_SERVER") : Optional.of(givenServers);
        named.map(Addresses::parseList).ifPresentOrElse(servers::fix, () -> useSecret(servers, "url"));
        variable("KVS_CA").ifPresentOrElse(authorities::useFile, () -> useSecret(authorities, "ca.crt"));
        variable("KVS_CERT").ifPresent(identity::useFile);
        openToken(named.isPresent());
    }

    /** Reads all files again. */
    synchronized Connection reload() {
        // The address comes first: if the Secret changes in between, a new address still gets its authority and token.
        List<URI> addresses = servers.reload();
        List<Certificate> trusted = authorities.reload();
        // Loading the authorities of the JVM would take a third of the time of a start.
        boolean isPlain = addresses.stream().allMatch(address -> "http".equals(address.getScheme()));
        var tls = new Tls(trusted == null && isPlain ? List.of() : trusted, identity.reload());
        String text = token.reload();
        return new Connection(addresses, text, requireNonNullElse(recipients.reload(), addresses), token.isFromVariable(), tls);
    }

    Proxies proxies() {
        return new Proxies(environment);
    }

    Optional<String> instanceName() {
        return variable("KVS_INSTANCE");
    }

    private void openToken(boolean areServersNamed) {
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
            if (areServersNamed) {
                openRecipients();
            }
        }
    }

    /** Limits the token of the Secret to the addresses in the Secret, or else to those in KVS_SERVER. */
    private void openRecipients() {
        try {
            variable("KVS_SERVER").map(Addresses::parseList).ifPresent(recipients::fix);
        } catch (KvsException _) {
            recipients.fix(List.of());
        }
        useSecret(recipients, "url");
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
