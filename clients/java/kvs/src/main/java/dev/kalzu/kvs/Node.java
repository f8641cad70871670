package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.regex.Pattern;

/** An immutable part of the document that the values of keys form together. */
final class Node {
    private static final Pattern BOOLEAN = Pattern.compile("true|false", Pattern.CASE_INSENSITIVE);

    // The key that supplied the node, or empty for a default.
    private final String key;
    // A plain JSON value, or stored bytes. It does not count if there are members.
    private final Object content;
    private final Map<String, Node> members;
    private final boolean isWholeValue;
    // The nodes that this one was merged from, or null. Text in them counts again where the type wants an object.
    private final Node lower;
    private final Node upper;

    private Node(String key, Object content, Map<String, Node> members, boolean isWholeValue, Node lower, Node upper) {
        this.key = key;
        this.content = content;
        this.members = members;
        this.isWholeValue = isWholeValue;
        this.lower = lower;
        this.upper = upper;
    }

    /** Returns the node for the whole value of a key. */
    static Node of(String key, Object content) {
        return new Node(key, content, null, !key.isEmpty(), null, null);
    }

    /** Nests values by their names, such as {@code db/host}. The empty name is that of the key itself. */
    static Node build(String key, Map<String, Node> values) {
        Node own = values.get(Keys.OWN_NAME);
        if (own != null && values.size() == 1) {
            return own;
        }
        var groups = new TreeMap<String, Map<String, Node>>();
        values.forEach((name, value) -> {
            String[] parts = name.split("/", 2);
            if (!name.isEmpty()) {
                groups.computeIfAbsent(parts[0], first -> new HashMap<>()).put(parts.length == 1 ? Keys.OWN_NAME : parts[1], value);
            }
        });
        var members = new LinkedHashMap<String, Node>();
        groups.forEach((name, group) -> {
            boolean isDefault = group.values().iterator().next().key.isEmpty();
            members.put(name, build(isDefault ? "" : Keys.keyBelow(key, name), group));
        });
        return merge(own, new Node(key, null, members, false, null, null));
    }

    /** Merges objects deeply, and otherwise lets the upper node win. The lower one may be null. */
    static Node merge(Node lower, Node upper) {
        if (lower == null) {
            return upper;
        }
        Map<String, Node> members = upper.members;
        if (lower.isObject() && upper.isObject()) {
            members = new LinkedHashMap<>(lower.members());
            for (var member : upper.members().entrySet()) {
                members.merge(member.getKey(), member.getValue(), Node::merge);
            }
        }
        return new Node(upper.key, upper.content, members, upper.isWholeValue, lower, upper);
    }

    /** Returns the node as it is if text that spells an object counts as one. This does not apply to its members. */
    Node expanded() {
        return upper != null ? merge(lower.expanded(), upper.expanded()) : parsed().filter(Node::isObject).orElse(this);
    }

    /** Returns the value as {@link Entry#value()} describes it. */
    Object plain() {
        if (members != null) {
            var plain = new LinkedHashMap<String, Object>();
            members.forEach((name, member) -> plain.put(name, member.plain()));
            return Collections.unmodifiableMap(plain);
        }
        return content instanceof byte[] bytes ? text().map(Object.class::cast).orElseGet(bytes::clone) : content;
    }

    String key() {
        return key;
    }

    boolean isObject() {
        return members != null || content instanceof Map;
    }

    boolean isArray() {
        return content instanceof List;
    }

    boolean isNull() {
        return members == null && content == null;
    }

    boolean isNullOverDefault() {
        return isNull() && !key.isEmpty() && lower != null && lower.key.isEmpty();
    }

    /** Returns whether the node is a number or boolean that an import or a Consul client may have made from text. */
    boolean mayBeText() {
        return isWholeValue && (content instanceof Number || content instanceof Boolean);
    }

    Optional<byte[]> bytes() {
        return content instanceof byte[] bytes ? Optional.of(bytes.clone()) : Optional.empty();
    }

    /** Returns stored bytes if they are valid UTF-8 without a NUL. */
    Optional<String> text() {
        try {
            String text = content instanceof byte[] bytes ? UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes)).toString() : null;
            return Optional.ofNullable(text).filter(decoded -> decoded.indexOf(0) < 0);
        } catch (CharacterCodingException e) {
            return Optional.empty();
        }
    }

    /** Returns the JSON value that stored text spells. */
    Optional<Node> parsed() {
        return text().flatMap(stored -> {
            String text = (stored.startsWith("\ufeff") ? stored.substring(1) : stored).strip();
            try {
                return Optional.of(part(BOOLEAN.matcher(text).matches() ? Boolean.valueOf(text) : Json.parse(text.getBytes(UTF_8))));
            } catch (Json.Malformed e) {
                return Optional.empty();
            }
        });
    }

    Map<String, Node> members() {
        if (members != null) {
            return members;
        }
        var parts = new LinkedHashMap<String, Node>();
        ((Map<?, ?>) content).forEach((name, value) -> parts.put((String) name, part(value)));
        return parts;
    }

    List<Node> items() {
        return ((List<?>) content).stream().map(this::part).toList();
    }

    private Node part(Object value) {
        return new Node(key, value, null, false, null, null);
    }
}
