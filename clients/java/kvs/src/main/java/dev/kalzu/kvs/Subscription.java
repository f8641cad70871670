package dev.kalzu.kvs;

import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Collectors;

/** The published entries at and below a prefix, by their names. It joins a feed, a view and a cache file, from their start to their end. */
final class Subscription implements Replica.Sink {
    private static final Duration PATIENCE_WITH_FALLBACK = Duration.ofSeconds(3);
    // How long a start whose time is over still waits for the conversion of content that has arrived.
    private static final Duration CONVERSION_GRACE = Duration.ofSeconds(3);
    private static final Duration CALLBACK_PATIENCE = Duration.ofSeconds(10);
    // A copy that is older may be the one that lags, and so repairs no cache file.
    private static final Duration MAX_AGE = Duration.ofSeconds(3);

    static final String SLOW_CONVERSION = "a constructor or the validator of the configuration does not return";

    /** A binding shows the value of the prefix itself, needs a scope for the prefix, and logs deletes. The cache file may be null. */
    record Options(String prefix, Path cacheFile, boolean isBinding) {}

    /** Publishes the changes of a store. */
    interface Feed {
        void start(Subscription subscription);

        /** Does not wait, since a closed subscription ignores what is still published. */
        void stop();

        void reportFailedStart(String path);
    }

    /** Where the values in use are from, in the words of the log. */
    enum Origin {
        STORE("the store", "the last valid value from the store stays in use"),
        CACHE("its cache file", "the value from its cache file stays in use"),
        DEFAULTS("its defaults", "its defaults stay in use");

        final String words;
        final String whatStays;

        Origin(String words, String whatStays) {
            this.words = words;
            this.whatStays = whatStays;
        }
    }

    final Object lock = new Object();
    final CacheFile cache;

    private final Options options;
    private final Feed feed;
    private final Duration timeout;
    // Null for success, a Failure or a KvsException. The first outcome counts.
    private final CompletableFuture<Exception> outcomeOfStart = new CompletableFuture<>();
    // Only the feed changes the entries, so it reads them without the lock.
    private final Map<String, Entry> entries = new HashMap<>();
    private volatile Status status = Status.INITIAL;
    private volatile View view;
    private volatile boolean isInUse;
    private volatile boolean isClosed;
    // Whether a start without a node was logged, and the arrival of the content was not.
    private boolean awaitsNode;

    Subscription(Options options, Feed feed, Duration timeout) {
        this.options = options;
        this.feed = feed;
        this.timeout = timeout;
        this.cache = new CacheFile(options.cacheFile, options.prefix);
    }

    /** Takes the content of a cache file, before the start. */
    void restore(CacheFile.Content saved) {
        entries.putAll(saved.entries());
        status = new Status(saved.currentAt(), null, saved.cursor(), false, false);
    }

    /**
     * Starts the feed, and waits until there is content.
     *
     * @param fallback what the start uses without a node, or null if it needs one
     * @param obstacles why the cache file or the defaults cannot be used
     */
    void start(View presenter, Origin fallback, List<String> obstacles) {
        view = presenter;
        try {
            feed.start(this);
            cache.keepSaving(presenter);
            awaitContent(fallback, obstacles.stream().map(obstacle -> "; " + obstacle).collect(Collectors.joining()));
        } catch (RuntimeException e) {
            close();
            throw e;
        }
        synchronized (lock) {
            isInUse = true;
            if (presenter.isCurrent()) {
                Log.debug("the live copy of \"%s\" uses %d keys from the store", prefix(), entries.size());
            }
        }
        // A program that ends at once needs the file at its next start too.
        cache.save();
    }

    /** Ends the wait of the start. The outcome is null for success. */
    void reportStart(Exception outcome) {
        outcomeOfStart.complete(outcome);
    }

    void close() {
        synchronized (lock) {
            isClosed = true;
        }
        feed.stop();
        cache.close();
    }

    void failStart(InvalidConfigException cause) {
        close();
        feed.reportFailedStart(cause.path().orElse(prefix()));
    }

    @Override
    public void publish(Map<String, Entry> changes, Set<String> unlisted, Status next) {
        var names = new HashSet<String>();
        List<String> removed;
        boolean hasChanged;
        synchronized (lock) {
            if (isClosed) {
                return;
            }
            removed = notableRemovals(changes, unlisted);
            changes.forEach((name, entry) -> {
                Entry old = entry.exists() ? entries.put(name, entry) : entries.remove(name);
                if (!entry.isSameVersion(Objects.requireNonNullElse(old, Entry.NONE))) {
                    names.add(name);
                }
            });
            Status previous = status;
            status = next;
            hasChanged = !names.isEmpty() || next.isLoaded() != previous.isLoaded();
            if (hasChanged) {
                view.note(names, previous);
            }
        }
        logRemovals(removed);
        if (hasChanged) {
            view.react();
        }
    }

    @Override
    public void loaded() {
        // This keeps the time in the file recent, even if nothing changes.
        cache.touch();
    }

    @Override
    public void emptied() {
        Log.warn("the store has none of the values that the live copy of \"%s\" had", prefix());
    }

    /** Any caller but the feed needs the lock while it uses the map. */
    @Override
    public Map<String, Entry> entries() {
        return Collections.unmodifiableMap(entries);
    }

    String prefix() {
        return options.prefix;
    }

    Options options() {
        return options;
    }

    View view() {
        return view;
    }

    Status status() {
        return status;
    }

    /** Returns whether the start has succeeded. */
    boolean isInUse() {
        return isInUse;
    }

    boolean isClosed() {
        return isClosed;
    }

    Optional<KvsException> error() {
        return isClosed ? Optional.of(new KvsException("the subscriber is closed")) : status.obstacle().map(Failure::toException);
    }

    static boolean isRecent(Instant currentAt) {
        return currentAt.isAfter(Time.now().minus(MAX_AGE));
    }

    /** Returns whether the log has a start without a node, but not yet the arrival of the content. The caller then logs that. */
    boolean endAwaitingNode() {
        synchronized (lock) {
            boolean awaited = awaitsNode;
            awaitsNode = false;
            return awaited;
        }
    }

    void logFallback(Origin origin, String cause) {
        Log.warn("the live copy of \"%s\" starts with %s: %s", prefix(), origin.words, cause);
    }

    void logRefusal() {
        Log.warn("the application refuses the configuration at \"%s\"", prefix());
    }

    /** The message is left out, since it may quote an earlier value. */
    void logRefusal(Throwable thrown) {
        Log.warn("the application refuses the configuration at \"%s\": its callback has thrown %s", prefix(), Log.origin(thrown));
    }

    /** Returns what the callback has thrown. One that blocks is logged, since the later ones wait for it. */
    Optional<Throwable> runCallback(Runnable callback) {
        Runnable alarm = () -> {
            if (!isClosed) {
                Log.warn("a callback for \"%s\" has not returned, so later ones wait; run long work in another thread", prefix());
            }
        };
        return Threads.watch(CALLBACK_PATIENCE, alarm, () -> {
            try {
                callback.run();
                return Optional.empty();
            } catch (Throwable thrown) {
                return Optional.of(thrown);
            }
        });
    }

    private void awaitContent(Origin fallback, String obstacles) {
        boolean isBrief = fallback != null && PATIENCE_WITH_FALLBACK.compareTo(timeout) < 0;
        // If the content has arrived, only its conversion can hold up the start.
        if (awaitOutcome(isBrief ? PATIENCE_WITH_FALLBACK : timeout) || (status.isLoaded() && awaitOutcome(CONVERSION_GRACE))) {
            Exception outcome = outcomeOfStart.join();
            if (outcome instanceof Failure failure && fallback != null && failure.isMisrouted()) {
                startWithoutNode(fallback, failure);
            } else if (outcome != null) {
                throw outcome instanceof Failure failure ? failure.toException() : (KvsException) outcome;
            }
            return;
        }
        Optional<Failure> cause = status.obstacle();
        if (fallback == null) {
            throw cause.isPresent() ? cause.get().toUnavailable(obstacles) : new KvsException(SLOW_CONVERSION + obstacles);
        }
        cause.ifPresentOrElse(failure -> startWithoutNode(fallback, failure), () -> logFallback(fallback, SLOW_CONVERSION));
    }

    private void startWithoutNode(Origin fallback, Failure cause) {
        logFallback(fallback, cause.getMessage());
        synchronized (lock) {
            awaitsNode = true;
        }
    }

    private boolean awaitOutcome(Duration patience) {
        try {
            outcomeOfStart.get(TimeUnit.MILLISECONDS.convert(patience), TimeUnit.MILLISECONDS);
            return true;
        } catch (TimeoutException | ExecutionException e) {
            return false;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new KvsException("the start was interrupted");
        }
    }

    /**
     * Returns the keys whose absence the application could overlook. In a binding, a default could silently take the place of a deleted
     * one.
     */
    private List<String> notableRemovals(Map<String, Entry> changes, Set<String> unlisted) {
        var keys = new ArrayList<String>();
        changes.forEach((name, entry) -> {
            Entry old = entries.get(name);
            boolean isRemoved = !entry.exists() && old != null && (options.isBinding || !name.equals(Keys.OWN_NAME));
            if (isRemoved && (unlisted.contains(name) || (options.isBinding && old.expiresAt().isEmpty()))) {
                keys.add(old.key());
            }
        });
        return keys;
    }

    private void logRemovals(List<String> keys) {
        if (!keys.isEmpty()) {
            String others = keys.size() > 1 ? " with " + (keys.size() - 1) + " more" : "";
            Log.warn("the key \"%s\" has disappeared from \"%s\"%s; it was deleted, or this user may no longer read it",
                    Place.withoutSecretNames(Collections.min(keys)), prefix(), others);
        }
    }
}
