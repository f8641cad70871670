package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import dev.kalzu.kvs.FakeStore;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

@SpringBootTest(properties = {"SHOP_STAGE=test", "kvs.fake[shop/test/shop/cart-limit]=20"})
class ShopTest {
    @Test
    void followsOnlyValidLimits(@Autowired FakeStore store, @Autowired Shop shop) {
        assertEquals(20, shop.properties().cartLimit());
        store.put("shop/test/shop/cart-limit", 80);
        store.put("shop/test/shop/cart-limit", 0);
        assertEquals(80, shop.properties().cartLimit());
    }
}
