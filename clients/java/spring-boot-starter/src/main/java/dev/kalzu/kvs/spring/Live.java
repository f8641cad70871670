package dev.kalzu.kvs.spring;

/**
 * The current value of a {@code @ConfigurationProperties} bean. Each such bean has one, which can be injected with the same qualifier.
 *
 * <p>Each change makes a new object. For a {@code @Bean} method, it calls that method again. No lifecycle callbacks run on these objects.
 *
 * @param <T> the type of the bean
 */
@FunctionalInterface
public interface Live<T> {
    /**
     * Returns the newest accepted value without waiting. Read it once for each piece of work that needs consistent settings.
     *
     * @return the same object until the next change, which is shared and must not be modified
     */
    T get();
}
