package dev.kalzu.kvs.manual;

import dev.kalzu.kvs.spring.KvsChangedEvent;
import dev.kalzu.kvs.spring.Live;

/**
 * Uses the names of the starter that the manual shows, so that they keep compiling. Nothing runs this.
 * A released name leaves this file only with an upgrade step in the changelog, which scripts/manual-names checks.
 */
final class StarterManualNames {
    private final Live<Integer> limit = () -> 80;

    void listen(KvsChangedEvent event) {
        IO.println(event + " " + limit.get());
    }
}
