package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.util.ArrayList;
import java.util.List;

/** Splits a stream of server-sent events, whose lines end with LF or CRLF, into events. */
final class EventParser {
    /** A block of the stream. All fields of a heartbeat are empty. */
    record Event(String name, String id, String data) {}

    private final ByteArrayOutputStream line = new ByteArrayOutputStream();
    private final List<String> data = new ArrayList<>();
    private String name = "";
    private String id = "";

    /** Returns the events that the chunk completes. */
    List<Event> feed(byte[] chunk) {
        var events = new ArrayList<Event>();
        int start = 0;
        for (int end = 0; end < chunk.length; end++) {
            if (chunk[end] == '\n') {
                line.write(chunk, start, end - start);
                start = end + 1;
                String text = line.toString(UTF_8);
                line.reset();
                take(text.endsWith("\r") ? text.substring(0, text.length() - 1) : text, events);
            }
        }
        line.write(chunk, start, chunk.length - start);
        return events;
    }

    private void take(String text, List<Event> events) {
        if (text.isEmpty()) {
            events.add(new Event(name, id, String.join("\n", data)));
            name = "";
            id = "";
            data.clear();
            return;
        }
        String[] parts = text.split(":", 2);
        String value = parts.length == 1 ? "" : parts[1].substring(parts[1].startsWith(" ") ? 1 : 0);
        switch (parts[0]) {
            case "event" -> name = value;
            case "id" -> id = value;
            case "data" -> data.add(value);
            default -> { }
        }
    }
}
