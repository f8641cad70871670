package dev.kalzu.kvs;

import java.time.Duration;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;

/** Why a connection has ended, or why a copy is not current. */
// The constants are immutable, since a failure has neither a stack trace nor suppressed exceptions.
@SuppressWarnings("StaticAssignmentOfThrowable")
final class Failure extends Exception {
    /** The failures that need different remedies. */
    enum Kind { OUTAGE, LAGGING, CUT_OFF, STALE, CATCHING_UP, INVALID_EVENT, UNTRUSTED, CERTIFICATE_REFUSED, DEFECT }

    static final Failure NOT_LOADED = new Failure(Kind.OUTAGE, "no node has delivered the content yet");
    static final Failure LAGGING = new Failure(Kind.LAGGING, "the copy lags behind the node, or may have only a part of a batch");
    static final Failure CUT_OFF = new Failure(Kind.CUT_OFF, "the node reaches no other member");
    static final Failure STALE = new Failure(Kind.STALE, "the node is an edge that is not in sync with its hub");
    static final Failure CATCHING_UP = new Failure(Kind.CATCHING_UP, "the node is catching up with the other members");
    /** This counts as the response of another server, since the next address may lead to a suitable node. */
    static final Failure NO_SETTLING = ofResponse(200, "", """
            the stream lacks Preference-Applied: settle, so the node is too old or a proxy removes headers; \
            upgrade the nodes to 0.5 or later, or let the proxy pass the headers Prefer and Preference-Applied""", Duration.ZERO);

    private static final long serialVersionUID = 1;
    private static final Set<String> PASSING_CODES = Set.of("session-invalid", "read-only", "disk-full", "too-slow", "body-broke-off");

    private final Kind kind;
    // The status is zero without a response, and the code is empty unless the response is from a node.
    private final int status;
    private final String code;
    private final Duration retryAfter;

    Failure(Kind kind, String message) {
        this(kind, message, 0, "", Duration.ZERO);
    }

    private Failure(Kind kind, String message, int status, String code, Duration retryAfter) {
        super(message, null, false, false);
        this.kind = kind;
        this.status = status;
        this.code = code;
        this.retryAfter = retryAfter;
    }

    static Failure ofResponse(int status, String code, String detail, Duration retryAfter) {
        String message = status + " " + (code.isEmpty() ? "unexpected response" : code) + ": " + detail;
        return new Failure(Kind.OUTAGE, message, status, code, retryAfter);
    }

    /** Returns whether neither another node nor patience can help. */
    boolean isFinal() {
        return status != 0 && status != 500 && status <= 501 && !isThrottled() && !PASSING_CODES.contains(code);
    }

    /** Returns whether another server has responded in place of a node, such as an ingress without its route. */
    boolean isMisrouted() {
        return code.isEmpty() && (status == 200 || status / 100 == 3 || status == 404 || status == 405);
    }

    /** Returns the same text for failures that the log reports as one. */
    String category() {
        return isFinal() || "tls-required".equals(code) ? status + " " + code : kind.name();
    }

    /** Returns the pause after so many failures in a row. There is none until each server has been tried. */
    Duration backoff(int failures, int servers) {
        if (failures % servers != 0 && !isThrottled()) {
            return Duration.ZERO;
        }
        long limit = 50L << Math.min(failures / servers, 6);
        // Clients that have lost the same node must not come back in step.
        return retryAfter.plus(Time.paced(Duration.ofMillis(ThreadLocalRandom.current().nextLong(limit / 2, limit))));
    }

    KvsException toException() {
        if (!isFinal()) {
            return toUnavailable("");
        }
        return switch (status) {
            case 401 -> new UnauthenticatedException(getMessage(), code);
            case 403 -> new ForbiddenException(getMessage(), code);
            default -> new KvsException(getMessage(), code);
        };
    }

    UnavailableException toUnavailable(String addition) {
        return new UnavailableException(getMessage() + addition, code);
    }

    private boolean isThrottled() {
        return status == 429 || "contended".equals(code);
    }
}
