# `kvs apply config` makes these prefixes equal to their layers, first staging and then production.
stages:
  - name: staging
    prefix: shop/staging
    from: [base, staging]
    instances: {staging-fra: 100%} # the shops of these users must accept a change, or it is undone
  - name: production
    prefix: shop/production
    from: [base, production]
    instances: {production-fra: 100%, production-iad: 100%, "edge:production-kiosk": 100%}
merge: true # pricing.yaml becomes JSON in the key pricing, and later layers override its fields
read: {sops: true} # files in a folder named secrets are decrypted with SOPS
schemas:
  pricing: pricing.schema.json
modes:
  secrets: cdwr---r---- # only the pipeline and the group of the environment can read them
