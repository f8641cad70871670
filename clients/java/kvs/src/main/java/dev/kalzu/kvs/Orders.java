package dev.kalzu.kvs;

import java.util.HashMap;
import java.util.Map;

/** The order of the newest change of each recent key. After a change of nodes, older changes may follow. */
final class Orders {
    // At least so many keys are remembered, and at most twice as many.
    private static final int REMEMBERED_KEYS = 50_000;

    private Map<String, String> recent = new HashMap<>();
    private Map<String, String> earlier = new HashMap<>();
    private int extra;

    /** Remembers so many keys in addition, so that a large copy knows the order of all of its entries. */
    void makeRoomFor(int keys) {
        extra = keys;
    }

    /** Keeps the newer of an order and the known one as that of a recent change, and returns whether the given one is newer. */
    boolean advance(String key, String order) {
        String known = recent.getOrDefault(key, earlier.getOrDefault(key, ""));
        if (recent.size() >= REMEMBERED_KEYS + extra) {
            earlier = recent;
            recent = new HashMap<>();
        }
        boolean isNew = order.compareTo(known) > 0;
        recent.put(key, isNew ? order : known);
        return isNew;
    }

    void forget(String key) {
        recent.remove(key);
        earlier.remove(key);
    }
}
