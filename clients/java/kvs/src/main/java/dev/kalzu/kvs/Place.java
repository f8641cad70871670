package dev.kalzu.kvs;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;

/**
 * The way from the root of a document to a node, by the names that a message may show.
 *
 * @param segments the key of the document, and then the names of members and the indexes of items
 * @param field the part below the key, such as {@code db.hosts[0]}
 */
record Place(List<String> segments, String field) {
    /** Below this segment, even the key of a map may be a secret, such as a token that is mapped to its user. */
    static final String SECRETS = "secrets";
    static final String HIDDEN_NAME = "*";

    static Place root(String key) {
        return new Place(key.isEmpty() ? List.of() : List.of(key.split("/")), "");
    }

    /** Returns a key in which an asterisk stands for all that is below a segment {@code secrets}. */
    static String withoutSecretNames(String key) {
        return key.replaceFirst("(?s)(^|/)secrets/.*", "$1secrets/*");
    }

    boolean isSecret() {
        return segments.contains(SECRETS);
    }

    String path() {
        return String.join("/", segments);
    }

    /** Continues with a name that the application has declared. */
    Place property(String name) {
        return below(name, field.isEmpty() ? name : field + "." + name);
    }

    /** Continues with the key of a map. */
    Place member(String name) {
        return property(isSecret() ? HIDDEN_NAME : name);
    }

    /** Continues with a name such as {@code db/host}, of which no segment is known to be declared. */
    Place members(String name) {
        Place place = this;
        for (String segment : name.split("/", -1)) {
            place = segment.isEmpty() ? place : place.member(segment);
        }
        return place;
    }

    Place item(int index) {
        return below(String.valueOf(index), field + "[" + index + "]");
    }

    /** Returns the exception for a node at this place that the given key has supplied. That is empty for a default. */
    InvalidConfigException invalid(String key, String reason) {
        var where = new ArrayList<String>();
        if (!key.isEmpty()) {
            int depth = Math.min(key.split("/").length, segments.size());
            where.add("key \"" + (isSecret() ? String.join("/", segments.subList(0, depth)) : key) + "\"");
        }
        if (!field.isEmpty()) {
            where.add("field \"" + field + "\"");
        }
        return InvalidConfigException.at(path(), where.isEmpty() ? reason : String.join(", ", where) + ": " + reason);
    }

    private Place below(String segment, String longerField) {
        return new Place(Stream.concat(segments.stream(), Stream.of(segment)).toList(), longerField);
    }
}
