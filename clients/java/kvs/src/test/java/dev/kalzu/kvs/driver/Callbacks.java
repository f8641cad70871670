package dev.kalzu.kvs.driver;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Queue;

/** Records the callbacks of the library, and lets them block or throw. */
final class Callbacks {
    private final List<Map<String, ?>> calls = new ArrayList<>();
    private final Queue<Object> names = new ArrayDeque<>();
    private boolean isHeld;
    private boolean isThrowing;

    synchronized void call(Map<String, ?> arguments) {
        calls.add(arguments);
        if (arguments.containsKey("names")) {
            names.add(arguments.get("names"));
            notifyAll();
        }
        try {
            while (isHeld) {
                wait();
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        if (isThrowing) {
            throw new IllegalStateException("the callback was told to throw");
        }
    }

    /** Waits for the next callback of a live copy. */
    synchronized Object nextNames() throws InterruptedException {
        while (names.isEmpty()) {
            wait();
        }
        return names.remove();
    }

    synchronized List<Map<String, ?>> all() {
        return List.copyOf(calls);
    }

    synchronized void hold(boolean isOn) {
        isHeld = isOn;
        notifyAll();
    }

    synchronized void fail(boolean isOn) {
        isThrowing = isOn;
    }
}
