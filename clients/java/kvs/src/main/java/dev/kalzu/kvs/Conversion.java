package dev.kalzu.kvs;

import com.fasterxml.jackson.core.JacksonException;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.exc.InvalidDefinitionException;
import com.fasterxml.jackson.databind.exc.MismatchedInputException;
import com.fasterxml.jackson.databind.introspect.BeanPropertyDefinition;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * One conversion of a document to a type. It walks through both, to parse text where the type wants that and to learn the place of each
 * node. Jackson then makes the value from the resulting tree.
 */
final class Conversion {
    private static final JsonNodeFactory TREES = JsonNodeFactory.instance;
    private static final Pattern SEPARATORS = Pattern.compile("[-_]");
    private static final Pattern INTEGER = Pattern.compile("-?\\d+");

    private final Node root;
    private final Place rootPlace;
    // The slots by their paths in the tree, which are those of Jackson's exceptions.
    private final Map<List<String>, Slot> slots = new HashMap<>();
    private final Set<String> declaredNames = new HashSet<>();
    private JsonNode tree = TREES.missingNode();

    /** A node, and the type that it has to fit. */
    private record Slot(Node node, JavaType type, Place place, List<String> path) {
        Slot below(String step, Node part, JavaType partType, Place partPlace) {
            return new Slot(part, partType, partPlace, Stream.concat(path.stream(), Stream.of(step)).toList());
        }

        Slot with(Node other, JavaType otherType) {
            return new Slot(other, otherType, place, path);
        }

        InvalidConfigException invalid(String reason) {
            return place.invalid(node.key(), reason);
        }

        InvalidConfigException mismatch() {
            return invalid("expected " + Types.describe(type));
        }
    }

    Conversion(Node root, String key) {
        this.root = root;
        this.rootPlace = Place.root(key);
    }

    /** Returns null for a document that is null, and throws {@link InvalidConfigException} for one that does not fit. */
    <T> T to(Target<T> target) {
        tree = shape(new Slot(root, target.type(), rootPlace, List.of()));
        try (JsonParser parser = Types.MAPPER.treeAsTokens(tree)) {
            Object value = Types.MAPPER.readValue(parser, target.type());
            return value == null ? null : target.finish().apply(value);
        } catch (JsonMappingException e) {
            throw explain(e);
        } catch (IOException e) {
            throw slots.get(List.<String>of()).mismatch();
        }
    }

    /** Returns a text that is the same for documents that the type cannot tell apart. */
    String fingerprint() {
        try {
            // Unlike toString(), this allows as many levels as a node does.
            return Types.MAPPER.writeValueAsString(tree);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** Turns whatever the application has thrown into an exception that quotes no value. */
    InvalidConfigException refusal(Throwable thrown) {
        Place place = rootPlace.members(thrown instanceof InvalidConfigException invalid ? invalid.name() : "");
        return place.invalid(root.key(), redact(thrown));
    }

    private String redact(Throwable thrown) {
        // Text that was parsed may lie beneath other keys, and so be missing from the plain document.
        var values = new ArrayList<>();
        values.add(root.plain());
        values.add(root.expanded().plain());
        slots.values().stream().filter(slot -> !slot.node.isObject()).forEach(slot -> values.add(slot.node.plain()));
        return Redaction.describe(thrown, values, rootPlace.isSecret(), declaredNames);
    }

    private JsonNode shape(Slot slot) {
        JavaType type = slot.type;
        if (type.hasRawClass(Optional.class)) {
            return shape(slot.with(slot.node, type.containedTypeOrUnknown(0)));
        }
        boolean wantsObject = type.isMapLikeType() || Types.isBean(type);
        Node node = wantsObject ? slot.node.expanded() : slot.node;
        Slot expanded = slot.with(node, type);
        slots.put(slot.path, expanded);
        if (node.isNull() && !type.isPrimitive()) {
            return TREES.nullNode();
        }
        if (type.isJavaLangObject()) {
            return TREES.pojoNode(node.plain());
        }
        if (node.isObject() && wantsObject) {
            return type.isMapLikeType() ? shapeMap(expanded) : shapeBean(expanded);
        }
        if (node.isArray() && (type.isCollectionLikeType() || type.isArrayType())) {
            return shapeItems(expanded);
        }
        return node.bytes().map(bytes -> shapeStored(expanded, bytes)).orElseGet(() -> shapeScalar(expanded));
    }

    private JsonNode shapeBean(Slot slot) {
        var properties = new HashMap<String, BeanPropertyDefinition>();
        List<BeanPropertyDefinition> declared = Types.properties(slot.type);
        declared.forEach(property -> properties.put(relaxed(property.getName()), property));
        declared.forEach(property -> properties.put(property.getName(), property));
        // Several names can mean one property. Defaults come first and deeper keys last, so that those win.
        var members = new ArrayList<>(slot.node.members().entrySet());
        members.sort(Comparator.comparingLong(member -> depth(member.getValue().key())));
        var matches = new LinkedHashMap<String, Slot>();
        ObjectNode object = TREES.objectNode();
        for (var member : members) {
            String name = member.getKey();
            BeanPropertyDefinition property = properties.getOrDefault(name, properties.get(relaxed(name)));
            if (property == null) {
                // An annotation, such as one for aliases or subtypes, may still give it a meaning.
                object.set(name, toTree(member.getValue().plain()));
                continue;
            }
            declaredNames.add(name);
            Slot earlier = matches.get(property.getName());
            Node node = Node.merge(earlier == null ? null : earlier.node, member.getValue());
            matches.put(property.getName(), slot.below(property.getName(), node, property.getPrimaryType(), slot.place.property(name)));
        }
        matches.forEach((name, member) -> addMember(object, name, member));
        return object;
    }

    private JsonNode shapeMap(Slot slot) {
        ObjectNode object = TREES.objectNode();
        slot.node.members().forEach(
                (name, member) -> addMember(object, name, slot.below(name, member, slot.type.getContentType(), slot.place.member(name))));
        return object;
    }

    private void addMember(ObjectNode object, String name, Slot member) {
        if (!member.node.isNullOverDefault() || Types.isOptional(member.type)) {
            object.set(name, shape(member));
        }
    }

    private JsonNode shapeItems(Slot slot) {
        ArrayNode array = TREES.arrayNode();
        for (Node item : slot.node.items()) {
            int index = array.size();
            array.add(shape(slot.below(String.valueOf(index), item, slot.type.getContentType(), slot.place.item(index))));
        }
        return array;
    }

    private JsonNode shapeStored(Slot slot, byte[] bytes) {
        JavaType type = slot.type;
        if (type.hasRawClass(byte[].class)) {
            return TREES.binaryNode(bytes);
        }
        if (type.isContainerType() || Types.isNumber(type) || Types.isBoolean(type)) {
            return shape(slot.with(slot.node.parsed().orElseThrow(slot::mismatch), type));
        }
        String text = slot.node.text().orElseThrow(slot::mismatch);
        return TREES.textNode(type.hasRawClass(String.class) ? text : text.strip());
    }

    /** Refuses what Jackson would coerce, such as a string for a number. */
    private static JsonNode shapeScalar(Slot slot) {
        JavaType type = slot.type;
        Object value = slot.node.plain();
        if (type.hasRawClass(String.class) && slot.node.mayBeText()) {
            return TREES.textNode(value.toString());
        }
        boolean fits = Types.isNumber(type) ? value instanceof Number number && isInRange(number, type)
                : Types.isBoolean(type) ? value instanceof Boolean
                : Types.isBean(type) || value instanceof String;
        if (!fits) {
            throw slot.mismatch();
        }
        return toTree(value);
    }

    private static boolean isInRange(Number number, JavaType type) {
        return switch (type.getRawClass().getSimpleName()) {
            case "double", "Double" -> Double.isFinite(number.doubleValue());
            case "float", "Float" -> Float.isFinite(number.floatValue());
            // Jackson refuses these too, but does not name the member of a map.
            case "byte", "Byte" -> number.doubleValue() == number.byteValue();
            case "short", "Short" -> number.doubleValue() == number.shortValue();
            case "int", "Integer" -> number.doubleValue() == number.intValue();
            case "long", "Long" -> Numeral.exact(number.toString())
                    .filter(exact -> exact.compareTo(BigDecimal.valueOf(number.longValue())) == 0)
                    .isPresent();
            default -> Numeral.exact(number.toString()).isPresent();
        };
    }

    private static JsonNode toTree(Object plain) {
        if (plain instanceof Map<?, ?> members) {
            ObjectNode object = TREES.objectNode();
            members.forEach((name, member) -> object.set((String) name, toTree(member)));
            return object;
        }
        if (plain instanceof List<?> items) {
            ArrayNode array = TREES.arrayNode();
            items.forEach(item -> array.add(toTree(item)));
            return array;
        }
        if (plain instanceof Numeral || plain instanceof BigDecimal) {
            boolean isInteger = INTEGER.matcher(plain.toString()).matches();
            return Numeral.exact(plain.toString())
                    .<JsonNode>map(exact -> isInteger ? TREES.numberNode(exact.toBigInteger()) : TREES.numberNode(exact))
                    .orElseGet(() -> TREES.numberNode(((Number) plain).doubleValue()));
        }
        return Types.MAPPER.valueToTree(plain);
    }

    /** Jackson's own message quotes values. */
    private InvalidConfigException explain(JsonMappingException failure) {
        var path = new ArrayList<String>();
        Slot slot = slots.get(path);
        for (JsonMappingException.Reference step : failure.getPath()) {
            path.add(step.getFieldName() == null ? String.valueOf(step.getIndex()) : step.getFieldName());
            slot = slots.getOrDefault(path, slot);
        }
        Throwable cause = failure.getCause();
        if (failure instanceof InvalidDefinitionException) {
            return slot.invalid("the type cannot be created; use a record, or a class with a constructor without parameters");
        }
        boolean isFromApplication = cause != null && !(cause instanceof JacksonException) && !(failure instanceof MismatchedInputException);
        if (cause instanceof InvalidConfigException named) {
            return slot.place.members(named.name()).invalid(slot.node.key(), redact(cause));
        }
        return isFromApplication ? slot.invalid(redact(cause)) : slot.mismatch();
    }

    private static long depth(String key) {
        return key.isEmpty() ? -1 : key.chars().filter(character -> character == '/').count();
    }

    private static String relaxed(String name) {
        return SEPARATORS.matcher(name).replaceAll("").toLowerCase(Locale.ROOT);
    }
}
