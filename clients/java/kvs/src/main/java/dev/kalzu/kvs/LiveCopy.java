package dev.kalzu.kvs;

import static java.util.Objects.requireNonNull;

import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.SortedSet;
import java.util.function.Consumer;
import java.util.function.Function;

/** A local copy of the values below a prefix, by their names without the prefix. A change of several keys arrives whole. */
public final class LiveCopy implements Subscriber {
    private final Mirror mirror;
    private final Subscription subscription;

    private LiveCopy(Mirror mirror, Subscription subscription) {
        this.mirror = mirror;
        this.subscription = subscription;
    }

    /**
     * Returns an entry without waiting. Use {@link #snapshot()} to read several entries that belong together.
     *
     * @param name a name such as {@code db/host}
     * @return the stored entry, or else its default
     */
    public Optional<Entry> get(String name) {
        return mirror.get(name);
    }

    /**
     * Returns a value as {@link Entry#as(Class)} converts it.
     *
     * @param <T> the type of the value
     * @param name a name such as {@code db/host}
     * @param type the class of the value
     * @return the value, or nothing if it is missing or null
     * @throws InvalidConfigException if the value does not fit the type
     */
    public <T> Optional<T> get(String name, Class<T> type) {
        return get(name).map(entry -> entry.as(type));
    }

    /**
     * Returns all entries at one moment.
     *
     * @return an unmodifiable map in the order of the names, which includes the defaults
     */
    public Map<String, Entry> snapshot() {
        return mirror.snapshot();
    }

    @Override
    public Optional<Duration> age() {
        return Time.age(subscription.status().currentAt());
    }

    @Override
    public Optional<KvsException> error() {
        return subscription.error();
    }

    /**
     * Reports that the application cannot use a snapshot, so that a rollout that checks its instances is undone. The refusal lasts until
     * the next change, and affects neither the entries nor {@link #error()}.
     *
     * @param snapshot the present snapshot; an outdated one is ignored
     */
    public void refuse(Map<String, Entry> snapshot) {
        mirror.refuse(snapshot);
    }

    @Override
    public void close() {
        subscription.close();
    }

    /**
     * What a callback gets.
     *
     * @param names the names that were written or deleted since the last call
     * @param snapshot all entries after these changes
     */
    public record Change(SortedSet<String> names, Map<String, Entry> snapshot) {}

    /** The options of a {@link LiveCopy}. */
    public static final class Builder {
        private final Function<Subscription.Options, Subscription> source;
        private final String prefix;
        private Path cacheFile;
        private Map<String, Entry> defaults;
        private Consumer<? super Change> callback;

        Builder(Function<Subscription.Options, Subscription> source, String prefix) {
            this.source = source;
            this.prefix = Keys.prefix(prefix);
        }

        /**
         * Keeps the content in a file. It is used at the start if no node delivers the content within three seconds.
         *
         * @param file a file that only its owner will be able to read; its folder is created if it is missing
         * @return this builder
         */
        public Builder cacheFile(Path file) {
            cacheFile = requireNonNull(file);
            return this;
        }

        /**
         * Sets the values that stand for those that the store lacks. With them, the start waits at most three seconds for a node.
         *
         * @param values values as for {@link FakeStore#put(String, Object)}, by names such as {@code db/host}
         * @return this builder
         * @throws IllegalArgumentException if a name is malformed, or a value has no form in JSON
         */
        public Builder defaults(Map<String, ?> values) {
            defaults = Entry.defaults(prefix, values);
            return this;
        }

        /**
         * Calls a function with each change after the start. Calls run one at a time, and never delay the copy: the changes that arrive
         * during a call are merged into the next one.
         *
         * @param listener a function that {@linkplain LiveCopy#refuse(Map) refuses} the snapshot if it throws
         * @return this builder
         */
        public Builder onChange(Consumer<? super Change> listener) {
            callback = requireNonNull(listener);
            return this;
        }

        /**
         * Waits for the content of the store, or else uses the cache file or the defaults, and keeps the copy current from then on.
         *
         * @return the running subscriber
         * @throws UnavailableException if no node has delivered the content in time, and there is no fallback
         * @throws KvsException if a node refuses the request, even if there is a fallback
         */
        public LiveCopy start() {
            var subscription = source.apply(new Subscription.Options(prefix, cacheFile, false));
            var mirror = new Mirror(subscription, defaults, callback);
            mirror.start();
            return new LiveCopy(mirror, subscription);
        }
    }
}
