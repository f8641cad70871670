/**
 * Keeps the configuration of an application current with Kalzu KVS, a replicated key-value store.
 *
 * <pre>{@code
 * record Shop(int cartLimit, String offer) {}
 *
 * Bound<Shop> shop = Kvs.fromEnvironment()
 *         .bind("shop/main", Shop.class)
 *         .cacheFile(Path.of("/var/cache/shop/kvs.json"))
 *         .start();
 * int limit = shop.get().cartLimit();
 * }</pre>
 *
 * <p>Begin with {@link dev.kalzu.kvs.Kvs}, or in unit tests with {@link dev.kalzu.kvs.FakeStore}. All classes except builders are safe for
 * concurrent use, and all threads are daemons. Warnings go to the {@link java.lang.System.Logger} {@code dev.kalzu.kvs}. Neither they nor
 * exceptions quote a value or a credential.
 */
package dev.kalzu.kvs;
