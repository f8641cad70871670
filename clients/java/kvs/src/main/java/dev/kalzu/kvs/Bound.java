package dev.kalzu.kvs;

import static java.util.Objects.requireNonNull;

import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;

/**
 * A value that follows a key and all keys below it. A change of several keys arrives whole. An invalid change leaves the last valid value
 * in use, shows in {@link #error()} and in the log, and makes this instance refuse the deployment.
 *
 * <p>The keys form one document, in which deeper keys take precedence. It is converted by these rules:
 *
 * <ul>
 *   <li>Members go to the components of a record or the fields of a class, regardless of case, hyphens and underscores: {@code cart-limit}
 *       sets {@code cartLimit}. Unknown members are ignored. Missing ones are null, zero, an empty {@code Optional}, or what the class has
 *       initialized them to. Jackson's annotations apply.
 *   <li>Text is parsed as JSON where the type is a number, a boolean, a collection or an object. A number or boolean that is the whole
 *       value of a key also fits a string.
 *   <li>A {@link Duration} is a string such as {@code "1m30s"} or {@code "PT90S"}. An {@code Instant}, {@code LocalDate},
 *       {@code LocalDateTime} or {@code OffsetDateTime} is a string in ISO 8601.
 *   <li>Null fits no primitive type. Over a default, it removes the default, unless the type is a boxed one, {@code Optional} or
 *       {@code Object}.
 *   <li>A constructor or setter that throws makes the content invalid, so the compact constructor of a record is the place for its checks.
 * </ul>
 *
 * @param <T> the type of the value
 */
public final class Bound<T> implements Subscriber, Supplier<T> {
    private final Binding<T> binding;
    private final Subscription subscription;

    private Bound(Binding<T> binding, Subscription subscription) {
        this.binding = binding;
        this.subscription = subscription;
    }

    /**
     * Returns the newest valid value without waiting. Read it once for each piece of work that needs consistent settings.
     *
     * @return the same object until the next change, which is shared and must not be modified
     */
    @Override
    public T get() {
        return binding.value();
    }

    @Override
    public Optional<Duration> age() {
        return Time.age(binding.currentAt());
    }

    @Override
    public Optional<KvsException> error() {
        return binding.error();
    }

    /**
     * Reports that the application cannot use a value, so that a rollout that checks its instances is undone. The refusal lasts until the
     * next value, and affects neither {@link #get()} nor {@link #error()}.
     *
     * @param value the present value; an outdated one is ignored
     */
    public void refuse(T value) {
        binding.refuse(value);
    }

    /**
     * Runs a {@linkplain Builder#deferValidation() deferred validation}. The value becomes the first that passes of the content of
     * the store, that of the cache file, and the defaults. No callback is called for it.
     *
     * @param validator a check as for {@link Builder#validator(Consumer)}, which also gets all later changes
     * @return the value
     * @throws InvalidConfigException if the validator accepts none, which closes this subscriber and is reported as a failed start
     * @throws IllegalStateException if no validation is deferred
     */
    public T validateWith(Consumer<? super T> validator) {
        return binding.validateWith(requireNonNull(validator));
    }

    /**
     * Returns what a {@linkplain Builder#deferValidation() deferred validation} falls back to if it refuses the content of the store.
     *
     * @return the value from the cache file or else from the defaults, or nothing if there is none or the validation is over
     */
    public Optional<T> fallback() {
        return binding.fallback();
    }

    /** Passes refused content to the validator again, in the background. This is for validators that also depend on something else. */
    public void validateAgain() {
        if (binding.error().orElse(null) instanceof InvalidConfigException) {
            binding.react();
        }
    }

    /** Reports, after {@link #validateWith(Consumer)}, that the application has started with its value. This writes the cache file. */
    public void reportStart() {
        binding.reportStart();
    }

    /**
     * Closes this subscriber, and reports that the application cannot start with its value, so that a rollout that checks its instances is
     * undone. It waits at most a second for the node.
     *
     * @param cause the member at fault, of which the node gets only the name
     */
    public void reportFailedStart(InvalidConfigException cause) {
        binding.reportFailedStart(cause);
    }

    @Override
    public void close() {
        subscription.close();
    }

    /**
     * The options of a {@link Bound}.
     *
     * @param <T> the type of the value
     */
    public static final class Builder<T> {
        private final Function<Subscription.Options, Subscription> source;
        private final String key;
        private final Target<T> target;
        private Path cacheFile;
        private Map<String, Entry> defaults;
        private Consumer<? super T> validator = value -> {};
        private Consumer<? super T> callback = value -> {};
        private boolean isDeferred;

        Builder(Function<Subscription.Options, Subscription> source, String key, Target<T> target) {
            this.source = source;
            this.key = Keys.prefix(key);
            this.target = target;
        }

        /**
         * Keeps the last valid content in a file. It is used at the start if no node delivers valid content within three seconds.
         *
         * @param file a file that only its owner will be able to read; its folder is created if it is missing
         * @return this builder
         */
        public Builder<T> cacheFile(Path file) {
            cacheFile = requireNonNull(file);
            return this;
        }

        /**
         * Sets the values that stand for those that the store lacks. If they are valid alone, the start waits at most three seconds for a
         * node.
         *
         * @param values values as for {@link FakeStore#put(String, Object)}, by names such as {@code db/host}
         * @return this builder
         * @throws IllegalArgumentException if a name is malformed, or a value has no form in JSON
         */
        public Builder<T> defaults(Map<String, ?> values) {
            defaults = Entry.defaults(key, values);
            return this;
        }

        /**
         * Sets the {@linkplain #defaults(Map) defaults} to the members of a value.
         *
         * @param value a complete value
         * @return this builder
         * @throws IllegalArgumentException if the value has no form in JSON
         */
        public Builder<T> defaultValue(T value) {
            defaults = Map.of(Keys.OWN_NAME, Entry.of(key, requireNonNull(value)));
            return this;
        }

        /**
         * Checks each value before it is used or saved. The check makes the content invalid by throwing any exception, or an
         * {@link InvalidConfigException} to name the member at fault. Stored values are removed from the message.
         *
         * @param check a function without side effects, since it also gets values that are never used; calls run one at a time
         * @return this builder
         */
        public Builder<T> validator(Consumer<? super T> check) {
            validator = requireNonNull(check);
            return this;
        }

        /**
         * Makes the value provisional until {@link Bound#validateWith(Consumer)} is called. This is for frameworks that need the value
         * before they can check it. Until then, no callback runs. Until {@link Bound#reportStart()}, the cache file is not written, and
         * roll calls find this instance busy.
         *
         * @return this builder
         */
        public Builder<T> deferValidation() {
            isDeferred = true;
            return this;
        }

        /**
         * Calls a function with each new value after the start. A value is not new if it {@code equals} the last one. Calls run one at a
         * time, and never delay the value: of the values that arrive during a call, the next call gets the newest.
         *
         * @param listener a function that {@linkplain Bound#refuse(Object) refuses} the value if it throws
         * @return this builder
         */
        public Builder<T> onChange(Consumer<? super T> listener) {
            callback = requireNonNull(listener);
            return this;
        }

        /**
         * Waits for the first valid content of the store, the cache file and the defaults, and keeps the value current from then on.
         *
         * @return the running subscriber
         * @throws InvalidConfigException if no content is valid
         * @throws UnavailableException if no node has delivered the content in time, and there is no fallback
         * @throws KvsException if a node refuses the request, even if there is a fallback
         */
        public Bound<T> start() {
            var subscription = source.apply(new Subscription.Options(key, cacheFile, true));
            var binding = new Binding<T>(subscription, new Converter<>(key, target, defaults), validator, callback, isDeferred);
            binding.start();
            return new Bound<>(binding, subscription);
        }
    }
}
