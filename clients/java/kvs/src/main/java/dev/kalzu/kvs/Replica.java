package dev.kalzu.kvs;

import java.time.Duration;
import java.time.Instant;
import java.time.InstantSource;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Random;
import java.util.Set;

/** Collects the changes of a stream, publishes whole commits, and decides when all keys are loaded again. It does no I/O. */
final class Replica {
    // A change of permissions causes no events for the keys that it reveals or hides.
    // Each pause is a random one of at least half this time, so that copies that started together do not reload together.
    private static final Duration RELOAD_INTERVAL = Duration.ofMinutes(10);
    // A node that lacks writes of the copy cannot know whether their keys are hidden.
    private static final Duration RELOAD_INTERVAL_IF_BEHIND = Duration.ofMinutes(1);
    private static final Duration RELOAD_DELAY = Time.paced(Duration.ofSeconds(1));
    private static final Duration EXPIRY_INTERVAL = Time.paced(Duration.ofSeconds(1));
    // A reload that is due within this time may still change what the copy has.
    private static final Duration RELOAD_HORIZON = Duration.ofSeconds(2);
    // How long a node that was cut off at the start may take to get what the cache file has.
    private static final Duration CATCH_UP_TIME = Duration.ofSeconds(20);

    /** Has the published entries, by their names. */
    interface Sink {
        Map<String, Entry> entries();

        /** Shows changes and a status in one step. The unlisted names are those that a load has removed without a delete or an expiry. */
        void publish(Map<String, Entry> changes, Set<String> unlisted, Status status);

        /** The stream has caught up with its node. */
        void loaded();

        /** A load is about to remove all entries. */
        void emptied();
    }

    private final String prefix;
    private final boolean isBinding;
    private final Sink sink;
    private final Map<String, Entry> entries;
    private final Decoder stream;
    private final InstantSource clock;
    private final Random random;
    // When the content of the cache file was current, in Unix milliseconds.
    private final long savedAt;

    // The parts of the next status.
    private Instant currentAt;
    private Failure failure;
    private String cursor;
    private boolean isLoaded;
    private boolean isEmptied;

    // The changes that are not published yet, and those deletions among them that are only due to a listing that lacked the name.
    private Map<String, Entry> pending = new HashMap<>();
    private Set<String> unlisted = new HashSet<>();
    // The names that the stream has listed since it began to list all keys, or null if it is not doing that.
    private Set<String> listed;
    // After a reset, the listed entries may be older than the published ones, and replace them only at once.
    private boolean isReset;
    private boolean isCaughtUp;
    // The names that have occurred since a listing was first discarded, or null. Those without an entry may have been deleted by writes
    // that the node lacks, whereas others that a later listing has were revealed.
    private Set<String> known;
    // The orders of the changes on top of the cache file, which are set aside during a reload.
    private Orders resumedOrders = new Orders();
    // Whether a prefix beyond the token's scopes is an error, instead of looking empty.
    private boolean isStrict;
    // Whether the rights of the caller have changed since the last reload began.
    private boolean hasNewRights;
    private Instant reloadAt = Time.NEVER;
    private Instant tidiedAt = Time.NEVER;
    // Whether a node has been cut off, and since when the stream has had one with contact, or null.
    private boolean wasCutOff;
    private Instant contactAt;

    /** The status is that of the entries that the sink has from a cache file. */
    Replica(Subscription.Options options, Sink sink, Status saved, Decoder stream, InstantSource clock, Random random) {
        this.prefix = options.prefix();
        this.isBinding = options.isBinding();
        this.isStrict = options.isBinding();
        this.sink = sink;
        this.entries = sink.entries();
        this.stream = stream;
        this.clock = clock;
        this.random = random;
        this.currentAt = saved.currentAt();
        this.cursor = saved.cursor();
        this.savedAt = Time.NEVER.equals(currentAt)
                ? Long.MIN_VALUE
                : stream.nodeTime() - Duration.between(currentAt, clock.instant()).toMillis();
        restart();
    }

    /** Discards all that is not published, so that the next connection lists all keys. */
    void restart() {
        stream.cursor = Decoder.START;
        stream.reloadFrom = cursor;
        stream.orders = new Orders();
        collect(new Decoder.Change(Decoder.Op.RESET));
    }

    /** Returns the preferences for the next connection. */
    List<String> preferences() {
        var preferences = new ArrayList<>(List.of("settle=10", "instance"));
        if (isStrict) {
            preferences.add("handling=strict");
        }
        if (stream.isAtStart() && !stream.reloadFrom.isEmpty()) {
            preferences.add("reload=" + stream.reloadFrom);
            // Otherwise the copy needs the listing even from a node that has the same entries.
            if (!isReset && pending.isEmpty()) {
                preferences.add("digest=" + Digest.of(entries.values()));
            }
        }
        return preferences;
    }

    /** Handles a change, and returns false if the stream must connect again at another position. */
    boolean advance(Decoder.Change change) {
        Decoder.Op op = change.op();
        // Such a listing would take writes of the copy back.
        if (op == Decoder.Op.CAUGHT_UP && isReset && stream.load.knowsCursor() && stream.load.lacks != null) {
            resume();
            return false;
        }
        Status before = status();
        collect(change);
        boolean endsCommit = op == Decoder.Op.SETTLED || op == Decoder.Op.LAGGING;
        boolean isWhole = (endsCommit || op == Decoder.Op.CAUGHT_UP) && settle(op);
        noteDelays();
        publish(isWhole, before);
        if (op == Decoder.Op.CAUGHT_UP && listed == null) {
            sink.loaded();
        }
        // A node that is cut off is heeded too, since permissions can also change there.
        if (endsCommit && listed == null && clock.instant().isAfter(reloadAt)) {
            reload();
            return false;
        }
        return true;
    }

    void fail(Failure cause) {
        Status before = status();
        failure = cause;
        publish(false, before);
    }

    Status status() {
        return new Status(currentAt, failure, cursor, isLoaded, isEmptied);
    }

    /** Returns whether a load is under way or due. */
    boolean mayChangeSoon() {
        return listed != null || clock.instant().plus(RELOAD_HORIZON).isAfter(reloadAt);
    }

    private void collect(Decoder.Change change) {
        switch (change.op()) {
            case RESET -> {
                pending = new HashMap<>();
                listed = new HashSet<>();
                isReset = true;
                isCaughtUp = false;
            }
            case UNCHANGED -> entries.values().forEach(entry -> {
                stream.orders.advance(entry.key(), "");
                collectEntry(Decoder.Op.PUT, entry);
            });
            case CAUGHT_UP -> isCaughtUp = true;
            case METADATA, RIGHTS -> {
                hasNewRights |= change.op() == Decoder.Op.RIGHTS;
                reloadAt = Time.earlier(reloadAt, clock.instant().plus(RELOAD_DELAY));
            }
            case PUT, REMOVE, LISTED -> collectEntry(change.op(), change.entry());
            default -> { }
        }
    }

    private void collectEntry(Decoder.Op op, Entry entry) {
        String name = Keys.nameBelow(prefix, entry.key()).orElse(null);
        // The order of an entry from the cache file is unknown, so only its time shows that a change is older.
        if (name == null || !entry.exists() || (isResumed() && !isReset && entry.timestamp() < published(name).timestamp())) {
            return;
        }
        if (listed != null) {
            listed.add(name);
        } else if (isResumed()) {
            known.add(name);
        }
        if (op == Decoder.Op.PUT) {
            pending.put(name, entry);
        } else if (op == Decoder.Op.REMOVE) {
            pending.put(name, Entry.NONE);
            unlisted.remove(name);
        }
        stream.orders.makeRoomFor(entries.size() + pending.size());
    }

    /** Ends a commit, and returns whether the pending changes can be published. */
    private boolean settle(Decoder.Op op) {
        if (isReset && !isCaughtUp) {
            return false;
        }
        if (isReset && mayGoBack()) {
            failure = stream.cutOffAt == null ? Failure.CATCHING_UP : failure;
            return false;
        }
        noteEmptiness();
        if (listed != null && isCaughtUp) {
            finishListing();
        }
        isLoaded = true;
        cursor = listed == null ? stream.cursor : "";
        failure = op == Decoder.Op.LAGGING || (op == Decoder.Op.CAUGHT_UP && stream.isUnproven) ? Failure.LAGGING : null;
        if (failure == null && stream.cutOffAt == null) {
            currentAt = clock.instant();
        }
        return true;
    }

    private void noteDelays() {
        if (stream.staleAt != null && isLoaded) {
            failure = Objects.requireNonNullElse(failure, Failure.STALE);
            currentAt = Time.earlier(currentAt, stream.staleAt);
        }
        if (stream.cutOffAt != null) {
            failure = Failure.CUT_OFF;
            currentAt = Time.earlier(currentAt, stream.cutOffAt);
            wasCutOff = true;
            contactAt = null;
        } else if (contactAt == null) {
            contactAt = clock.instant();
        }
    }

    private void publish(boolean includesPending, Status before) {
        Map<String, Entry> changes = includesPending ? pending : new HashMap<>();
        Set<String> removed = includesPending ? unlisted : Set.of();
        if (includesPending) {
            pending = new HashMap<>();
            unlisted = new HashSet<>();
        }
        expire(changes);
        if (!changes.isEmpty() || !status().equals(before)) {
            sink.publish(changes, removed, status());
        }
    }

    /** Adds the deletions of expired entries. It does not rely on the node, which may be away or may never have had them. */
    private void expire(Map<String, Entry> changes) {
        long now = stream.nodeTime();
        changes.replaceAll((name, entry) -> entry.hasExpired(now) ? Entry.NONE : entry);
        if (!clock.instant().isBefore(tidiedAt.plus(EXPIRY_INTERVAL))) {
            tidiedAt = clock.instant();
            entries.forEach((name, entry) -> {
                if (entry.hasExpired(now)) {
                    changes.putIfAbsent(name, Entry.NONE);
                }
            });
        }
    }

    private void reload() {
        listed = new HashSet<>();
        isCaughtUp = false;
        hasNewRights = false;
        stream.reloadFrom = stream.cursor;
        stream.cursor = Decoder.START;
        // Without the orders of deleted keys, the copy cannot merge a listing into its entries.
        if (isResumed()) {
            isReset = true;
            resumedOrders = stream.orders;
            stream.orders = new Orders();
        }
    }

    /** Returns whether changes apply on top of the cache file, since each listing so far has lacked writes of the copy. */
    private boolean isResumed() {
        return known != null;
    }

    /** Keeps only what the listing shows about permissions, and continues from the position of the copy. */
    private void resume() {
        if (!isResumed()) {
            known = new HashSet<>(listed);
            known.addAll(entries.keySet());
        }
        pending.keySet().removeAll(known);
        known.addAll(listed);
        removeUnlisted(stream.load.lacks);
        stream.cursor = stream.reloadFrom;
        stream.orders = resumedOrders;
        endLoad(RELOAD_INTERVAL_IF_BEHIND);
    }

    private void finishListing() {
        Decoder.Span lacks = isReset ? null : stream.load.lacks;
        removeUnlisted(lacks);
        known = null;
        resumedOrders = new Orders();
        currentAt = clock.instant();
        endLoad(lacks != null ? RELOAD_INTERVAL_IF_BEHIND : RELOAD_INTERVAL.minusMillis(random.nextLong(RELOAD_INTERVAL.toMillis() / 2)));
    }

    private void endLoad(Duration untilReload) {
        // A prefix beyond the token's scopes looks empty too, but only until the stream is strict.
        reloadAt = clock.instant().plus(hasNewRights || (!isStrict && listed.isEmpty()) ? RELOAD_DELAY : untilReload);
        listed = null;
        isReset = false;
        isStrict = true;
        stream.load = new Decoder.Load();
    }

    /**
     * Spares the writes that the node lacks, which may be null. It forgets the other keys, so that a later reload can reveal them again.
     */
    private void removeUnlisted(Decoder.Span lacks) {
        for (Map<String, Entry> candidates : List.of(Map.copyOf(pending), entries)) {
            candidates.forEach((name, entry) -> {
                boolean isLacked = lacks != null && (lacks.has(entry) || lacks.has(pending(name)));
                if (!listed.contains(name) && entry.exists() && !isLacked) {
                    forget(name, entry);
                }
            });
        }
    }

    private void forget(String name, Entry entry) {
        pending.put(name, Entry.NONE);
        if (entry.hasExpired(stream.nodeTime())) {
            unlisted.remove(name);
        } else {
            unlisted.add(name);
        }
        stream.orders.forget(entry.key());
        if (isResumed()) {
            known.remove(name);
        }
    }

    /** Precedes the publication of the pending changes. */
    private void noteEmptiness() {
        if (pending.values().stream().anyMatch(this::isPresent)) {
            isEmptied = false;
        } else if (isReset && !entries.isEmpty()) {
            isEmptied = (isLoaded || !cursor.isEmpty()) && !isContinuous();
            sink.emptied();
        }
    }

    /** Returns whether the store has every write that the copy has, so that the keys that it does not list were deleted. */
    private boolean isContinuous() {
        Decoder.Load load = stream.load;
        return !cursor.isEmpty() && load.lacks == null && (load.knowsCursor() || (load.resets == 1 && load.isPurged));
    }

    /** Returns whether the listed content may be older than that of the copy, since its node is or was just cut off. */
    private boolean mayGoBack() {
        if (isContinuous() && pending.keySet().stream().noneMatch(name -> pending(name).exists() && isOlder(name))) {
            return false;
        }
        boolean isCutOff = stream.cutOffAt != null;
        if (isLoaded) {
            return isCutOff;
        }
        boolean isCatchingUp = wasCutOff && (contactAt == null || clock.instant().isBefore(contactAt.plus(CATCH_UP_TIME)));
        return (isCutOff || isCatchingUp) && !coversCache();
    }

    /** Returns whether the listed content has each saved value or a newer one, and no key that was deleted before. */
    private boolean coversCache() {
        return entries.keySet().stream().noneMatch(this::isOlder) && pending.keySet().stream().noneMatch(name -> {
            boolean isShown = isPresent(pending(name)) && (isBinding || !name.equals(Keys.OWN_NAME));
            return isShown && !entries.containsKey(name) && pending(name).timestamp() < savedAt;
        });
    }

    private boolean isOlder(String name) {
        return pending(name).timestamp() < published(name).timestamp();
    }

    private boolean isPresent(Entry entry) {
        return entry.exists() && !entry.hasExpired(stream.nodeTime());
    }

    private Entry pending(String name) {
        return pending.getOrDefault(name, Entry.NONE);
    }

    private Entry published(String name) {
        return entries.getOrDefault(name, Entry.NONE);
    }
}
