package dev.kalzu.kvs;

import java.time.Duration;
import java.time.Instant;
import java.util.Optional;

/** A clock that never jumps. Its instants are close to those of the system's clock, but must be converted to be stored. */
final class Time {
    /** When content was current that has never been current. */
    static final Instant NEVER = Instant.MIN;

    @SuppressWarnings("TimeInStaticInitializer") // Any moment serves as the origin.
    private static final Instant ORIGIN = Instant.now();
    private static final long ORIGIN_NANOS = System.nanoTime();
    // This is set only in the conformance suite, whose README explains it.
    private static final String SPEEDUP = System.getenv().getOrDefault("KVS_CONFORMANCE_SPEEDUP", "");

    private Time() {}

    /** Returns the length of a pause. A limit for a response is no pause, since a busy machine needs all of it. */
    static Duration paced(Duration pause) {
        return SPEEDUP.isEmpty() ? pause : pause.dividedBy(Integer.parseInt(SPEEDUP));
    }

    static Instant now() {
        return ORIGIN.plusNanos(System.nanoTime() - ORIGIN_NANOS);
    }

    static Instant fromUnixMillis(long millis) {
        return now().plus(Duration.between(Instant.now(), Instant.ofEpochMilli(millis)));
    }

    static long toUnixMillis(Instant instant) {
        return NEVER.equals(instant) ? 0 : Instant.now().plus(Duration.between(now(), instant)).toEpochMilli();
    }

    static Optional<Duration> age(Instant currentAt) {
        Instant now = now();
        return NEVER.equals(currentAt) ? Optional.empty() : Optional.of(Duration.between(earlier(currentAt, now), now));
    }

    static Instant earlier(Instant one, Instant other) {
        return one.isBefore(other) ? one : other;
    }
}
