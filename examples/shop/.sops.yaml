# The public key for which SOPS encrypts secrets. In a real repository, the pipeline has its private key.
# The private key of this example was discarded, and `make shop` generates another one for its copy.
creation_rules:
  - path_regex: /secrets/
    age: age1w4ujves2uyg42r62fktcj7med8agc0r363tcp4hurqgryxquj9jsywf8jj
