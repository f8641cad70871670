package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Whatever a node accepts must pass, since a subscriber cannot skip an event. */
class JsonTest {
    record Shop(int port) {}

    static Stream<String> unusualValues() {
        // All these names have the same hash in Jackson's table of names.
        String colliding = IntStream.range(1024, 2048)
                .mapToObj(number -> "\"" + Integer.toBinaryString(number).replace("0", "Ab").replace("1", "BA") + "\":1")
                .collect(Collectors.joining(",", "{", "}"));
        return Stream.of("{\"\\ud800\":\"\\ud800\",\"\\udc00x\":1}", "[".repeat(1024) + "]".repeat(1024),
                "{\"a\":".repeat(1024) + 1 + "}".repeat(1024), colliding, "{\"" + "n".repeat(60_000) + "\":" + "9".repeat(2000) + "}");
    }

    @ParameterizedTest(name = "{index}")
    @MethodSource("unusualValues")
    void anUnusualValueIsReadSavedAndConverted(String json) throws Json.Malformed {
        Entry entry = Entry.fromJson(Json.Members.parse(("{\"key\":\"shop/a\",\"data\":" + json + "}").getBytes(UTF_8)));
        Object saved = Json.Members.parse(Json.write(Map.of("items", List.of(entry.toJson())))).list("items").get(0);
        assertEquals(entry, Entry.fromJson(Json.Members.of(saved)));
        var entries = Map.of("a", entry);
        assertEquals(Map.of("a", entry.value()), new Converter<>("shop", Target.document(), null).convert(entries, any -> {}).value());
        assertEquals(new Shop(0), new Converter<>("shop", Target.of(Shop.class), null).convert(entries, any -> {}).value());
    }

    @Test
    void escapesKeepTheirMeaning() throws Json.Malformed {
        String json = "{\"\\uD800\": [\"\\ud83d\\ude00\", \"\\\\ud800\", \"\\\\\\udc00\"]}";
        assertEquals(Map.of(Character.toString(0xd800), List.of("😀", "\\ud800", "\\" + (char) 0xdc00)), Json.parse(json.getBytes(UTF_8)));
    }

    @Test
    void textThatNoNodeAcceptsAsJsonIsMalformed() {
        assertFalse(Json.isValid("[".repeat(100_000).getBytes(UTF_8)));
        assertFalse(Json.isValid("\"é\"".getBytes(ISO_8859_1)));
    }
}
