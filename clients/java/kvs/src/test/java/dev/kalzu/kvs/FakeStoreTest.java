package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Consumer;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;
import java.util.logging.StreamHandler;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

@Timeout(60)
class FakeStoreTest {
    record Db(String user, int port) {
        Db {
            if (port < 1) {
                throw new InvalidConfigException("port", "must be positive");
            }
        }
    }

    private final FakeStore store = new FakeStore(Map.of("db", Map.of("user", "ann", "port", 1), "dbx/port", 9));
    private final List<Object> calls = new CopyOnWriteArrayList<>();

    @Test
    void aChangeOfSeveralKeysIsOneCallback() {
        try (Bound<Db> db = store.bind("db", Db.class).onChange(calls::add).start()) {
            Db first = db.get();
            store.put("db/unknown", 1);
            assertSame(first, db.get());
            store.update(Map.of("db/user", "bob", "db/port", 2));
            assertEquals(List.of(new Db("bob", 2)), calls);
            assertEquals(Optional.of(Duration.ZERO), db.age());
        }
    }

    @Test
    void anInvalidChangeKeepsTheValueAndFailsAStart() {
        try (Bound<Db> db = store.bind("db", Db.class).onChange(calls::add).start()) {
            store.update(Map.of("db/user", "bob", "db/port", 0));
            assertEquals(List.of(new Db("ann", 1), List.of()), List.of(db.get(), calls));
            assertEquals(Optional.of("db/port"), assertInstanceOf(InvalidConfigException.class, db.error().orElseThrow()).path());
            assertThrows(InvalidConfigException.class, store.bind("db", Db.class)::start);
            assertTrue(store.delete("db/port"));
            assertFalse(store.delete("db/port"));
            assertEquals(List.of(new Db("bob", 1), Optional.empty()), List.of(db.get(), db.error()));
        }
    }

    @Test
    void theMessageOfAValidatorLosesItsValues() {
        Consumer<Db> validator = db -> {
            if (!"ann".equals(db.user())) {
                throw new IllegalStateException(db.user() + " has no 'unter' in it");
            }
        };
        try (Bound<Db> db = store.bind("db", Db.class).validator(validator).start()) {
            store.put("db/user", "hunter2");
            assertEquals("the configuration is invalid: key \"db\": ... has no ... in it", db.error().orElseThrow().getMessage());
        }
    }

    @Test
    void aCallbackMayChangeTheStoreAndThrow() {
        Consumer<Db> callback = db -> {
            calls.add(db.port());
            store.put("db/port", Math.min(db.port() + 1, 4));
            throw new AssertionError();
        };
        try (Bound<Db> db = store.bind("db", Db.class).onChange(callback).start()) {
            store.put("db/port", 2);
            assertEquals(List.of(4, List.of(2, 3, 4)), List.of(db.get().port(), calls));
        }
    }

    @Test
    void theLogLacksTheMessageOfACallbackWhichMayQuoteAnEarlierValue() {
        var text = new ByteArrayOutputStream();
        var handler = new StreamHandler(text, new SimpleFormatter());
        Logger logger = Logger.getLogger("dev.kalzu.kvs");
        logger.addHandler(handler);
        Consumer<Object> callback = value -> {
            throw new IllegalStateException("cannot log out ann");
        };
        try (Bound<Db> db = store.bind("db", Db.class).onChange(callback).start()) {
            store.put("db", new Db("bob", 1));
            assertEquals("bob", db.get().user());
        } finally {
            logger.removeHandler(handler);
            handler.close();
        }
        String log = text.toString(UTF_8);
        assertTrue(log.contains("IllegalStateException at dev.kalzu.kvs.FakeStoreTest") && !log.contains("out ann"), log);
    }

    @Test
    void aClosedBindingKeepsItsValue() {
        Bound<Db> db = store.bind("db", Db.class).onChange(calls::add).start();
        db.close();
        db.close();
        store.put("db/port", 2);
        assertEquals(List.of(1, List.of(), true), List.of(db.get().port(), calls, db.error().isPresent()));
    }

    @Test
    void aDocumentIsPlainAndUnmodifiable() {
        store.put("db/hosts/first", List.of("a"));
        try (Bound<Map<String, Object>> db = store.bind("db/").start(); Bound<Map<String, Object>> none = store.bind("none").start()) {
            assertEquals(Map.of("user", "ann", "port", 1, "hosts", Map.of("first", List.of("a"))), db.get());
            assertThrows(UnsupportedOperationException.class, db.get()::clear);
            assertThrows(UnsupportedOperationException.class, ((Map<?, ?>) db.get().get("hosts"))::clear);
            assertEquals(Map.of(), none.get());
        }
    }

    @Test
    void aLiveCopyHasNamesAndDefaults() {
        try (LiveCopy copy = store.live("db").defaults(Map.of("a", 0)).onChange(change -> calls.add(change.names())).start()) {
            Map<String, Entry> before = copy.snapshot();
            store.update(Map.of("db/a", 1, "db/b/c", "2".getBytes(UTF_8), "other", 3));
            assertEquals(List.of(Optional.of(1), Optional.of(2L)), List.of(copy.get("a", Integer.class), copy.get("b/c", long.class)));
            assertEquals(List.of(Set.of("a"), Set.of("a", "b/c")), List.of(before.keySet(), copy.snapshot().keySet()));
            store.delete("db/a");
            assertEquals(List.of(0, Optional.empty()), List.of(copy.get("a").orElseThrow().value(), copy.get("")));
            assertEquals(List.of(Set.of("a", "b/c"), Set.of("a")), calls);
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"a//b", "a/../b", "a/_metadata", "a//", "//"})
    void aMalformedKeyIsRefused(String key) {
        assertThrows(IllegalArgumentException.class, () -> store.bind(key));
        assertThrows(IllegalArgumentException.class, () -> store.put(key, 1));
    }
}
