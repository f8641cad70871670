# Each stage gets one JSON document in the key `data`, where Spring expects it.
# Do not name the files application.yaml: Spring would also read those from ./config/*/, and mix all stages.
stages:
  - {prefix: shop/test, from: [base]}
  - {prefix: shop/prod, from: [base, prod]}
merge: true
