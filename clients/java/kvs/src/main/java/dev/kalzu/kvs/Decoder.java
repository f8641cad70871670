package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.time.Instant;
import java.time.InstantSource;
import java.util.List;
import java.util.Set;

/** Turns the events of a stream into changes, and remembers its position and what its nodes have reported. It does no I/O. */
final class Decoder {
    /** The cursor that asks for a listing of all keys. */
    static final String START = "start";

    enum Op {
        PUT,
        /** A delete or an expiry. */
        REMOVE,
        /** A change of which a newer one has arrived already. It still shows that the node lists the key. */
        LISTED,
        RESET, UNCHANGED, CAUGHT_UP, SETTLED, LAGGING, METADATA, RIGHTS, NONE
    }

    /** The entry is {@link Entry#NONE} unless the change concerns a key. */
    record Change(Op op, Entry entry) {
        Change(Op op) {
            this(op, Entry.NONE);
        }
    }

    /** The first and the last time of some writes, in Unix milliseconds. */
    record Span(long first, long last) {
        boolean has(Entry entry) {
            return entry.exists() && first <= entry.timestamp() && entry.timestamp() <= last;
        }
    }

    /** What the nodes have reported about a listing of all keys, which may span several connections. */
    static final class Load {
        /** Whether the node has accepted the cursor that the copy had before. */
        boolean isReload;
        int resets;
        /** Whether purged tombstones were the cause of the last reset. */
        boolean isPurged;
        /** The writes of the copy that the node lacked at the end of the listing, or null. */
        Span lacks;

        /** Returns whether the stream could also continue from the cursor that the copy had before. */
        boolean knowsCursor() {
            return isReload && resets == 0;
        }
    }

    String cursor = START;
    /** During a reload, the cursor that the copy had before. */
    String reloadFrom = "";
    Orders orders = new Orders();
    Load load = new Load();
    /** Whether the node could not prove at the last {@code caught-up} that its batches are whole. */
    boolean isUnproven;
    /** The node's last contact with another member, or null while it has contact. */
    Instant cutOffAt;
    /** When the keys at an edge last followed its hub, or null while they do. */
    Instant staleAt;

    private final InstantSource clock;
    // Whether the last change on this connection preceded the end of a commit.
    private boolean isSettled;
    private List<String> calls = List.of();
    // The last time that a node has sent, in Unix milliseconds, and when that arrived.
    private long nodeTime;
    private Instant nodeTimeAt;

    /** The time in Unix milliseconds counts until a node sends its own. */
    Decoder(InstantSource clock, long unixMillis) {
        this.clock = clock;
        this.nodeTime = unixMillis;
        this.nodeTimeAt = clock.instant();
    }

    /** Returns the time by which values expire. It continues that of the node, since the clock of this machine may be wrong. */
    long nodeTime() {
        return nodeTime + Duration.between(nodeTimeAt, clock.instant()).toMillis();
    }

    boolean isAtStart() {
        return START.equals(cursor);
    }

    /**
     * Begins a connection, and returns whether a reload has turned into a reset.
     *
     * @param applied the names of the preferences that the node applies
     * @param cutOffFor for how long the node has been cut off, or null
     */
    boolean begin(Set<String> applied, Duration cutOffFor) {
        cutOffAt = cutOffFor == null ? null : clock.instant().minus(cutOffFor);
        staleAt = null;
        isSettled = false;
        if (!isAtStart()) {
            return false;
        }
        load = new Load();
        load.isReload = applied.contains("reload");
        if (!load.isReload) {
            orders = new Orders();
        }
        return !load.isReload && !reloadFrom.isEmpty();
    }

    Change decode(EventParser.Event event) throws Json.Malformed {
        Change change = switch (event.name()) {
            case "put", "delete", "expire" -> decodeChange(event.name(), data(event));
            case "reset" -> decodeReset(event);
            case "metadata" -> new Change(Op.METADATA);
            case "rights" -> new Change(Op.RIGHTS);
            case "unchanged" -> new Change(Op.UNCHANGED);
            case "caught-up" -> decodeCaughtUp(signal(event));
            case "settled" -> decodeSettled(signal(event));
            case "cut-off", "stale" -> decodeDelay(event.name(), signal(event));
            default -> decodeSignOfLife(event.name());
        };
        cursor = event.id().isEmpty() ? cursor : event.id();
        return change;
    }

    /** Returns the ids of the roll calls that the last event had, once. */
    List<String> takeCalls() {
        List<String> taken = calls;
        calls = List.of();
        return taken;
    }

    private Change decodeChange(String name, Json.Members data) throws Json.Malformed {
        isSettled = false;
        Entry entry = Entry.fromJson(data);
        // An expiry has the order of its put, and follows it.
        if (!orders.advance(entry.key(), data.string("order") + ("expire".equals(name) ? "+" : ""))) {
            return new Change(Op.LISTED, entry);
        }
        return new Change("put".equals(name) ? Op.PUT : Op.REMOVE, entry);
    }

    private Change decodeReset(EventParser.Event event) {
        isSettled = false;
        orders = new Orders();
        load.resets++;
        try {
            load.isPurged = "purged".equals(data(event).get("cause"));
        } catch (Json.Malformed e) {
            load.isPurged = false;
        }
        return new Change(Op.RESET);
    }

    private Change decodeCaughtUp(Json.Members data) throws Json.Malformed {
        isSettled = data.flag("whole", true);
        isUnproven = !isSettled;
        List<?> lacks = data.list("lacks");
        if (lacks.size() == 2 && lacks.get(0) instanceof Number first && lacks.get(1) instanceof Number last) {
            load.lacks = new Span(first.longValue(), last.longValue());
        } else {
            // Not every cursor shows a node which writes it lacks.
            load.lacks = data.flag("behind", false) ? new Span(0, Long.MAX_VALUE) : null;
        }
        return new Change(Op.CAUGHT_UP);
    }

    private Change decodeSettled(Json.Members data) throws Json.Malformed {
        isSettled = data.flag("whole", true);
        if (isSettled) {
            calls = data.list("calls").stream().map(String::valueOf).toList();
        }
        return new Change(isSettled ? Op.SETTLED : Op.LAGGING);
    }

    private Change decodeDelay(String name, Json.Members data) throws Json.Malformed {
        long seconds = data.integer("seconds");
        if (seconds >>> Integer.SIZE != 0) {
            throw new Json.Malformed("its member seconds is out of range");
        }
        if ("stale".equals(name)) {
            staleAt = clock.instant().minusSeconds(seconds);
        } else {
            cutOffAt = clock.instant().minusSeconds(seconds);
        }
        return new Change(Op.NONE);
    }

    private Change decodeSignOfLife(String name) {
        cutOffAt = "in-contact".equals(name) ? null : cutOffAt;
        staleAt = "fresh".equals(name) ? null : staleAt;
        // A heartbeat confirms the content only if no change has followed the last mark.
        return new Change(isSettled ? Op.SETTLED : Op.NONE);
    }

    private Json.Members signal(EventParser.Event event) throws Json.Malformed {
        Json.Members data = data(event);
        if (data.integer("now") != 0) {
            nodeTime = data.integer("now");
            nodeTimeAt = clock.instant();
        }
        return data;
    }

    private static Json.Members data(EventParser.Event event) throws Json.Malformed {
        return Json.Members.parse(event.data().getBytes(UTF_8));
    }
}
