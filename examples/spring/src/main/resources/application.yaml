spring.config.import: kvs:shop/${SHOP_STAGE}
# With this file, the application also starts during an outage, and after it has refused a deployment.
kvs.cache-file: cache/kvs.json
