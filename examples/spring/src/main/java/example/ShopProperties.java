package example;

import org.springframework.boot.context.properties.ConfigurationProperties;

/**
 * The fields of {@code shop.yaml}.
 *
 * @param offer null if there is no offer
 */
@ConfigurationProperties("shop")
record ShopProperties(String greeting, int cartLimit, String offer) {
    ShopProperties {
        if (cartLimit < 1) {
            throw new IllegalArgumentException("the cart limit must be positive");
        }
    }
}
