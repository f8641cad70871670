package example;

import java.util.Objects;
import org.springframework.boot.context.properties.ConfigurationProperties;

/**
 * The fields below {@code shop} in the deployed document.
 *
 * @param payments a URL. It is a string because Spring's conversion to {@code URI} turns {@code %20} into {@code %2520}.
 * @param offer null if there is no offer
 */
@ConfigurationProperties(ShopProperties.PREFIX)
record ShopProperties(String greeting, String payments, int cartLimit, String offer) {
    static final String PREFIX = "shop";

    ShopProperties {
        // Spring treats a missing document as an empty one, and would start without any values.
        Objects.requireNonNull(payments, "shop.payments is missing. Check SHOP_STAGE, and that this stage is deployed.");
    }
}
