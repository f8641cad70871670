package dev.kalzu.kvs;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

class DigestTest {
    private static final long TIME = 1_767_225_600_000L;

    @Test
    void matchesTheVectorsOfTheNode() {
        assertEquals("e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855", Digest.of(List.of()));
        assertEquals("3f2fb7bbe33e20030ec1f8ae7d79d17c291eaa3a97b1b1922b23d98c0079b523", Digest.of(List.of(entry("shop/a", 0xab, TIME))));
        var entries = new ArrayList<Entry>();
        for (String key : List.of("shop/é", "shop/a-b", "shop/a/b", "shop/a", "shop", "shop/B")) {
            entries.add(entry(key, entries.size() + 1, TIME + entries.size()));
        }
        assertEquals("1aafb0e7248069afec8f775d09c8ae8b42a728cee2d94d50e5a1149fb99de2f9", Digest.of(entries));
    }

    private static Entry entry(String key, int number, long timestamp) {
        return Entry.of(key, 1).withVersion("00000000-0000-4000-8000-%012x".formatted(number), timestamp);
    }
}
