level: warn
format: json
