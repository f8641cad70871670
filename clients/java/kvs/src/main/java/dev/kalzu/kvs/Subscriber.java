package dev.kalzu.kvs;

import java.time.Duration;
import java.util.Optional;

/** Follows keys in the background until it is closed, keeps its content through outages, and answers the roll calls of deployments. */
public interface Subscriber extends AutoCloseable {
    /**
     * Returns the time since the content was last known to be current. Up to two seconds are normal.
     *
     * @return the age, or nothing while there are only the defaults
     */
    Optional<Duration> age();

    /**
     * Returns why the content is not current. An {@link InvalidConfigException} takes precedence over an outage.
     *
     * @return the reason, or nothing if the content is current
     */
    Optional<KvsException> error();

    /** Stops the updates, and waits until the cache file is written. It does not wait for a callback, so a callback may call it. */
    @Override
    void close();
}
