package dev.kalzu.kvs.driver;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNullElse;

import com.fasterxml.jackson.databind.ObjectMapper;
import dev.kalzu.kvs.Bound;
import dev.kalzu.kvs.Builders;
import dev.kalzu.kvs.Entry;
import dev.kalzu.kvs.FakeStore;
import dev.kalzu.kvs.Kvs;
import dev.kalzu.kvs.KvsException;
import dev.kalzu.kvs.LiveCopy;
import dev.kalzu.kvs.Source;
import dev.kalzu.kvs.Subscriber;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** The driver of the conformance suite, whose README describes the commands. */
public final class Driver {
    private final List<Subscriber> subscribers = new ArrayList<>();
    private Callbacks callbacks = new Callbacks();
    private Kvs.Builder settings = Kvs.builder();
    private Source source;
    private FakeStore fake;
    private LiveCopy live;
    private Bound<?> bound;
    private Subscriber last;
    private Consumer<Boolean> refuseLast;

    private record Command(
            String op,
            String key,
            long timeout,
            String servers,
            String cache,
            Map<String, Object> defaults,
            Map<String, Object> values,
            Map<String, String> variables,
            boolean untyped,
            boolean outdated,
            boolean on) {}

    private Driver() {}

    public static void main(String[] arguments) throws IOException, InterruptedException {
        System.setProperty("java.util.logging.SimpleFormatter.format", "%4$s %5$s%6$s%n");
        var driver = new Driver();
        var json = new ObjectMapper();
        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            System.out.write(json.writeValueAsBytes(driver.outcome(json.readValue(line, Command.class))));
            System.out.println();
        }
    }

    private Map<String, Object> outcome(Command command) throws InterruptedException {
        var outcome = new HashMap<String, Object>();
        try {
            outcome.put("ok", run(command));
        } catch (KvsException e) {
            outcome.put("error", describe(e));
        } catch (IllegalArgumentException e) {
            outcome.put("error", "IllegalArgument [] " + e.getMessage());
        }
        return outcome;
    }

    private Object run(Command command) throws InterruptedException {
        return switch (command.op()) {
            case "changed" -> callbacks.nextNames();
            case "calls" -> callbacks.all();
            case "copy" -> showCopy();
            case "bound" -> showBound();
            default -> {
                act(command);
                yield null;
            }
        };
    }

    private void act(Command command) {
        switch (command.op()) {
            case "reset" -> reset(command.variables());
            case "connect" -> source = settings.servers(requireNonNullElse(command.servers(), ""))
                    .timeout(Duration.ofSeconds(command.timeout()))
                    .build();
            case "load" -> source.live(command.key()).start().close();
            case "live" -> startCopy(command);
            case "bind" -> {
                if (command.untyped()) {
                    bind(command, Object.class);
                } else {
                    bind(command, Settings.class);
                }
            }
            case "hold" -> callbacks.hold(true);
            case "release" -> callbacks.hold(false);
            case "throw" -> callbacks.fail(command.on());
            case "refuse" -> refuseLast.accept(command.outdated());
            case "close" -> last.close();
            case "fake" -> {
                fake = new FakeStore(command.values());
                source = fake;
            }
            case "update" -> {
                if (command.values() == null) {
                    fake.delete(command.key());
                } else {
                    fake.update(command.values());
                }
            }
            default -> throw new UnsupportedOperationException("unknown command " + command.op());
        }
    }

    private void reset(Map<String, String> variables) {
        callbacks.hold(false);
        subscribers.forEach(Subscriber::close);
        subscribers.clear();
        callbacks = new Callbacks();
        settings = Builders.withEnvironment(variables);
    }

    private void startCopy(Command command) {
        LiveCopy.Builder builder = source.live(command.key())
                .onChange(change -> callbacks.call(Map.of("names", change.names(), "values", valuesOf(change.snapshot()))));
        if (command.cache() != null) {
            builder.cacheFile(Path.of(command.cache()));
        }
        if (command.defaults() != null) {
            builder.defaults(command.defaults());
        }
        live = builder.start();
        remember(live, live::snapshot, live::refuse);
    }

    private <T> void bind(Command command, Class<T> type) {
        Bound.Builder<T> builder = source.bind(command.key(), type).onChange(value -> callbacks.call(Map.of("value", value)));
        if (command.cache() != null) {
            builder.cacheFile(Path.of(command.cache()));
        }
        if (command.defaults() != null) {
            builder.defaults(command.defaults());
        }
        Bound<T> started = builder.start();
        bound = started;
        remember(started, started, started::refuse);
    }

    private <T> void remember(Subscriber subscriber, Supplier<T> present, Consumer<T> refuse) {
        T first = present.get();
        last = subscriber;
        subscribers.add(subscriber);
        refuseLast = isOutdated -> refuse.accept(isOutdated ? first : present.get());
    }

    private Map<String, Object> showCopy() {
        String error = live.error().map(KvsException::getMessage).orElse("");
        return Map.of("values", valuesOf(live.snapshot()), "age", age(live), "failing", !error.isEmpty(), "error", error);
    }

    @SuppressWarnings("ReferenceEquality") // The suite asks whether two reads give the same object.
    private Map<String, Object> showBound() {
        // The error comes first, since a test that sees it expects the value that goes with it.
        String error = bound.error().map(Driver::describe).orElse("");
        Object value = bound.get();
        return Map.of("value", value, "age", age(bound), "error", error, "shared", value == bound.get());
    }

    private static Map<String, Object> valuesOf(Map<String, Entry> snapshot) {
        var values = new HashMap<String, Object>();
        snapshot.forEach((name, entry) -> values.put(
                name,
                entry.contentType().<Object>map(type -> Map.of("type", type, "base64", entry.bytes())).orElseGet(entry::value)));
        return values;
    }

    private static double age(Subscriber subscriber) {
        return subscriber.age().map(age -> Math.min(age.toMillis() / 1e3, 1e9)).orElse(1e9);
    }

    private static String describe(KvsException error) {
        String kind = error.getClass().getSimpleName().replace("Exception", "").replace("Kvs", "Other");
        return kind + " [" + error.code().orElse("") + "] " + error.getMessage();
    }
}
