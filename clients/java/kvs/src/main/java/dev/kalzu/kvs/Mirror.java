package dev.kalzu.kvs;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.SortedSet;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.function.Consumer;

/** The state behind a {@link LiveCopy}. It omits the value of the prefix itself, which has no name. */
final class Mirror implements View {
    private final Subscription subscription;
    private final Object lock;
    private final boolean hasDefaults;
    private final Map<String, Entry> defaults;
    // This is null without a callback.
    private final Consumer<? super LiveCopy.Change> callback;
    private final Worker callbacks = new Worker("callback", this::report);

    private SortedSet<String> unreported = new TreeSet<>();
    // This is made when it is first needed after a change, and is null until then.
    private Map<String, Entry> snapshot;
    private boolean isRefused;
    private boolean hasWarned;

    /** The defaults and the callback may be null. */
    Mirror(Subscription subscription, Map<String, Entry> defaults, Consumer<? super LiveCopy.Change> callback) {
        this.subscription = subscription;
        this.lock = subscription.lock;
        this.hasDefaults = defaults != null;
        this.defaults = hasDefaults ? defaults : Map.of();
        this.callback = callback;
    }

    void start() {
        var obstacles = new ArrayList<String>();
        Optional<CacheFile.Content> saved = subscription.cache.read(obstacles);
        saved.map(file -> new CacheFile.Content(named(file.entries()), file.currentAt(), file.cursor())).ifPresent(subscription::restore);
        Subscription.Origin fallback = saved.isPresent() ? Subscription.Origin.CACHE : hasDefaults ? Subscription.Origin.DEFAULTS : null;
        subscription.start(this, fallback, obstacles);
    }

    Optional<Entry> get(String name) {
        synchronized (lock) {
            return name.equals(Keys.OWN_NAME)
                    ? Optional.empty()
                    : Optional.ofNullable(subscription.entries().getOrDefault(name, defaults.get(name)));
        }
    }

    Map<String, Entry> snapshot() {
        synchronized (lock) {
            if (snapshot == null) {
                var entries = new TreeMap<>(defaults);
                entries.putAll(subscription.entries());
                entries.remove(Keys.OWN_NAME);
                snapshot = Collections.unmodifiableMap(entries);
            }
            return snapshot;
        }
    }

    void refuse(Map<String, Entry> refused) {
        if (beginRefusal(refused)) {
            subscription.logRefusal();
        }
    }

    @Override
    public void note(Set<String> names, Status previous) {
        List<String> shown = names.stream().filter(name -> !name.equals(Keys.OWN_NAME)).toList();
        if (!shown.isEmpty()) {
            snapshot = null;
            isRefused = false;
        }
        // The first content is no change if the start returns with it.
        if (callback != null && (previous.isLoaded() || subscription.isInUse())) {
            unreported.addAll(shown);
        }
    }

    @Override
    public void react() {
        if (!hasWarned && subscription.entries().keySet().equals(Set.of(Keys.OWN_NAME))) {
            hasWarned = true;
            Log.warn("the live copy of \"%s\" is empty, since it omits the value of the key itself; use bind to follow that",
                    subscription.prefix());
        }
        if (callback != null) {
            callbacks.wake();
        }
        if (subscription.status().isLoaded()) {
            subscription.cache.touch();
            subscription.reportStart(null);
        }
    }

    @Override
    public void awaitIdle() {
        callbacks.awaitIdle();
    }

    @Override
    public boolean isCurrent() {
        return subscription.error().isEmpty() && Subscription.isRecent(subscription.status().currentAt());
    }

    @Override
    public Condition condition() {
        boolean isBusy = callbacks.isBusy();
        synchronized (lock) {
            return new Condition(isBusy, null, isRefused, subscription.status().currentAt());
        }
    }

    @Override
    public Optional<CacheFile.Content> content() {
        synchronized (lock) {
            Status status = subscription.status();
            return status.isLoaded()
                    ? Optional.of(new CacheFile.Content(named(subscription.entries()), status.currentAt(), status.cursor()))
                    : Optional.empty();
        }
    }

    private void report() {
        LiveCopy.Change change;
        synchronized (lock) {
            if (unreported.isEmpty() || subscription.isClosed()) {
                return;
            }
            change = new LiveCopy.Change(Collections.unmodifiableSortedSet(unreported), snapshot());
            unreported = new TreeSet<>();
        }
        subscription.runCallback(() -> callback.accept(change)).ifPresent(thrown -> {
            beginRefusal(change.snapshot());
            subscription.logRefusal(thrown);
        });
    }

    private boolean beginRefusal(Map<String, Entry> refused) {
        synchronized (lock) {
            boolean isNew = !isRefused && snapshot().equals(refused);
            isRefused |= isNew;
            return isNew;
        }
    }

    private static Map<String, Entry> named(Map<String, Entry> entries) {
        var named = new HashMap<>(entries);
        named.remove(Keys.OWN_NAME);
        return named;
    }
}
