package dev.kalzu.kvs;

import static java.util.Objects.requireNonNull;

import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * The addresses of a cluster, and the credentials for it. Only its subscribers have connections, so it needs no closing.
 *
 * <p>A setting that the {@linkplain Builder builder} lacks is taken from its environment variable, or else from the files {@code url},
 * {@code token} and {@code ca.crt} in {@code KVS_SECRET_DIR}, which is {@code /var/run/kvs} by default, or else from
 * {@code KVS_SECRET_URL}, {@code KVS_SECRET_TOKEN} and {@code KVS_SECRET_CA}. All files are read again before each request, so credentials
 * can rotate.
 *
 * <p>Proxies are those of {@code HTTP_PROXY}, {@code HTTPS_PROXY} and {@code NO_PROXY}, or else those of the JVM. Java sends the password
 * in {@code HTTPS_PROXY} only if it is started with {@code -Djdk.http.auth.tunneling.disabledSchemes=}.
 */
public final class Kvs implements Source {
    private final Connector connector;
    private final Duration timeout;

    private Kvs(Connector connector, Duration timeout) {
        this.connector = connector;
        this.timeout = timeout;
    }

    /**
     * Takes all settings from the environment. It sends no request.
     *
     * @return the source of subscribers
     * @throws KvsException if a setting is invalid
     */
    public static Kvs fromEnvironment() {
        return builder().build();
    }

    /**
     * Begins with the settings of the environment, of which the builder can replace each.
     *
     * @return a new builder
     */
    public static Builder builder() {
        return new Builder(System.getenv());
    }

    @Override
    public <T> Bound.Builder<T> bind(String key, Class<T> type) {
        return new Bound.Builder<>(this::subscribe, key, Target.of(type));
    }

    @Override
    public Bound.Builder<Map<String, Object>> bind(String key) {
        return new Bound.Builder<>(this::subscribe, key, Target.document());
    }

    @Override
    public LiveCopy.Builder live(String prefix) {
        return new LiveCopy.Builder(this::subscribe, prefix);
    }

    private Subscription subscribe(Subscription.Options options) {
        return new Subscription(options, new Follower(new Transport(connector)), timeout);
    }

    /** The settings of a {@link Kvs}. */
    public static final class Builder {
        private final Map<String, String> environment;
        private final Map<String, String> given = new HashMap<>();
        private String servers = "";
        private Duration timeout = Duration.ofSeconds(30);

        Builder(Map<String, String> environment) {
            this.environment = environment;
        }

        /**
         * Replaces {@code KVS_SERVER}. A subscriber goes on to the next address when one fails. The token of the Secret is sent only
         * to the addresses that it came with.
         *
         * @param addresses addresses of one cluster, such as {@code db1:8080} or {@code https://db1}; each may be a list with commas.
         *     One without a scheme uses TLS, except on loopback.
         * @return this builder
         */
        public Builder servers(String... addresses) {
            servers = String.join(",", List.of(addresses));
            return this;
        }

        /**
         * Replaces {@code KVS_TOKEN} and {@code KVS_TOKEN_FILE}.
         *
         * @param token the token to authenticate with
         * @return this builder
         */
        public Builder token(String token) {
            return set("KVS_TOKEN", token);
        }

        /**
         * Replaces {@code KVS_TOKEN} and {@code KVS_TOKEN_FILE}.
         *
         * @param file a file with the token
         * @return this builder
         */
        public Builder tokenFile(Path file) {
            return set("KVS_TOKEN_FILE", file.toString());
        }

        /**
         * Replaces {@code KVS_CA}.
         *
         * @param file a PEM file with the authorities to trust instead of those of the JVM
         * @return this builder
         */
        public Builder ca(Path file) {
            return set("KVS_CA", file.toString());
        }

        /**
         * Replaces {@code KVS_CERT}.
         *
         * @param file a PEM file with a client certificate, and its unencrypted key in PKCS #8, PKCS #1 or SEC 1
         * @return this builder
         */
        public Builder cert(Path file) {
            return set("KVS_CERT", file.toString());
        }

        /**
         * Limits how long a subscriber that has neither a cache file nor defaults waits for a node at its start.
         *
         * @param limit a positive time, which is 30 seconds by default
         * @return this builder
         */
        public Builder timeout(Duration limit) {
            if (limit.isNegative() || limit.isZero()) {
                throw new IllegalArgumentException("the timeout must be positive");
            }
            timeout = limit;
            return this;
        }

        /**
         * Checks the settings, and reads their files. It sends no request.
         *
         * @return the source of subscribers
         * @throws KvsException if a setting is invalid
         */
        public Kvs build() {
            var variables = new HashMap<>(environment);
            if (given.containsKey("KVS_TOKEN_FILE")) {
                variables.remove("KVS_TOKEN");
            }
            variables.putAll(given);
            return new Kvs(new Connector(name -> variables.getOrDefault(name, ""), servers), timeout);
        }

        private Builder set(String variable, String text) {
            given.put(variable, requireNonNull(text));
            given.remove(variable, "");
            return this;
        }
    }
}
