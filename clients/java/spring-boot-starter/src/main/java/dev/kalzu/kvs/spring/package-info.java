/**
 * Imports the properties of a Spring Boot application from Kalzu KVS, as in {@code spring.config.import=kvs:shop/main}.
 *
 * <p>Each change is checked against all {@code @ConfigurationProperties} types, and is taken whole or refused whole. It reaches the
 * {@code Environment} and every {@link dev.kalzu.kvs.spring.Live}. Beans that inject the type itself, or use {@code @Value}, keep their first
 * values.
 */
package dev.kalzu.kvs.spring;
