package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.net.URI;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import java.util.stream.Collectors;

/** A response whose body has not been read yet. */
final class Response implements AutoCloseable {
    private static final String PROBLEM_PREFIX = "urn:kvs:problem:";
    private static final String TOKEN_ADVICE = "; the token in KVS_SECRET_TOKEN is never renewed, so mount the Secret at /var/run/kvs";
    private static final String WITHHELD_ADVICE = "; the Secret's token was not sent, since it came with another address; if both are of "
            + "one store, use that address, or name the token in KVS_TOKEN_FILE or KVS_TOKEN";
    private static final String CERTIFICATE_ADVICE = "; the node does not accept the authority or the key type of the client certificate";
    private static final int MAX_BODY = 1 << 20;
    private static final int MAX_QUOTATION = 200;

    private final HttpResponse<?> head;
    private final BodyReader body;
    private final URI server;
    // The words that name the proxy, or empty.
    private final String through;
    private final Connector.Connection settings;
    private boolean hasEnded;

    Response(HttpResponse<?> head, BodyReader body, URI server, String through, Connector.Connection settings) {
        this.head = head;
        this.body = body;
        this.server = server;
        this.through = through;
        this.settings = settings;
    }

    boolean isSuccess() {
        return head.statusCode() / 100 == 2;
    }

    boolean isEventStream() {
        return header("Content-Type").startsWith("text/event-stream");
    }

    /** Returns for how long the node has reached no other member, or nothing if it does. */
    Optional<Duration> cutOffFor() {
        return head.headers().firstValue("Kvs-Cut-Off").map(Response::seconds);
    }

    Set<String> appliedPreferences() {
        return head.headers().allValues("Preference-Applied").stream()
                .flatMap(list -> Arrays.stream(list.split(",")))
                .map(preference -> preference.split("=", 2)[0].strip().toLowerCase(Locale.ROOT))
                .collect(Collectors.toSet());
    }

    /** Returns the next bytes of a stream, whose end is a failure. */
    byte[] readChunk(Duration patience) throws Failure, InterruptedException {
        return read(patience).orElseThrow(() -> new Failure(Failure.Kind.OUTAGE, "the stream from " + server + " has ended"));
    }

    /** Returns at most about a mebibyte. */
    byte[] readAll(Duration patience) throws Failure, InterruptedException {
        var all = new ByteArrayOutputStream();
        Instant end = Time.now().plus(patience);
        while (!hasEnded && all.size() < MAX_BODY) {
            read(Duration.between(Time.now(), end)).ifPresent(all::writeBytes);
        }
        return all.toByteArray();
    }

    /** Reads a response that is not the expected one. */
    Failure toFailure(Duration patience) throws Failure, InterruptedException {
        byte[] text = readAll(patience);
        Map<?, ?> problem = parseProblem(text);
        String code = problem.get("type") instanceof String type && type.startsWith(PROBLEM_PREFIX)
                ? type.substring(PROBLEM_PREFIX.length())
                : "";
        String detail = code.isEmpty()
                ? describeUnexpected(new String(text, UTF_8)) + through
                : Objects.toString(problem.get("detail"), "");
        int status = head.statusCode();
        return Failure.ofResponse(status, code, status == 401 ? detail + advice() : detail, seconds(header("Retry-After")));
    }

    @Override
    public void close() {
        if (!hasEnded) {
            body.close();
        }
    }

    private Optional<byte[]> read(Duration patience) throws Failure, InterruptedException {
        try {
            Optional<byte[]> chunk = body.read(patience);
            hasEnded = chunk.isEmpty();
            return chunk;
        } catch (TimeoutException e) {
            throw new Failure(Failure.Kind.OUTAGE, "the node at " + server + " sends no heartbeats");
        } catch (ExecutionException e) {
            throw Transport.explain("the stream from " + server + " has ended: ", e.getCause());
        }
    }

    private String advice() {
        boolean isCertificateUnsent = settings.tls().identity() != null
                && head.sslSession().filter(session -> session.getLocalCertificates() == null).isPresent();
        String ofSentToken = settings.isTokenFromVariable() ? TOKEN_ADVICE : "";
        return (settings.withholdsToken(server) ? WITHHELD_ADVICE : ofSentToken) + (isCertificateUnsent ? CERTIFICATE_ADVICE : "");
    }

    /** Summarizes a response that is not from a node. */
    private String describeUnexpected(String text) {
        if (head.statusCode() / 100 == 3 && !header("Location").isEmpty()) {
            return "a redirect to " + quote(header("Location").replaceFirst("//.*@", "//"));
        }
        if (header("Content-Type").toLowerCase(Locale.ROOT).contains("html") || text.stripLeading().startsWith("<")) {
            return "a web page";
        }
        // A node lists the values in JSON if a proxy removes the header Accept.
        return isSuccess() ? "content of the type " + quote(header("Content-Type")) : quote(text);
    }

    private String header(String name) {
        return head.headers().firstValue(name).orElse("");
    }

    private static Map<?, ?> parseProblem(byte[] text) {
        try {
            return Json.Members.parse(text).values();
        } catch (Json.Malformed e) {
            return Map.of();
        }
    }

    private static String quote(String text) {
        return new String(Json.write(text.substring(0, Math.min(text.length(), MAX_QUOTATION))), UTF_8);
    }

    private static Duration seconds(String header) {
        return Duration.ofSeconds(header.matches("\\d{1,9}") ? Long.parseLong(header) : 0);
    }
}
