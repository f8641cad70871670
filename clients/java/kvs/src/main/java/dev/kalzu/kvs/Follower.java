package dev.kalzu.kvs;

import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;

/** The thread that reads the changes of a prefix from node to node, and hands them to a replica. */
final class Follower implements Subscription.Feed {
    // The time of three heartbeats. The timeout of a request would not end a stream that falls silent.
    private static final Duration MAX_SILENCE = Duration.ofSeconds(6);
    // How long a node that is cut off is used before another one is tried.
    private static final Duration CUT_OFF_TURN = Time.paced(Duration.ofSeconds(5));
    private static final Duration PROBE_PATIENCE = Duration.ofSeconds(1);

    private final Transport transport;
    // The categories of the failures that were logged since the copy was last current.
    private final Set<String> logged = new HashSet<>();
    private Subscription subscription;
    private Decoder stream;
    private Replica replica;
    private RollCalls rollCalls;
    private volatile Thread thread;
    private volatile int node;
    private int failedConnections;
    private boolean hasSearched;

    Follower(Transport transport) {
        this.transport = transport;
    }

    @Override
    public void start(Subscription target) {
        subscription = target;
        stream = new Decoder(Time::now, System.currentTimeMillis());
        replica = new Replica(target.options(), target, target.status(), stream, Time::now, new Random());
        rollCalls = new RollCalls(transport, target.prefix());
        thread = Threads.start("follower", this::run);
    }

    @Override
    public void stop() {
        if (thread != null) {
            thread.interrupt();
        }
    }

    @Override
    public void reportFailedStart(String path) {
        rollCalls.reportFailedStart(node, path);
    }

    private void run() {
        try {
            while (!subscription.isClosed()) {
                try {
                    follow();
                } catch (RuntimeException | Error e) {
                    fail(new Failure(Failure.Kind.DEFECT, "following the changes has failed with " + Log.origin(e)));
                    replica.restart();
                    Thread.sleep(1000);
                }
            }
        } catch (InterruptedException e) {
            fail(new Failure(Failure.Kind.DEFECT, "the thread that follows the changes was interrupted"));
        } finally {
            transport.release();
        }
    }

    /** Goes from node to node, until the replica needs another position. */
    private void follow() throws InterruptedException {
        for (int failures = 1; !subscription.isClosed(); failures++) {
            Instant began = Time.now();
            try {
                read();
                return;
            } catch (Failure failure) {
                fail(failure);
                failures = Time.now().isAfter(began.plus(CUT_OFF_TURN)) ? 1 : failures;
                int servers = transport.serverCount();
                node = (node + 1) % servers;
                Thread.sleep(failure.backoff(failures, servers));
            }
        }
    }

    /** Handles the events of one connection. It returns if the replica needs another position. */
    private void read() throws Failure, InterruptedException {
        try (Response response = open()) {
            boolean isReset = stream.begin(response.appliedPreferences(), response.cutOffFor().orElse(null));
            if (isReset && !advance(new Decoder.Change(Decoder.Op.RESET))) {
                return;
            }
            var parser = new EventParser();
            Instant endOfTurn = Time.now().plus(CUT_OFF_TURN);
            while (stream.cutOffAt == null || Time.now().isBefore(endOfTurn)) {
                if (subscription.isClosed() || !deliver(parser.feed(response.readChunk(MAX_SILENCE)))) {
                    return;
                }
            }
            throw Failure.CUT_OFF;
        } catch (Json.Malformed e) {
            throw new Failure(Failure.Kind.INVALID_EVENT, "invalid event: " + e.getMessage());
        }
    }

    private Response open() throws Failure, InterruptedException {
        var headers = new HashMap<>(Map.of("Accept", "text/event-stream", "Kvs-Heartbeat", "2"));
        // Another node may have what this one lacks, so it should not wait long for that.
        headers.put("Prefer", "wait=1, " + String.join(", ", replica.preferences()));
        if (!stream.isAtStart()) {
            headers.put("Last-Event-ID", stream.cursor);
        }
        String target = Keys.changesPath(subscription.prefix()) + (stream.isAtStart() ? "?after=start&values=true" : "?values=true");
        Response response = transport.send(node, target, headers, null, MAX_SILENCE);
        boolean isKept = false;
        try {
            if (!response.isEventStream()) {
                throw response.toFailure(MAX_SILENCE);
            }
            if (!response.appliedPreferences().contains("settle")) {
                throw Failure.NO_SETTLING;
            }
            isKept = response.cutOffFor().isEmpty() || !stream.isAtStart() || hasSearched || !moveToNodeInContact();
        } finally {
            if (!isKept) {
                response.close();
            }
        }
        return isKept ? response : open();
    }

    private boolean moveToNodeInContact() throws InterruptedException {
        hasSearched = true;
        for (int other = 0; other < transport.serverCount(); other++) {
            if (other != node && isInContact(other)) {
                node = other;
                return true;
            }
        }
        return false;
    }

    private boolean isInContact(int other) throws InterruptedException {
        // An empty batch needs no permission.
        try (Response response =
                transport.send(other, "/kv/_batch", Map.of("Prefer", "wait=1"), Map.of("items", List.of()), PROBE_PATIENCE)) {
            return response.isSuccess() && response.cutOffFor().isEmpty();
        } catch (Failure e) {
            return false;
        }
    }

    /** Handles the events of one read from the network, and returns whether the connection goes on. */
    private boolean deliver(List<EventParser.Event> events) throws Json.Malformed {
        for (EventParser.Event event : events) {
            if (!advance(stream.decode(event))) {
                return false;
            }
        }
        return true;
    }

    private boolean advance(Decoder.Change change) {
        boolean goesOn = replica.advance(change);
        logStatus();
        // The changes that preceded the roll calls are published by now.
        for (String call : stream.takeCalls()) {
            boolean isCurrent = replica.status().obstacle().isEmpty();
            rollCalls.answer(node, call, subscription.view().condition(), replica.mayChangeSoon(), isCurrent);
        }
        return goesOn;
    }

    private void fail(Failure failure) {
        failedConnections++;
        replica.fail(failure);
        // Another address may lead to a node.
        if (failure.isFinal() && !replica.status().isLoaded() && (!failure.isMisrouted() || failedConnections >= transport.serverCount())) {
            subscription.reportStart(failure);
        }
        logStatus();
    }

    /** Logs each kind of failure once, and the end of the outage. */
    private void logStatus() {
        Status status = replica.status();
        if (subscription.isClosed()) {
            return;
        }
        if (status.failure() == null) {
            if (status.isLoaded() && (subscription.endAwaitingNode() || !logged.isEmpty())) {
                Log.warn("the live copy of \"%s\" is current again", subscription.prefix());
            }
            logged.clear();
        } else if (logged.add(status.failure().category())) {
            Log.warn("the live copy of \"%s\" is not current: %s", subscription.prefix(), status.failure().getMessage());
        }
    }
}
