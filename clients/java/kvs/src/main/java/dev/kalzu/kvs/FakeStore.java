package dev.kalzu.kvs;

import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;

/**
 * A {@link Source} for unit tests, which needs no node and no settings.
 *
 * <p>Its subscribers are the real ones, but they ignore their cache files. When a change returns, they have it, and their callbacks have
 * run. A change that a callback makes returns at once, and the outer change waits for it.
 */
public final class FakeStore implements Source {
    // A fake store is always current.
    private static final Status CURRENT = new Status(Instant.MAX, null, "", true, false);

    private final Object lock = new Object();
    private final Map<String, Entry> entries = new HashMap<>();
    private final List<Subscription> subscriptions = new CopyOnWriteArrayList<>();
    private long version;

    /** Creates an empty store. */
    public FakeStore() {
        this(Map.of());
    }

    /**
     * Creates a store with values.
     *
     * @param values values as for {@link #update(Map)}
     */
    public FakeStore(Map<String, ?> values) {
        update(values);
    }

    /**
     * Writes a key.
     *
     * @param key a key such as {@code shop/db/host}
     * @param value a {@code byte[]}, which is stored as bytes, or anything else, such as a number, a map or a record, which is stored as
     *     JSON
     * @throws IllegalArgumentException if the key is malformed, or the value has no form in JSON
     */
    public void put(String key, Object value) {
        update(Collections.singletonMap(key, value));
    }

    /**
     * Writes several keys as one change.
     *
     * @param values values as for {@link #put(String, Object)}, by their keys
     * @throws IllegalArgumentException if a key or a value is invalid, in which case none is written
     */
    public void update(Map<String, ?> values) {
        var changes = new HashMap<String, Entry>();
        values.forEach((key, value) -> changes.put(Keys.key(key), Entry.of(Keys.key(key), value)));
        commit(changes);
        awaitSubscribers();
    }

    /**
     * Deletes a key, but not those below it.
     *
     * @param key a key such as {@code shop/db/host}
     * @return whether the key had a value
     */
    public boolean delete(String key) {
        boolean existed;
        synchronized (lock) {
            existed = entries.containsKey(Keys.key(key));
            commit(new HashMap<>(Map.of(Keys.key(key), Entry.NONE)));
        }
        awaitSubscribers();
        return existed;
    }

    @Override
    public <T> Bound.Builder<T> bind(String key, Class<T> type) {
        return new Bound.Builder<>(this::subscribe, key, Target.of(type));
    }

    @Override
    public Bound.Builder<Map<String, Object>> bind(String key) {
        return new Bound.Builder<>(this::subscribe, key, Target.document());
    }

    @Override
    public LiveCopy.Builder live(String prefix) {
        return new LiveCopy.Builder(this::subscribe, prefix);
    }

    private Subscription subscribe(Subscription.Options options) {
        return new Subscription(new Subscription.Options(options.prefix(), null, options.isBinding()), new FakeFeed(), Duration.ofDays(1));
    }

    private void commit(Map<String, Entry> changes) {
        synchronized (lock) {
            String uuid = "fake-" + ++version;
            changes.replaceAll((key, entry) -> entry.exists() ? entry.withVersion(uuid, System.currentTimeMillis()) : entry);
            entries.putAll(changes);
            entries.values().removeIf(entry -> !entry.exists());
            subscriptions.forEach(subscription -> deliver(subscription, changes));
        }
    }

    private void awaitSubscribers() {
        for (long awaited = -1; !Worker.isCaller() && awaited != version(); ) {
            awaited = version();
            subscriptions.forEach(subscription -> subscription.view().awaitIdle());
        }
    }

    private long version() {
        synchronized (lock) {
            return version;
        }
    }

    private static void deliver(Subscription subscription, Map<String, Entry> byKey) {
        var changes = new HashMap<String, Entry>();
        byKey.forEach((key, entry) -> Keys.nameBelow(subscription.prefix(), key).ifPresent(name -> changes.put(name, entry)));
        subscription.publish(changes, Set.of(), CURRENT);
    }

    private final class FakeFeed implements Subscription.Feed {
        @Override
        public void start(Subscription subscription) {
            synchronized (lock) {
                subscriptions.add(subscription);
                deliver(subscription, entries);
            }
        }

        @Override
        public void stop() {
            subscriptions.removeIf(Subscription::isClosed);
        }

        @Override
        public void reportFailedStart(String path) {
            // There is no node that holds roll calls.
        }
    }
}
