package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.math.BigDecimal;
import java.net.URI;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class ConversionTest {
    enum Mode { FAST, SAFE }

    record Db(String host, int port) {
        Db {
            if (port < 0) {
                throw new IllegalArgumentException("the port " + port + " of " + host + " is negative");
            }
        }
    }

    record Shop(int cartLimit, String offer, Db db, List<Db> replicas, Map<String, Integer> limits, Optional<Duration> timeout, Mode mode,
            double ratio, URI home) {}

    @SuppressWarnings("ArrayRecordComponent") // Its equality is not used.
    record Others(Instant since, ZoneId zone, BigDecimal price, byte[] logo, Set<Long> ids, Object extra,
            @JsonProperty("class") String kind) {}

    record Vault(Map<String, Db> secrets) {}

    static final class Plain {
        private int cartLimit = 7;
        private String offer = "none";

        void setOffer(String offer) {
            if (offer.isBlank()) {
                throw new IllegalArgumentException("must not be blank");
            }
            this.offer = offer;
        }
    }

    @Test
    void namesMatchRegardlessOfCaseAndSeparators() {
        for (String name : List.of("cartLimit", "cart-limit", "cart_limit", "CART_LIMIT")) {
            assertEquals(3, convert(Shop.class, Map.of(name, 3)).cartLimit());
        }
    }

    @Test
    void aDeeperKeyWinsOverAnotherSpellingInADocument() {
        Map<String, Object> values = Map.of("", Map.of("cartLimit", 1, "db", new Db("a", 1)), "CART_LIMIT", 2, "DB/port", 2);
        Shop shop = convert(Shop.class, values);
        assertEquals(List.of(2, new Db("a", 2)), List.of(shop.cartLimit(), shop.db()));
    }

    @Test
    void missingMembersAreEmpty() {
        assertEquals(new Shop(0, null, null, null, null, Optional.empty(), null, 0, null), convert(Shop.class, Map.of("unknown", 1)));
    }

    @Test
    void aClassKeepsWhatItHasInitialized() {
        Plain plain = convert(Plain.class, Map.of("offer", "socks"));
        assertEquals(List.of(7, "socks"), List.of(plain.cartLimit, plain.offer));
        assertEquals("shop/offer", refusal(Plain.class, Map.of("offer", " ")).path().orElseThrow());
    }

    @Test
    void aNumberThatIsTooLargeIsNamedInAMap() {
        Map<String, Object> values = Map.of("limits", Map.of("large", 1L << 40));
        assertEquals("shop/limits/large", refusal(Shop.class, values).path().orElseThrow());
    }

    @Test
    void textBecomesWhatTheTypeAsksFor() {
        Map<String, Object> texts = new HashMap<>();
        Map.of("cart-limit", "5\n", "offer", " 10 ", "db", "{\"host\": \"a\"}", "replicas", "[{\"port\": 1}]", "limits/a", "null",
                        "timeout", "1m30s\n", "mode", "fast\n", "ratio", "5e-1", "home", "https://shop.test/\n")
                .forEach((name, text) -> texts.put(name, text.getBytes(UTF_8)));
        var expected = new Shop(5, " 10 ", new Db("a", 0), List.of(new Db(null, 1)), Collections.singletonMap("a", null),
                Optional.of(Duration.ofSeconds(90)), Mode.FAST, 0.5, URI.create("https://shop.test/"));
        assertEquals(expected, convert(Shop.class, texts));
    }

    @Test
    void convertsFurtherTypes() {
        byte[] logo = {0, -1};
        Others others = convert(Others.class, Map.of(
                "since", "2026-01-01T00:00:00Z", "zone", "Europe/Helsinki", "price", new BigDecimal("1.10"),
                "logo", logo, "ids", List.of(1L << 40), "extra/a", List.of(1), "class", "first"));
        assertEquals(
                List.of(Instant.ofEpochSecond(1_767_225_600), ZoneId.of("Europe/Helsinki"), new BigDecimal("1.10"), Set.of(1L << 40),
                        Map.of("a", List.of(1)), "first"),
                List.of(others.since(), others.zone(), others.price(), others.ids(), others.extra(), others.kind()));
        assertArrayEquals(logo, others.logo());
    }

    @ParameterizedTest
    @CsvSource({"0, PT0S", "1h30m, PT1H30M", "-1.5s, PT-1.5S", "250ms, PT0.25S", "2d, PT48H", "PT5M, PT5M"})
    void readsDurations(String text, Duration expected) {
        assertEquals(expected, Entry.of("a", text).as(Duration.class));
    }

    @ParameterizedTest
    @ValueSource(strings = {"", "30", "s", "1s2", "1x", "99999999999999999999h"})
    void refusesOtherDurations(String text) {
        assertThrows(InvalidConfigException.class, () -> Entry.of("a", text).as(Duration.class));
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', textBlock = """
            {"cartLimit": "839201"}                          | shop/cartLimit
            {"cartLimit": 839201.5}                          | shop/cartLimit
            {"cart-limit": 839201000000}                     | shop/cart-limit
            {"cartLimit": null}                              | shop/cartLimit
            {"ratio": 839201e400}                            | shop/ratio
            {"offer": 839201}                                | shop/offer
            {"mode": "839201"}                               | shop/mode
            {"timeout": 839201}                              | shop/timeout
            {"timeout": "839201"}                            | shop/timeout
            {"home": "a b 839201"}                           | shop/home
            {"db": "839201"}                                 | shop/db
            {"limits": [839201]}                             | shop/limits
            {"replicas": [{}, {"port": "839201"}]}           | shop/replicas/1/port
            {"replicas": [{"host": "x839201", "port": -1}]}  | shop/replicas/0
            {"db": {"port": -839201, "host": "a"}}           | shop/db
            839201                                           | shop
            null                                             | shop
            """)
    void aRefusalHasThePathButNotTheValue(String json, String path) throws Json.Malformed {
        InvalidConfigException refusal = refusal(Shop.class, Collections.singletonMap("", Json.parse(json.getBytes(UTF_8))));
        assertEquals(Optional.of(path), refusal.path());
        assertFalse(refusal.getMessage().contains("839201"), refusal.getMessage());
        assertNull(refusal.getCause());
    }

    @Test
    void aRefusalHidesTheKeysOfMapsBelowSecrets() {
        assertEquals(
                "the configuration is invalid: key \"shop/secrets/*/port\", field \"secrets.*.port\": expected a number that fits int",
                refusal(Vault.class, Map.of("secrets/swordfish/port", "x")).getMessage());
        assertEquals(
                "the configuration is invalid: key \"shop/secrets/*\", field \"secrets.*\": the port ... of ... is negative",
                refusal(Vault.class, Map.of("secrets/swordfish", Map.of("host", "hunter2", "port", -5))).getMessage());
    }

    @Test
    void aStoredNullRemovesADefaultUnlessTheTypeIsOptional() throws Json.Malformed {
        var store = new FakeStore(Map.of("shop", Json.parse("{\"cartLimit\": null, \"limits\": {\"a\": null}}".getBytes(UTF_8))));
        try (Bound<Shop> shop = store.bind("shop", Shop.class).defaults(Map.of("cart-limit", 3, "limits/a", 1)).start()) {
            assertEquals(Optional.empty(), shop.error());
            assertEquals(List.of(0, Collections.singletonMap("a", null)), List.of(shop.get().cartLimit(), shop.get().limits()));
        }
    }

    @Test
    void aValueServesAsTheDefaults() {
        var defaults = new Shop(1, "a", new Db("b", 2), List.of(), null, Optional.of(Duration.ofSeconds(3)), Mode.SAFE, 0.5, null);
        var store = new FakeStore();
        try (Bound<Shop> shop = store.bind("shop", Shop.class).defaultValue(defaults).start();
                Bound<Integer> limit = store.bind("limit", int.class).defaultValue(4).start()) {
            assertEquals(List.of(defaults, 4), List.of(shop.get(), limit.get()));
            store.update(Map.of("shop/db/port", 5, "limit", 6));
            assertEquals(List.of(new Db("b", 5), 6), List.of(shop.get().db(), limit.get()));
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"839201", "1.10", "12345e7", "-0", "1e400", "1e99999999999", "0.0000001", "123456789012345678901234567890"})
    void aNumberKeepsItsText(String text) throws Json.Malformed {
        Entry entry = Entry.fromJson(Json.Members.parse(("{\"key\": \"shop/a\", \"data\": " + text + "}").getBytes(UTF_8)));
        Map<String, Object> document = new Converter<>("shop", Target.document(), null).convert(Map.of("a", entry), value -> {}).value();
        assertEquals(List.of(text, text, text),
                List.of(entry.as(String.class), document.get("a").toString(), new String(entry.bytes(), UTF_8)));
    }

    private static <T> T convert(Class<T> type, Map<String, Object> values) {
        var entries = new HashMap<String, Entry>();
        values.forEach((name, value) -> entries.put(name, Entry.of(Keys.keyBelow("shop", name), value)));
        return new Converter<>("shop", Target.of(type), null).convert(entries, value -> {}).value();
    }

    private static InvalidConfigException refusal(Class<?> type, Map<String, Object> values) {
        return assertThrows(InvalidConfigException.class, () -> convert(type, values));
    }
}
