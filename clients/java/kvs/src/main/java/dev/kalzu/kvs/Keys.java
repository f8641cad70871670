package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLEncoder;
import java.util.Optional;

/** The syntax of keys, and their names below a prefix. */
final class Keys {
    /** The name of the key that is the prefix itself. */
    static final String OWN_NAME = "";

    private Keys() {}

    /** Returns a prefix without its optional slashes. The empty prefix is the root. */
    static String prefix(String text) {
        return text.isEmpty() || "/".equals(text) ? "" : key(text.endsWith("/") ? text.substring(0, text.length() - 1) : text);
    }

    /** Refuses the keys that would lead to another key or route. The node checks the other rules. */
    static String key(String text) {
        String key = text.startsWith("/") ? text.substring(1) : text;
        for (String segment : key.split("/", -1)) {
            if (segment.isEmpty() || ".".equals(segment) || "..".equals(segment) || segment.startsWith("_")) {
                throw new IllegalArgumentException("a segment of \"" + text + "\" is empty, \".\" or \"..\", or begins with \"_\"");
            }
        }
        return key;
    }

    static String changesPath(String prefix) {
        String encoded = URLEncoder.encode(prefix, UTF_8).replace("+", "%20").replace("%2F", "/");
        return "/kv/" + keyBelow(encoded, "_changes");
    }

    /** Returns nothing for a key that is neither the prefix nor below it. */
    static Optional<String> nameBelow(String prefix, String key) {
        if (key.equals(prefix)) {
            return Optional.of(OWN_NAME);
        }
        String start = prefix.isEmpty() ? "" : prefix + "/";
        return key.startsWith(start) ? Optional.of(key.substring(start.length())) : Optional.empty();
    }

    static String keyBelow(String prefix, String name) {
        return prefix.isEmpty() || name.isEmpty() ? prefix + name : prefix + "/" + name;
    }
}
