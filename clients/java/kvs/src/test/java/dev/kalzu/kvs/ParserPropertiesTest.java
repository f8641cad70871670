package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.URI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Each property gets the same few inputs in every run, or with KVS_FUZZ_RUNS so many new ones. */
class ParserPropertiesTest {
    private static final List<String> TEXTS =
            List.of("", "a", "port", "é", "🧦", "\"", "\\", "\n", " ", ":", "/", "true", "{}", "\0", "\ufeff");
    private static final List<String> NUMBERS = List.of("0", "-0", "80", "1.10", "12345e7", "1e400", "4294967296", "99999999999999999999");

    record Shop(int port, String a, List<Shop> secrets, Map<String, Duration> b, Optional<Double> c) {}

    private interface Property {
        void check(Random random) throws Exception;
    }

    @Test
    void eventsDoNotDependOnHowTheStreamIsCut() {
        forAll(random -> {
            var events = new ArrayList<EventParser.Event>();
            var stream = new StringBuilder();
            for (int count = random.nextInt(5); count > 0; count--) {
                var event = new EventParser.Event(text(random).replace("\n", ""), text(random).replace("\n", ""), text(random));
                events.add(event);
                String block = ": comment\nevent: " + event.name() + "\nid: " + event.id() + "\ndata: "
                        + event.data().replace("\n", "\ndata: ");
                stream.append((block + "\n\n").replace("\n", random.nextBoolean() ? "\n" : "\r\n"));
            }
            byte[] bytes = stream.toString().getBytes(UTF_8);
            var parser = new EventParser();
            var parsed = new ArrayList<EventParser.Event>();
            for (int start = 0; start < bytes.length; ) {
                int end = Math.min(bytes.length, start + random.nextInt(20));
                parsed.addAll(parser.feed(Arrays.copyOfRange(bytes, start, end)));
                start = end;
            }
            assertEquals(events, parsed);
        });
    }

    @Test
    void jsonSurvivesWritingAndReading() {
        forAll(random -> {
            Object value = value(random, 3);
            assertEquals(value, Json.parse(Json.write(value)));
            Entry entry = Entry.of("shop/a", random.nextBoolean() ? value : text(random).getBytes(UTF_8)).withVersion("u", 1);
            assertEquals(entry, Entry.fromJson(Json.Members.parse(Json.write(entry.toJson()))));
        });
    }

    @Test
    void aDamagedEventIsDecodedOrRefusedWithoutBeingQuoted() {
        String data = """
                {"key": "a", "uuid": "hunter2", "timestamp": 1, "order": "1", "content_type": "application/json", "data_base64": "WzFd",
                 "now": 1, "seconds": 9, "whole": true, "lacks": [1, 2], "calls": ["hunter2"]}""";
        forAll(random -> {
            String name = pick(random, List.of("put", "expire", "reset", "caught-up", "settled", "stale", "cut-off"));
            try {
                new Decoder(Time::now, 0).decode(new EventParser.Event(name, "", damage(random, data)));
            } catch (Json.Malformed e) {
                assertFalse(e.getMessage().contains("hunter2"));
            }
        });
    }

    @Test
    void anyDocumentIsConvertedOrRefusedByTheRulesOfItsType() {
        forAll(random -> {
            var entries = new HashMap<String, Entry>();
            for (int count = random.nextInt(4); count > 0; count--) {
                String name = pick(random, List.of("", "port", "PORT", "a", "a/b", "secrets", "b", "b/a", "c"));
                Object value = random.nextInt(8) == 0 ? "hunter2" : value(random, 2);
                entries.put(name, Entry.of(Keys.keyBelow("shop", name), random.nextBoolean() ? value : Json.write(value)));
            }
            try {
                new Converter<>("shop", Target.of(Shop.class), null).convert(entries, shop -> {});
            } catch (InvalidConfigException e) {
                assertTrue(e.getMessage().contains(": expected ") && !e.getMessage().contains("hunter2"), e.getMessage());
            }
        });
    }

    @Test
    void damagedSettingsAreReadOrRefusedWithoutTheirSecrets() throws IOException {
        String pem = PemTest.file("p256-sec1");
        forAll(random -> {
            String proxy = "http://ann:" + damage(random, "hunter2:hunter2") + "@proxy:3128";
            String exceptions = damage(random, "10.0.0.0/8,[fd00::1]:80,.test");
            var proxies = new Proxies(name -> Map.of("HTTP_PROXY", proxy, "NO_PROXY", exceptions).getOrDefault(name, ""));
            String shown = String.join(" ", outcome(() -> proxies.choose(URI.create("http://11.0.0.1"))),
                    outcome(() -> Addresses.parseFile(damage(random, "https://db1:8080/kvs,\ndb2") + "," + proxy)),
                    outcome(() -> Addresses.parseFile(damage(random, "https://db1:8080/kvs,\ndb2"))),
                    outcome(() -> Pem.parseAuthorities(damage(random, pem)).size()));
            assertFalse(shown.contains("hunter2"), shown);
        });
    }

    private interface Parse {
        Object run() throws Failure;
    }

    private static String outcome(Parse parse) {
        try {
            return parse.run().toString();
        } catch (KvsException | Failure e) {
            return e.getMessage();
        }
    }

    private static void forAll(Property property) {
        String runs = System.getenv("KVS_FUZZ_RUNS");
        long first = runs == null ? 0 : new Random().nextLong(Long.MAX_VALUE / 2);
        for (long seed = first; seed < first + (runs == null ? 300 : Long.parseLong(runs)); seed++) {
            try {
                // The first numbers of neighbouring seeds would be alike.
                property.check(new Random(seed * 0x9E3779B97F4A7C15L));
            } catch (Exception | AssertionError e) {
                throw new AssertionError("the property fails with the seed " + seed, e);
            }
        }
    }

    private static Object value(Random random, int depth) {
        return switch (random.nextInt(depth == 0 ? 4 : 6)) {
            case 0 -> null;
            case 1 -> random.nextBoolean();
            case 2 -> text(random);
            case 3 -> Numeral.parse(pick(random, NUMBERS));
            case 4 -> Stream.generate(() -> value(random, depth - 1)).limit(random.nextInt(3)).toList();
            default -> {
                var members = new HashMap<String, Object>();
                for (int count = random.nextInt(3); count > 0; count--) {
                    members.put(pick(random, TEXTS), value(random, depth - 1));
                }
                yield members;
            }
        };
    }

    private static String damage(Random random, String text) {
        int start = random.nextInt(text.length());
        int end = Math.min(text.length(), start + random.nextInt(4));
        return text.substring(0, start) + pick(random, random.nextBoolean() ? TEXTS : NUMBERS) + text.substring(end);
    }

    private static String text(Random random) {
        return pick(random, TEXTS) + pick(random, TEXTS);
    }

    private static String pick(Random random, List<String> choices) {
        return choices.get(random.nextInt(choices.size()));
    }
}
