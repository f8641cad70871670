package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.FileTime;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** Saves the content of a subscriber in the format that all libraries share. Without a path, it does nothing. */
final class CacheFile {
    // Saving at most so often keeps a busy prefix from occupying the disk.
    private static final Duration SAVE_INTERVAL = Time.paced(Duration.ofSeconds(1));
    // How often a subscriber checks whether another process has replaced its file.
    private static final Duration CHECK_INTERVAL = Time.paced(Duration.ofSeconds(2));
    // Another cursor could make a node or a proxy refuse the request.
    private static final Pattern CURSOR = Pattern.compile("[A-Za-z0-9_-]{1,4096}");

    /** Entries by their names. The cursor is empty if their position is unknown. */
    record Content(Map<String, Entry> entries, Instant currentAt, String cursor) {
        Map<String, Long> timestamps() {
            return entries.entrySet().stream().collect(Collectors.toMap(Map.Entry::getKey, named -> named.getValue().timestamp()));
        }
    }

    private final Path path;
    private final String prefix;
    private volatile View view;
    // The monitor of this object guards these two, so that a slow disk delays no change.
    private boolean isUnsaved;
    private boolean isClosed;

    // This guards the file and the remaining fields.
    private final Object disk = new Object();
    private String lastFailure = "";
    // The timestamps of the values that were last saved, and the time of the file that was last checked. Either may be null.
    private Map<String, Long> written;
    private FileTime modifiedAt;
    // Each repair of the same content doubles the time until the next check, so that copies that disagree do not keep taking turns.
    private volatile int repairs;

    CacheFile(Path path, String prefix) {
        this.path = path;
        this.prefix = prefix;
    }

    /** Returns the saved content without expired values. If the file exists but is unusable, it adds the reason to the obstacles. */
    Optional<Content> read(List<String> obstacles) {
        try {
            if (path != null && !Files.notExists(path)) {
                Content content = parse(Files.readAllBytes(path));
                content.entries.values().removeIf(entry -> entry.hasExpired(System.currentTimeMillis()));
                return Optional.of(content);
            }
        } catch (IOException e) {
            obstacles.add(unusable(Log.reason(e)));
        } catch (Json.Malformed e) {
            obstacles.add(unusable(e.getMessage()));
        }
        return Optional.empty();
    }

    /** Logs and returns why the start cannot use the file. */
    String unusable(String cause) {
        String message = "the cache file " + path + " is unusable: " + cause;
        Log.warn("starting without the cache: %s", message);
        return message;
    }

    void keepSaving(View source) {
        if (path != null) {
            view = source;
            Threads.start("cache", this::run);
        }
    }

    /** Notes that the content has changed. */
    synchronized void touch() {
        isUnsaved = true;
        notifyAll();
    }

    /** Saves a last time. */
    void close() {
        synchronized (disk) {
            save();
            synchronized (this) {
                isClosed = true;
                notifyAll();
            }
        }
    }

    void save() {
        synchronized (disk) {
            Optional<Content> content = view != null && takeUnsaved() ? view.content() : Optional.empty();
            try {
                if (content.isPresent()) {
                    write(content.get());
                    lastFailure = "";
                }
            } catch (IOException e) {
                touch();
                if (!Log.reason(e).equals(lastFailure)) {
                    lastFailure = Log.reason(e);
                    Log.warn("cannot write the cache file %s: %s", path, lastFailure);
                }
            }
        }
    }

    private void run() {
        while (await(CHECK_INTERVAL.multipliedBy(1L << Math.min(repairs, 20)), () -> isUnsaved)) {
            if (isUnsaved()) {
                save();
                await(SAVE_INTERVAL, () -> false);
            } else if (view.isCurrent()) {
                check();
            }
        }
    }

    /** Waits until the time is over or the condition holds, and returns whether the saving goes on. */
    private synchronized boolean await(Duration limit, BooleanSupplier condition) {
        long end = System.nanoTime() + limit.toNanos();
        try {
            while (!isClosed && !condition.getAsBoolean() && end - System.nanoTime() > 0) {
                TimeUnit.NANOSECONDS.timedWait(this, end - System.nanoTime());
            }
            return !isClosed;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return false;
        }
    }

    private synchronized boolean isUnsaved() {
        return isUnsaved;
    }

    private synchronized boolean takeUnsaved() {
        boolean isDue = isUnsaved && !isClosed;
        isUnsaved = false;
        return isDue;
    }

    /** Makes the content due again if a process that lags has replaced it. */
    private void check() {
        synchronized (disk) {
            try {
                FileTime time = Files.getLastModifiedTime(path);
                if (written != null && !time.equals(modifiedAt)) {
                    modifiedAt = time;
                    if (isBehind(parse(Files.readAllBytes(path)).timestamps(), written)) {
                        repairs = repairs + 1;
                        touch();
                    }
                }
            } catch (IOException | Json.Malformed e) {
                Log.debug("cannot check the cache file %s: %s", path, e);
            }
        }
    }

    /** Returns whether a file differs without having a newer value. A key that only one side has may be new or deleted. */
    private static boolean isBehind(Map<String, Long> found, Map<String, Long> own) {
        return !found.equals(own) && own.entrySet().stream().noneMatch(stamp -> found.getOrDefault(stamp.getKey(), 0L) > stamp.getValue());
    }

    private Content parse(byte[] text) throws Json.Malformed {
        boolean hasMark = new String(text, 0, Math.min(text.length, 3), UTF_8).startsWith("\ufeff");
        var json = Json.Members.parse(hasMark ? Arrays.copyOfRange(text, 3, text.length) : text);
        if (!json.string("prefix").equals(prefix) || json.get("items") == null) {
            throw new Json.Malformed("it is not a copy of \"" + prefix + "\"");
        }
        var entries = new HashMap<String, Entry>();
        for (Object item : json.list("items")) {
            Entry entry = Entry.fromJson(Json.Members.of(item));
            Keys.nameBelow(prefix, entry.key()).filter(name -> entry.exists()).ifPresent(name -> entries.put(name, entry));
        }
        String cursor = json.get("cursor") instanceof String saved && CURSOR.matcher(saved).matches() ? saved : "";
        // These limits keep the arithmetic on a damaged time from overflowing.
        long currentAt = Math.clamp(json.integer("current_at"), 0, Long.MAX_VALUE / 2);
        return new Content(entries, Time.fromUnixMillis(currentAt), cursor);
    }

    private void write(Content content) throws IOException {
        Map<String, Long> timestamps = content.timestamps();
        if (!timestamps.equals(written)) {
            written = timestamps;
            repairs = 0;
        }
        var json = new LinkedHashMap<String, Object>();
        json.put("prefix", prefix);
        json.put("current_at", Time.toUnixMillis(content.currentAt));
        json.put("items", content.entries.values().stream().map(Entry::toJson).toList());
        if (!content.cursor.isEmpty()) {
            json.put("cursor", content.cursor);
        }
        replace(path.toAbsolutePath(), Json.write(json));
    }

    /** Writes a file that only its owner can read, and that is complete even after a crash. */
    private static void replace(Path file, byte[] text) throws IOException {
        Path folder = Objects.requireNonNullElse(file.getParent(), file);
        if (folder.getFileSystem().supportedFileAttributeViews().contains("posix")) {
            Files.createDirectories(folder, PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------")));
        } else {
            Files.createDirectories(folder);
        }
        Path temporary = Files.createTempFile(folder, file.getFileName() + ".", "");
        try {
            // Unlike a channel, this stream also works in an interrupted thread.
            try (var output = new FileOutputStream(temporary.toFile())) {
                output.write(text);
                output.getFD().sync();
            }
            Files.move(temporary, file, StandardCopyOption.ATOMIC_MOVE);
        } finally {
            Files.deleteIfExists(temporary);
        }
    }
}
