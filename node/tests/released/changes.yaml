# Differences from earlier releases that were decided: the difference as the test reports it, and the reason.
"openapi.components.schemas.NewAccount.properties.name.pattern: is gone": names as issuers write them are allowed, too
"config.properties.advertise_address.format: is gone": a host name and a port are allowed, too
"openapi.paths./v1/kv/{key}.delete.parameters.key.schema.pattern: is gone": the route has always taken any text
"config.properties.limits.default.streams_per_caller: was 16, is 10000": a node holds more watchers
"config.properties.limits.properties.streams_per_caller.default: was 16, is 10000": a node holds more watchers
"config.properties.limits.default.streams_total: was 1000, is 20000": a node holds more watchers
"config.properties.limits.properties.streams_total.default: was 1000, is 20000": a node holds more watchers
"config.properties.limits.default.blocking_queries: was 10000, is 20000": a node holds more watchers
"config.properties.limits.properties.blocking_queries.default: was 10000, is 20000": a node holds more watchers
'openapi.components.schemas.NewToken.properties.ttl.pattern: was "^[1-9][0-9]{0,3}(s|m|h|d)$", is "^([1-9][0-9]{0,3}(s|m|h|d)|never)$"': the word never is allowed, too
