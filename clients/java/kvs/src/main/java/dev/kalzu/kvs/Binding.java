package dev.kalzu.kvs;

import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;

/** The state behind a {@link Bound}: the last valid value, and why a newer one is not in use. */
// Values are compared by identity, since an outdated one may equal the present one.
@SuppressWarnings("ReferenceEquality")
final class Binding<T> implements View {
    private static final Duration CONVERSION_PATIENCE = Duration.ofSeconds(6);

    private final Subscription subscription;
    private final Object lock;
    private final Converter<T> converter;
    private final Consumer<? super T> callback;
    private final Worker conversions = new Worker("conversion", this::convert);
    private final Worker callbacks = new Worker("callback", this::report);

    // Conversions hold this, so that they run one at a time. It is taken before the lock, and guards the next three fields.
    private final Object converting = new Object();
    private Consumer<? super T> validator;
    // The usable content of the cache file, which a deferred validation may still need, or null.
    private CacheFile.Content saved;
    private final List<String> obstacles = new ArrayList<>();

    // What a deferred validation can fall back to, or null.
    private volatile T fallback;
    // This is null until there is a value.
    private volatile Converter.Result<T> accepted;
    private Subscription.Origin origin;
    // The stored entries that the value was made from, or null, and the time and position up to which they were current.
    private Map<String, Entry> validEntries;
    private Instant validAt = Time.NEVER;
    private String validCursor = "";
    // The value is current while these are equal. They count the changes of the subscription.
    private long version;
    private long validVersion;
    // Why the value is not that of the newest content, or null.
    private KvsException invalid;
    // The value that the application knows, and the last one that it has refused. Either may be null.
    private Converter.Result<T> reported;
    private Converter.Result<T> refused;
    private boolean isDeferred;
    // Whether an application with a deferred validation has yet to report its start.
    private boolean isStarting;
    // Whether the log has a refusal of invalid content, but not yet its end.
    private boolean isRefusalLogged;

    Binding(Subscription subscription, Converter<T> converter, Consumer<? super T> validator, Consumer<? super T> callback,
            boolean isDeferred) {
        this.subscription = subscription;
        this.lock = subscription.lock;
        this.converter = converter;
        this.validator = validator;
        this.callback = callback;
        this.isDeferred = isDeferred;
        this.isStarting = isDeferred;
    }

    void start() {
        saved = subscription.cache.read(obstacles).orElse(null);
        fallback = useFallback() && isDeferred ? accepted.value() : null;
        if (origin == Subscription.Origin.CACHE) {
            subscription.restore(saved);
        }
        saved = isDeferred ? saved : null;
        try {
            subscription.start(this, origin, List.copyOf(obstacles));
        } catch (InvalidConfigException e) {
            subscription.failStart(e);
            throw e;
        }
        synchronized (lock) {
            reported = isDeferred ? null : accepted;
        }
    }

    T validateWith(Consumer<? super T> check) {
        Converter.Result<T> result;
        synchronized (converting) {
            synchronized (lock) {
                if (!isDeferred || subscription.isClosed()) {
                    throw new IllegalStateException("the validation is not deferred, or the subscriber is closed");
                }
            }
            Consumer<? super T> first = validator;
            validator = value -> {
                first.accept(value);
                check.accept(value);
            };
            revalidate();
            saved = null;
            fallback = null;
            synchronized (lock) {
                result = accepted;
                reported = result;
                isDeferred = false;
            }
        }
        return result.value();
    }

    void reportStart() {
        synchronized (lock) {
            // Content that is not validated stays provisional.
            isStarting = isDeferred;
        }
        subscription.cache.touch();
        subscription.cache.save();
    }

    T value() {
        return accepted.value();
    }

    Optional<T> fallback() {
        return Optional.ofNullable(fallback);
    }

    Instant currentAt() {
        synchronized (lock) {
            Instant streamAt = subscription.status().currentAt();
            return version == validVersion ? streamAt : Time.earlier(validAt, streamAt);
        }
    }

    Optional<KvsException> error() {
        synchronized (lock) {
            boolean isRefusing = invalid instanceof InvalidConfigException && !subscription.isClosed();
            return isRefusing ? Optional.of(invalid) : subscription.error().or(() -> Optional.ofNullable(invalid));
        }
    }

    void refuse(T value) {
        Converter.Result<T> present = accepted;
        if (present.value() == value && beginRefusal(present)) {
            subscription.logRefusal();
        }
    }

    void reportFailedStart(InvalidConfigException cause) {
        subscription.failStart(cause.path().isPresent() ? cause : accepted.conversion().refusal(cause));
    }

    @Override
    public void note(Set<String> names, Status previous) {
        if (version == validVersion) {
            validAt = Time.earlier(previous.currentAt(), Time.now());
            validCursor = previous.cursor();
        }
        version++;
    }

    @Override
    public void react() {
        conversions.wake();
    }

    @Override
    public void awaitIdle() {
        conversions.awaitIdle();
        callbacks.awaitIdle();
    }

    @Override
    public boolean isCurrent() {
        return error().isEmpty() && Subscription.isRecent(currentAt());
    }

    @Override
    public Condition condition() {
        // In this order no work is missed, since a conversion requests the callback before it ends.
        boolean isBusy = conversions.isBusy() || callbacks.isBusy();
        synchronized (lock) {
            String path = invalid instanceof InvalidConfigException known ? known.path().orElseThrow() : converter.key();
            return new Condition(isBusy || isStarting, invalid == null ? null : path, refused != null && refused == accepted, currentAt());
        }
    }

    @Override
    public Optional<CacheFile.Content> content() {
        synchronized (lock) {
            String cursor = version == validVersion ? subscription.status().cursor() : validCursor;
            return isStarting || validEntries == null
                    ? Optional.empty()
                    : Optional.of(new CacheFile.Content(validEntries, currentAt(), cursor));
        }
    }

    /** Takes the value from the cache file, or else from the defaults, and returns whether either is valid. */
    private boolean useFallback() {
        try {
            if (saved != null) {
                return use(converter.convert(saved.entries(), validator), Subscription.Origin.CACHE, saved.currentAt());
            }
        } catch (InvalidConfigException e) {
            obstacles.add(subscription.cache.unusable(e.reason()));
        }
        try {
            return converter.defaults() != null && use(converter.convert(Map.of(), validator), Subscription.Origin.DEFAULTS, Time.NEVER);
        } catch (InvalidConfigException e) {
            obstacles.add("the defaults do not suffice: " + e.reason());
            return false;
        }
    }

    private boolean use(Converter.Result<T> result, Subscription.Origin from, Instant currentAt) {
        synchronized (lock) {
            accepted = result;
            origin = from;
            validEntries = null;
            validAt = currentAt;
            return true;
        }
    }

    /** Repeats the choice of the start with the new validator, which has not seen the present value. */
    private void revalidate() {
        Input input = input();
        InvalidConfigException refusal = null;
        if (input.status.isLoaded()) {
            try {
                accept(convert(input), input);
                return;
            } catch (InvalidConfigException e) {
                refusal = e;
            }
        }
        if (!useFallback()) {
            var cause = refusal != null ? refusal : Place.root(converter.key()).invalid(converter.key(), String.join("; ", obstacles));
            subscription.failStart(cause);
            throw cause;
        }
        synchronized (lock) {
            // Only a cache file during an outage is still what the subscription has.
            validVersion = refusal == null && origin == Subscription.Origin.CACHE ? validVersion : -1;
            invalid = null;
        }
        if (refusal != null) {
            reject(refusal, input.version);
        }
    }

    /** The content of the subscription at one moment. */
    private record Input(Map<String, Entry> entries, Status status, long version) {}

    private Input input() {
        synchronized (lock) {
            return new Input(Map.copyOf(subscription.entries()), subscription.status(), version);
        }
    }

    private void convert() {
        synchronized (converting) {
            Input input = input();
            InvalidConfigException refusal = null;
            try {
                accept(convert(input), input);
                subscription.cache.touch();
                callbacks.wake();
            } catch (InvalidConfigException e) {
                refusal = e;
                reject(e, input.version);
            }
            if (accepted == null) {
                subscription.reportStart(refusal);
            } else if (input.status.isLoaded()) {
                subscription.reportStart(null);
            }
        }
    }

    private Converter.Result<T> convert(Input input) {
        if (input.status.isEmptied()) {
            String key = converter.key();
            throw InvalidConfigException.at(key, "\"" + key + "\" has had no keys since a reset or a replacement of the store");
        }
        Consumer<? super T> check = validator;
        Runnable alarm = () -> reject(new KvsException(Subscription.SLOW_CONVERSION), input.version);
        return Threads.watch(CONVERSION_PATIENCE, alarm, () -> converter.convert(input.entries, check));
    }

    private void accept(Converter.Result<T> result, Input input) {
        boolean isNew = accepted == null || !result.isLike(accepted);
        boolean endsRefusal;
        synchronized (lock) {
            if (subscription.isClosed()) {
                return;
            }
            validVersion = input.version;
            validAt = Time.earlier(input.status.currentAt(), Time.now());
            invalid = null;
            endsRefusal = input.status.isLoaded() && isRefusalLogged;
            if (input.status.isLoaded()) {
                validEntries = input.entries;
                validCursor = input.status.cursor();
                origin = Subscription.Origin.STORE;
                isRefusalLogged = false;
            }
            if (isNew) {
                accepted = result;
            }
        }
        if (endsRefusal) {
            Log.warn("the configuration at \"%s\" is valid again, and the values from the store are in use", converter.key());
        }
    }

    private void reject(KvsException cause, long ofVersion) {
        Subscription.Origin staying;
        boolean isStart;
        synchronized (lock) {
            if (ofVersion <= validVersion || (invalid != null && invalid.getMessage().equals(cause.getMessage()))) {
                return;
            }
            invalid = cause;
            // Without a value, the start throws the exception.
            if (accepted == null || subscription.isClosed()) {
                return;
            }
            staying = origin;
            isStart = (isDeferred || !subscription.isInUse()) && !isRefusalLogged && subscription.status().isLoaded();
            isRefusalLogged = true;
        }
        if (isStart && staying != Subscription.Origin.STORE) {
            subscription.logFallback(staying, "the configuration is invalid");
        }
        Log.warn("keeping the last valid configuration of \"%s\"; %s: %s", converter.key(), staying.whatStays, cause.getMessage());
    }

    private void report() {
        Converter.Result<T> result;
        synchronized (lock) {
            result = accepted;
            if (reported == null || reported == result || subscription.isClosed()) {
                return;
            }
            reported = result;
        }
        subscription.runCallback(() -> callback.accept(result.value())).ifPresent(thrown -> {
            beginRefusal(result);
            subscription.logRefusal(thrown);
        });
    }

    private boolean beginRefusal(Converter.Result<T> result) {
        synchronized (lock) {
            boolean isNew = result == accepted && result != refused;
            refused = isNew ? result : refused;
            return isNew;
        }
    }
}
