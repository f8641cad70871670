package dev.kalzu.kvs.spring;

import java.util.Set;

/**
 * Is published after a change has reached the {@code Environment} and every {@link Live}. A listener that throws makes this instance refuse the
 * deployment, but does not bring the previous values back.
 *
 * @param names the properties that were added, changed or deleted, as the store spells them, such as {@code shop.cart-limit}
 */
public record KvsChangedEvent(Set<String> names) {}
