package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.function.Function;

/** The last valid value of something that may come from a file. */
final class Setting<T> {
    private final String name;
    // It throws a KvsException whose message continues the name of the file, such as "is empty".
    private final Function<String, T> parser;
    private T value;
    // The file to read again, or null.
    private Path file;
    // The last valid text of the file, or null. Texts are compared, since the time of a file can stay the same after a change.
    private String text;
    private boolean isFailing;
    private boolean isFromVariable;

    Setting(String name, Function<String, T> parser, T initial) {
        this.name = name;
        this.parser = parser;
        this.value = initial;
    }

    void fix(T constant) {
        value = constant;
    }

    void useVariable(String variable, String content) {
        value = parse(variable, trimmed(content));
        isFromVariable = true;
    }

    void useFile(String named) {
        // A pipe, such as that of `<(command)` in a shell, can be read only once.
        file = Files.isRegularFile(Path.of(named)) ? Path.of(named) : null;
        read(Path.of(named));
    }

    /** Uses a file of the Secret, which may also appear later. */
    void useOptionalFile(Path optional) {
        file = optional;
        load();
    }

    /** While the file is missing or invalid, as during its replacement, the last value stays. */
    T reload() {
        try {
            load();
            isFailing = false;
        } catch (KvsException e) {
            if (!isFailing) {
                Log.warn("using the last %s: %s", name, e.getMessage());
            }
            isFailing = true;
        }
        return value;
    }

    boolean isFromVariable() {
        return isFromVariable;
    }

    private void load() {
        // A file of the Secret that has never been there is not missing.
        if (file != null && (text != null || Files.exists(file))) {
            read(file);
        }
    }

    private void read(Path source) {
        String content;
        try {
            content = trimmed(new String(Files.readAllBytes(source), UTF_8));
        } catch (IOException e) {
            throw new KvsException("cannot read the " + name + " from " + source + ": " + Log.reason(e));
        }
        if (!content.equals(text)) {
            value = parse("the file " + source, content);
            text = content;
            isFromVariable = false;
        }
    }

    private T parse(String origin, String content) {
        try {
            return parser.apply(content);
        } catch (KvsException e) {
            throw new KvsException(origin + " " + e.getMessage());
        }
    }

    /** Omits the white space and the byte order marks that editors add. Joined files have a mark before each part. */
    private static String trimmed(String content) {
        return content.replace("\ufeff", "").strip();
    }
}
