package dev.kalzu.kvs;

import java.net.ConnectException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.cert.CertPathBuilderException;
import java.security.cert.CertPathValidatorException;
import java.security.cert.CertPathValidatorException.BasicReason;
import java.security.cert.CertificateException;
import java.security.cert.PKIXReason;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Pattern;

/** Sends the requests of one subscriber, each with the present settings. */
final class Transport {
    private static final Duration CONNECT_TIMEOUT = Duration.ofSeconds(3);
    // The setting is the application's to change, since it applies to all HTTP clients of the JVM.
    private static final String TUNNEL_ADVICE =
            "the proxy requires a valid password, which Java sends for HTTPS only with -Djdk.http.auth.tunneling.disabledSchemes=";
    private static final String PLAIN_ADVICE =
            "the server does not use TLS; if it is a node of 0.5 or allows plain HTTP, begin its address with http://";
    private static final String AUTHORITY_ADVICE = "name the file of its CA in KVS_CA (on a node, `kvs ca` prints the store's CA)";
    // The alerts with which a node refuses a client certificate. Only their text distinguishes them.
    private static final Pattern REFUSING_ALERT = Pattern.compile("Received fatal alert: (\\w*certificate\\w*|unknown_ca|decrypt_error)");

    private final Connector connector;
    private final Routes routes;
    private Connector.Connection connection;
    // This is null after the release.
    private SharedClient client;

    Transport(Connector connector) {
        this.connector = connector;
        this.routes = new Routes(connector.proxies());
        this.connection = connector.reload();
        // Loading these classes takes long enough to use up the patience of a start.
        this.client = newClient(connection);
    }

    synchronized int serverCount() {
        return connection.servers().size();
    }

    Optional<String> instanceName() {
        return connector.instanceName();
    }

    /** Ends the threads and connections of the client without waiting. Requests that are under way go on, and later ones still work. */
    synchronized void release() {
        if (client != null) {
            client.close();
            client = null;
        }
    }

    /**
     * Sends a request, and waits for the headers of its response.
     *
     * @param node the index of the address, which may be beyond the end of a list that has become shorter
     * @param body the plain JSON value to post, or null for a GET
     * @param patience the time for the response, which does not include the lookup of a name
     */
    Response send(int node, String target, Map<String, String> headers, Object body, Duration patience)
            throws Failure, InterruptedException {
        Connector.Connection settings = connector.reload();
        try (SharedClient sender = client(settings)) {
            return send(sender.http, settings, node, target, headers, body, patience);
        }
    }

    private Response send(
            HttpClient sender, Connector.Connection settings, int node, String target, Map<String, String> headers, Object body,
            Duration patience) throws Failure, InterruptedException {
        URI server = settings.servers().get(node % settings.servers().size());
        Optional<Proxies.Server> proxy = routes.prepare(server);
        var request = HttpRequest.newBuilder(URI.create(server + target));
        headers.forEach(request::header);
        if (!settings.token().isEmpty() && !settings.withholdsToken(server)) {
            request.header("Authorization", "Bearer " + settings.token());
        }
        proxy.flatMap(Proxies.Server::authorization).ifPresent(credentials -> request.header("Proxy-Authorization", credentials));
        if (body != null) {
            request.header("Content-Type", "application/json").POST(HttpRequest.BodyPublishers.ofByteArray(Json.write(body)));
        }
        String through = proxy.map(named -> " through the proxy " + named).orElse("");
        String silence = "no response from " + server + through + ": ";
        var reader = new BodyReader();
        // The result of sendAsync would wait for the common pool, which the application may occupy. On two cores, that has one thread.
        var exchange = new FutureTask<>(() -> sender.send(request.build(), _ -> reader));
        Threads.start("request", exchange);
        Response response = null;
        try {
            HttpResponse<BodyReader> head = exchange.get(patience.toMillis(), TimeUnit.MILLISECONDS);
            if (head.statusCode() == 407 && "https".equals(server.getScheme())) {
                throw new Failure(Failure.Kind.OUTAGE, silence + TUNNEL_ADVICE);
            }
            response = new Response(head, reader, server, through, settings);
            return response;
        } catch (ExecutionException e) {
            throw explain(silence, e.getCause());
        } catch (TimeoutException e) {
            throw new Failure(Failure.Kind.OUTAGE, silence + "it has sent nothing for " + patience.toSeconds() + " s");
        } finally {
            if (response == null) {
                exchange.cancel(true);
                reader.close();
            }
        }
    }

    /** Describes an exception of the HTTP client, of which many have no message. */
    static Failure explain(String context, Throwable thrown) {
        String message = thrown instanceof ConnectException ? "cannot connect" : thrown.getClass().getSimpleName();
        for (Throwable cause = thrown; cause != null; cause = cause.getCause()) {
            if (cause.getMessage() == null) {
                continue;
            }
            if (REFUSING_ALERT.matcher(cause.getMessage()).find()) {
                return new Failure(Failure.Kind.CERTIFICATE_REFUSED, context + "the node refuses the client certificate, or requires one");
            }
            if (cause instanceof CertificateException) {
                String advice = hasUnknownAuthority(cause) ? "; " + AUTHORITY_ADVICE : "";
                return new Failure(Failure.Kind.UNTRUSTED, context + "its certificate is not trusted: " + cause.getMessage() + advice);
            }
            if (String.valueOf(cause.getMessage()).contains("plaintext connection")) {
                return new Failure(Failure.Kind.OUTAGE, context + PLAIN_ADVICE);
            }
            message = cause.getMessage();
        }
        // The client quotes what it cannot parse, which may be a part of a value.
        return new Failure(Failure.Kind.OUTAGE, context + message.replaceFirst("(?s):? ?\".*", ""));
    }

    /** A renewed authority often has the name of the old one, and then only the signature is wrong. */
    private static boolean hasUnknownAuthority(Throwable refusal) {
        if (refusal.getCause() instanceof CertPathValidatorException invalid) {
            return invalid.getReason() == PKIXReason.NO_TRUST_ANCHOR || invalid.getReason() == BasicReason.INVALID_SIGNATURE;
        }
        return refusal.getCause() instanceof CertPathBuilderException;
    }

    /** Returns the client for one request, after which the caller closes it. */
    private synchronized SharedClient client(Connector.Connection settings) {
        // Requests that are under way keep their connections, but no new one may use an authority that was removed.
        if (client != null && !settings.tls().equals(connection.tls())) {
            SharedClient outdated = client;
            client = newClient(settings);
            outdated.close();
        }
        connection = settings;
        return client == null ? newClient(settings) : client.share();
    }

    private SharedClient newClient(Connector.Connection settings) {
        // With HTTP/2, a retry would share the connection to the frozen node behind a load balancer.
        // Without redirects, the token gets to no other server.
        return new SharedClient(HttpClient.newBuilder()
                .version(HttpClient.Version.HTTP_1_1)
                .followRedirects(HttpClient.Redirect.NEVER)
                .connectTimeout(CONNECT_TIMEOUT)
                .sslContext(settings.tls().context())
                .proxy(routes)
                .build());
    }

    /** A client that is shut down once all of its users have closed it, since it would then refuse a request that is about to begin. */
    private static final class SharedClient implements AutoCloseable {
        private final HttpClient http;
        private final AtomicInteger users = new AtomicInteger(1);

        SharedClient(HttpClient http) {
            this.http = http;
        }

        SharedClient share() {
            users.incrementAndGet();
            return this;
        }

        @Override
        public void close() {
            if (users.decrementAndGet() == 0) {
                // Unlike close, this does not wait for the bodies that are still being read.
                http.shutdown();
            }
        }
    }
}
