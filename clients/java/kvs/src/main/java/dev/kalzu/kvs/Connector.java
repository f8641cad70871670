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
import java.util.stream.Stream;

/** Turns the variables and the Secret of a KvsUser into what requests are sent with. */
final class Connector {
    /** The token is empty if there is none. Only the recipients get it. */
    record Connection(List<URI> servers, String token, List<URI> recipients, boolean isTokenFromVariable, Tls tls) {
        /**
         * Whether there is a token that is not for this server. The scheme does not count, since a server gets plain HTTP only if the
         * Secret allows that.
         */
        boolean withholdsToken(URI server) {
            return !token.isEmpty() && recipients.stream().map(Addresses::withTls).noneMatch(Addresses.withTls(server)::equals);
        }

        /** Omits the token. */
        @Override
        public String toString() {
            return servers.toString();
        }
    }

    private static final List<URI> DEFAULT_SERVERS = Addresses.parseList("127.0.0.1");
    private static final Map<String, String> SECRET_VARIABLES =
            Map.of("url", "KVS_SECRET_URL", "token", "KVS_SECRET_TOKEN", "ca.crt", "KVS_SECRET_CA");

    private final UnaryOperator<String> environment;
    private final Path secretFolder;
    private final boolean isSecretMounted;
    // The servers that the program or KVS_SERVER names, as they were written. The list is valid or empty.
    private final String named;
    private final boolean limitsToken;
    private final boolean trustsSystem;
    // The addresses that the Secret came with: its own, or else those in KVS_SERVER, or else null.
    private final Setting<List<URI>> addresses = new Setting<>("address", Addresses::parseFile, null);
    private final Setting<String> token = new Setting<>("token", Connector::parseToken, "");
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
        Optional<String> list = givenServers.isEmpty() ? variable("KVS_SERVER") : Optional.of(givenServers);
        list.ifPresent(Addresses::parseList);
        this.named = list.orElse("");
        this.limitsToken = Stream.of("KVS_TOKEN", "KVS_TOKEN_FILE", "KVS_CERT").map(environment).allMatch(String::isEmpty);
        // A server that is named apart from the Secret may have a public certificate.
        this.trustsSystem = list.isPresent() && variable("KVS_CA").isEmpty();
        openAddresses();
        variable("KVS_CA").ifPresentOrElse(authorities::useFile, () -> useSecret(authorities, "ca.crt"));
        variable("KVS_CERT").ifPresent(identity::useFile);
        openToken();
    }

    /** Reads all files again. */
    synchronized Connection reload() {
        // The address comes first: if the Secret changes in between, a new address still gets its authority and token.
        List<URI> ofSecret = addresses.reload();
        List<URI> servers = servers(requireNonNullElse(ofSecret, List.of()));
        List<Certificate> trusted = authorities.reload();
        // Loading the authorities of the JVM would take a third of the time of a start.
        boolean isPlain = servers.stream().allMatch(server -> "http".equals(server.getScheme()));
        var tls = new Tls(requireNonNullElse(trusted, List.of()), !isPlain && (trusted == null || trustsSystem), identity.reload());
        List<URI> recipients = limitsToken && ofSecret != null ? ofSecret : servers;
        return new Connection(servers, token.reload(), recipients, token.isFromVariable(), tls);
    }

    Proxies proxies() {
        return new Proxies(environment);
    }

    Optional<String> instanceName() {
        return variable("KVS_INSTANCE");
    }

    private List<URI> servers(List<URI> ofSecret) {
        if (named.isEmpty()) {
            return ofSecret.isEmpty() ? DEFAULT_SERVERS : ofSecret;
        }
        return Addresses.resolve(named, ofSecret);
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

    private void openAddresses() {
        try {
            variable("KVS_SERVER").map(Addresses::parseList).ifPresent(addresses::fix);
        } catch (KvsException _) {
            addresses.fix(List.of());
        }
        useSecret(addresses, "url");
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
