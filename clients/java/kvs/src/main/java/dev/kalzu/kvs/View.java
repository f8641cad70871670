package dev.kalzu.kvs;

import java.time.Instant;
import java.util.Optional;
import java.util.Set;

/** Presents a subscription to the application, as a {@link Bound} or a {@link LiveCopy}. The subscription's lock also guards its view. */
interface View {
    /** What a roll call reports about the application's use of the content. The path is that of the invalid member, or null. */
    record Condition(boolean isBusy, String invalidPath, boolean isRefused, Instant currentAt) {}

    /** Notes the names that have changed, under the lock. */
    void note(Set<String> names, Status previous);

    /** Follows {@link #note}, without the lock. */
    void react();

    /** Returns once the application has received all changes. */
    void awaitIdle();

    /** Returns whether the view shows what the store had a moment ago. */
    boolean isCurrent();

    Condition condition();

    /** Returns what the cache file gets, or nothing if the file must stay as it is. */
    Optional<CacheFile.Content> content();
}
