package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Collection;
import java.util.HexFormat;
import java.util.TreeMap;

/** Identifies the versions of some entries, so that a node that has the same ones need not list them. */
final class Digest {
    private Digest() {}

    static String of(Collection<Entry> entries) {
        var lines = new TreeMap<String, String>();
        for (Entry entry : entries) {
            // Keys are sorted segment by segment.
            lines.put(entry.key().replace('/', '\1'), entry.uuid().orElse("") + " " + entry.timestamp() + " " + entry.key() + "\n");
        }
        try {
            MessageDigest hash = MessageDigest.getInstance("SHA-256");
            lines.values().forEach(line -> hash.update(line.getBytes(UTF_8)));
            return HexFormat.of().formatHex(hash.digest());
        } catch (NoSuchAlgorithmException e) {
            throw new IllegalStateException("every JVM has SHA-256", e);
        }
    }
}
