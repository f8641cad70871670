package dev.kalzu.kvs;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import org.junit.jupiter.api.Test;

/** The rules that take minutes on a real clock. */
class ReplicaTest {
    private final Map<String, Entry> entries = new HashMap<>();
    private Instant now = Instant.ofEpochSecond(1000);
    private final Decoder stream = new Decoder(() -> now, 1_000_000);
    private final Replica replica =
            new Replica(new Subscription.Options("shop", null, true), new Sink(), Status.INITIAL, stream, () -> now, new Random(1));

    @Test
    void reloadsAfterFiveToTenMinutesWithADigest() throws Json.Malformed {
        load("{}");
        var pauses = new HashSet<Duration>();
        for (int reload = 0; reload < 20; reload++) {
            Duration pause = awaitReload();
            assertTrue(pause.toMinutes() >= 5 && pause.toSeconds() <= 601, pause::toString);
            pauses.add(pause);
            assertTrue(replica.preferences().containsAll(List.of("reload=cursor", "digest=" + Digest.of(entries.values()))));
            stream.begin(Set.of("settle", "reload"), null);
            receive("unchanged", "{}");
            receive("caught-up", "{}");
            assertEquals(Set.of("a"), entries.keySet());
        }
        assertTrue(pauses.size() > 10);
    }

    @Test
    void reloadsEachMinuteAtANodeThatLacksWritesAndKeepsThem() throws Json.Malformed {
        load("{}");
        awaitReload();
        stream.begin(Set.of("settle", "reload"), null);
        receive("caught-up", "{\"behind\": true, \"lacks\": [5, 5]}");
        assertEquals(List.of(Set.of("a"), Duration.ofSeconds(61)), List.of(entries.keySet(), awaitReload()));
        stream.begin(Set.of("settle", "reload"), null);
        receive("caught-up", "{\"behind\": true, \"lacks\": [6, 9]}");
        assertEquals(Set.of(), entries.keySet());
    }

    @Test
    void sendsNoDigestForAListingThatReplacesTheCopy() throws Json.Malformed {
        load("{}");
        replica.restart();
        assertEquals(List.of("settle=10", "instance", "handling=strict", "reload=cursor"), replica.preferences());
    }

    @Test
    void expiresValuesDuringAnOutageByTheTimeOfTheNode() throws Json.Malformed {
        load("{\"now\": 8999000}");
        replica.fail(Failure.NOT_LOADED);
        assertEquals(Set.of("a"), entries.keySet());
        now = now.plusSeconds(1);
        replica.fail(Failure.NOT_LOADED);
        assertEquals(Set.of(), entries.keySet());
    }

    private void load(String caughtUp) throws Json.Malformed {
        stream.begin(Set.of("settle"), null);
        int expires = caughtUp.contains("now") ? 9_000_000 : 0;
        receive("put", "{\"key\": \"shop/a\", \"uuid\": \"u\", \"timestamp\": 5, \"order\": \"5\", \"data\": 1, \"expires\": " + expires
                + "}");
        receive("caught-up", caughtUp);
    }

    private Duration awaitReload() throws Json.Malformed {
        Instant began = now;
        do {
            now = now.plusSeconds(1);
        } while (receive("", "") && now.isBefore(began.plusSeconds(3600)));
        return Duration.between(began, now);
    }

    private boolean receive(String name, String data) throws Json.Malformed {
        return replica.advance(stream.decode(new EventParser.Event(name, "cursor", data)));
    }

    private final class Sink implements Replica.Sink {
        @Override
        public Map<String, Entry> entries() {
            return entries;
        }

        @Override
        public void publish(Map<String, Entry> changes, Set<String> unlisted, Status status) {
            entries.putAll(changes);
            entries.values().removeIf(entry -> !entry.exists());
        }

        @Override
        public void loaded() {}

        @Override
        public void emptied() {}
    }
}
