package dev.kalzu.kvs.spring;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** How the members of a document are named as properties. */
final class Names {
    // The key that a deployed application.yaml becomes.
    private static final String APPLICATION = "application";

    private Names() {}

    /** Names the values as Boot does those of a YAML file. Those below "application" also get names without it, unless other keys have these. */
    static Map<String, Object> flatten(Map<String, Object> document) {
        Map<String, Object> properties = asStored(document);
        if (document.get(APPLICATION) instanceof Map<?, ?> file) {
            Set<String> taken = properties.keySet().stream().map(Names::unit).collect(Collectors.toSet());
            asStored(file).entrySet().stream().filter(property -> !taken.contains(unit(property.getKey())))
                    .forEach(property -> properties.put(property.getKey(), property.getValue()));
        }
        return properties;
    }

    /** Returns the member of a document that supplies a property. */
    static Optional<String> find(Map<String, Object> document, String property) {
        Set<String> names = asStored(document).keySet();
        return Stream.of(property, APPLICATION + "." + property)
                .flatMap(wanted -> names.contains(wanted) ? Stream.of(wanted) : names.stream().filter(name -> relaxed(name).equals(relaxed(wanted))))
                .findFirst();
    }

    /** Returns what one source overrides in another: a property in any spelling, or a whole list. */
    static String unit(String name) {
        return relaxed(name.replaceFirst("(?s)\\[\\d+].*", ""));
    }

    /** Below the segment "secrets", the keys of a map can be secrets too. */
    static String path(String name) {
        return name.replace("]", "").replaceAll("[.\\[]", "/").replaceFirst("(?s)(^|/)secrets/.*", "$1secrets/*");
    }

    private static String relaxed(String name) {
        return name.toLowerCase(Locale.ROOT).replace('[', '.').replaceAll("[-_\\]]", "");
    }

    private static Map<String, Object> asStored(Map<?, ?> document) {
        var properties = new LinkedHashMap<String, Object>();
        collect("", document, properties);
        return properties;
    }

    private static void collect(String name, Object value, Map<String, Object> properties) {
        if (value instanceof Map<?, ?> members) {
            members.forEach((key, member) -> collect(name + (name.isEmpty() || key.toString().startsWith("[") ? "" : ".") + key, member, properties));
        } else if (value instanceof List<?> items && !items.isEmpty()) {
            for (int index = 0; index < items.size(); index++) {
                collect(name + "[" + index + "]", items.get(index), properties);
            }
        } else {
            properties.put(name, value == null || value instanceof List ? "" : value instanceof byte[] ? value : value.toString());
        }
    }
}
