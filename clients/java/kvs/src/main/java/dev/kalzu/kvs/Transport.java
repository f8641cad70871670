package dev.kalzu.kvs;

import java.net.ConnectException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.security.cert.CertificateException;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.regex.Pattern;

/** Sends the requests of one subscriber, each with the present settings. */
final class Transport {
    private static final Duration CONNECT_TIMEOUT = Duration.ofSeconds(3);
    // The setting is the application's to change, since it applies to all HTTP clients of the JVM.
    private static final String TUNNEL_ADVICE =
            "the proxy requires a valid password, which Java sends for HTTPS only with -Djdk.http.auth.tunneling.disabledSchemes=";
    // The alerts with which a node refuses a client certificate. Only their text distinguishes them.
    private static final Pattern REFUSING_ALERT = Pattern.compile("Received fatal alert: (\\w*certificate\\w*|unknown_ca|decrypt_error)");

    private final Connector connector;
    private final Routes routes;
    private Connector.Connection connection;
    // This is null until it is needed again.
    private HttpClient client;

    Transport(Connector connector) {
        this.connector = connector;
        this.routes = new Routes(connector.proxies());
        this.connection = connector.reload();
        // Loading these classes takes long enough to use up the patience of a start.
        client(connection);
    }

    synchronized int serverCount() {
        return connection.servers().size();
    }

    Optional<String> instanceName() {
        return connector.instanceName();
    }

    /** The client of Java 17 cannot be closed. Its thread and its idle connections end once it is garbage. */
    synchronized void release() {
        client = null;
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
        HttpClient sender = client(settings);
        URI server = settings.servers().get(node % settings.servers().size());
        Optional<Proxies.Server> proxy = routes.prepare(server);
        var request = HttpRequest.newBuilder(URI.create(server + target));
        headers.forEach(request::header);
        if (!settings.token().isEmpty()) {
            request.header("Authorization", "Bearer " + settings.token());
        }
        proxy.flatMap(Proxies.Server::authorization).ifPresent(credentials -> request.header("Proxy-Authorization", credentials));
        if (body != null) {
            request.header("Content-Type", "application/json").POST(HttpRequest.BodyPublishers.ofByteArray(Json.write(body)));
        }
        String through = proxy.map(named -> " through the proxy " + named).orElse("");
        String silence = "no response from " + server + through + ": ";
        var reader = new BodyReader();
        CompletableFuture<HttpResponse<BodyReader>> exchange = sender.sendAsync(request.build(), info -> reader);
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
                return new Failure(Failure.Kind.OUTAGE, context + "its certificate is not trusted: " + cause.getMessage());
            }
            message = cause.getMessage();
        }
        // The client quotes what it cannot parse, which may be a part of a value.
        return new Failure(Failure.Kind.OUTAGE, context + message.replaceFirst("(?s):? ?\".*", ""));
    }

    private synchronized HttpClient client(Connector.Connection settings) {
        // Requests that are under way keep their connections, but no new one may use an authority that was removed.
        if (client == null || !settings.tls().equals(connection.tls())) {
            // With HTTP/2, a retry would share the connection to the frozen node behind a load balancer.
            // Without redirects, the token gets to no other server.
            client = HttpClient.newBuilder()
                    .version(HttpClient.Version.HTTP_1_1)
                    .followRedirects(HttpClient.Redirect.NEVER)
                    .connectTimeout(CONNECT_TIMEOUT)
                    .sslContext(settings.tls().context())
                    .proxy(routes)
                    .build();
        }
        connection = settings;
        return client;
    }
}
