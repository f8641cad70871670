spring:
  # With a path, Spring watches only this prefix. Without one, it waits for several in turn, which delays changes.
  config.import: consul:/shop/${SHOP_STAGE}
  cloud.consul:
    host: ${CONSUL_HOST}
    port: ${CONSUL_PORT}
    config:
      acl-token: ${CONSUL_TOKEN}
      # KVS returns the merged document as JSON, which Spring's YAML parser reads.
      format: YAML
