package dev.kalzu.kvs;

import java.time.Instant;
import java.util.Optional;

/**
 * How current the entries of a copy are.
 *
 * @param currentAt when they were last current, or {@link Time#NEVER}
 * @param failure why they are not current, or null
 * @param cursor the position of the stream at which they were published, or empty if it is unknown
 * @param isLoaded whether they follow the store, and are not just those of a cache file
 * @param isEmptied whether a load has removed all entries without a proof that they were deleted, and nothing has arrived since
 */
record Status(Instant currentAt, Failure failure, String cursor, boolean isLoaded, boolean isEmptied) {
    static final Status INITIAL = new Status(Time.NEVER, null, "", false, false);

    /** Returns why the entries are not current, which includes that they were never loaded. */
    Optional<Failure> obstacle() {
        return Optional.ofNullable(failure == null && !isLoaded ? Failure.NOT_LOADED : failure);
    }
}
