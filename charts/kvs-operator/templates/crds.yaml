{{- if .Values.crds.install }}
# Made by `make manifests` from the operator's types. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kvsclusters.kvs.kalzu.dev
spec:
  group: kvs.kalzu.dev
  names:
    categories:
    - all
    kind: KvsCluster
    plural: kvsclusters
    shortNames:
    - kvs
    singular: kvscluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.readyReplicas
      name: Ready
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Converged")].status
      name: Converged
      type: string
    - jsonPath: .spec.replicas
      name: Replicas
      type: integer
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.state
      name: State
      type: string
    - jsonPath: .status.lastBackup.time
      name: Backup
      type: date
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: "A cluster of KVS nodes: a replicated key-value store that every node serves on its own."
        properties:
          spec:
            description: "A cluster of KVS nodes: a replicated key-value store."
            properties:
              affinity:
                description: Affinity rules for pods.
                nullable: true
                properties:
                  nodeAffinity:
                    description: Describes node affinity scheduling rules for the pod.
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        description: >-
                          The scheduler will prefer to schedule pods to nodes that satisfy the affinity
                          expressions specified by this field, but it may choose a node that violates one or
                          more of the expressions. The node that is most preferred is the one with the
                          greatest sum of weights, i.e. for each node that meets all of the scheduling
                          requirements (resource request, requiredDuringScheduling affinity expressions, etc.),
                          compute a sum by iterating through the elements of this field and adding "weight"
                          to the sum if the node matches the corresponding matchExpressions; the node(s)
                          with the highest sum are the most preferred.
                        items:
                          description: >-
                            An empty preferred scheduling term matches all objects with implicit weight 0
                            (i.e. it's a no-op). A null preferred scheduling term matches no objects (i.e. is
                            also a no-op).
                          properties:
                            preference:
                              description: A node selector term, associated with the corresponding weight.
                              properties:
                                matchExpressions:
                                  description: A list of node selector requirements by node's labels.
                                  items:
                                    description: >-
                                      A node selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: The label key that the selector applies to.
                                        pattern: >-
                                          ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                        type: string
                                      operator:
                                        description: >-
                                          Represents a key's relationship to a set of values. Valid operators are In,
                                          NotIn, Exists, DoesNotExist. Gt, and Lt.
                                        type: string
                                      values:
                                        description: >-
                                          An array of string values. If the operator is In or NotIn, the values array
                                          must be non-empty. If the operator is Exists or DoesNotExist, the values array must
                                          be empty. If the operator is Gt or Lt, the values array must have a single
                                          element, which will be interpreted as an integer. This array is replaced during a
                                          strategic merge patch.
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-validations:
                                    - message: "write operator: In or NotIn with values, Gt or Lt with one, or Exists or DoesNotExist without"
                                      rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Gt', 'Lt'] ? has(self.values) && self.values.size() == 1 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                                  type: array
                                matchFields:
                                  description: A list of node selector requirements by node's fields.
                                  items:
                                    description: >-
                                      A node selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: The label key that the selector applies to.
                                        type: string
                                      operator:
                                        description: >-
                                          Represents a key's relationship to a set of values. Valid operators are In,
                                          NotIn, Exists, DoesNotExist. Gt, and Lt.
                                        type: string
                                      values:
                                        description: >-
                                          An array of string values. If the operator is In or NotIn, the values array
                                          must be non-empty. If the operator is Exists or DoesNotExist, the values array must
                                          be empty. If the operator is Gt or Lt, the values array must have a single
                                          element, which will be interpreted as an integer. This array is replaced during a
                                          strategic merge patch.
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-validations:
                                    - message: "write key: metadata.name, operator: In or NotIn, and the name of one machine"
                                      rule: >-
                                        self.key == 'metadata.name' && self.operator in ['In', 'NotIn'] &&
                                        has(self.values) && self.values.size() == 1
                                  type: array
                              type: object
                            weight:
                              description: >-
                                Weight associated with matching the corresponding nodeSelectorTerm, in the
                                range 1-100.
                              format: int32
                              maximum: 100.0
                              minimum: 1.0
                              type: integer
                          required:
                          - preference
                          - weight
                          type: object
                        maxItems: 64
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        description: >-
                          If the affinity requirements specified by this field are not met at scheduling
                          time, the pod will not be scheduled onto the node. If the affinity requirements
                          specified by this field cease to be met at some point during pod execution (e.g.
                          due to an update), the system may or may not try to eventually evict the pod from
                          its node.
                        properties:
                          nodeSelectorTerms:
                            description: Required. A list of node selector terms. The terms are ORed.
                            items:
                              description: >-
                                A null or empty node selector term matches no objects. The requirements of them
                                are ANDed. The TopologySelectorTerm type implements a subset of the
                                NodeSelectorTerm.
                              properties:
                                matchExpressions:
                                  description: A list of node selector requirements by node's labels.
                                  items:
                                    description: >-
                                      A node selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: The label key that the selector applies to.
                                        pattern: >-
                                          ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                        type: string
                                      operator:
                                        description: >-
                                          Represents a key's relationship to a set of values. Valid operators are In,
                                          NotIn, Exists, DoesNotExist. Gt, and Lt.
                                        type: string
                                      values:
                                        description: >-
                                          An array of string values. If the operator is In or NotIn, the values array
                                          must be non-empty. If the operator is Exists or DoesNotExist, the values array must
                                          be empty. If the operator is Gt or Lt, the values array must have a single
                                          element, which will be interpreted as an integer. This array is replaced during a
                                          strategic merge patch.
                                        items:
                                          pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-validations:
                                    - message: "write operator: In or NotIn with values, Gt or Lt with one, or Exists or DoesNotExist without"
                                      rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Gt', 'Lt'] ? has(self.values) && self.values.size() == 1 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                                  type: array
                                matchFields:
                                  description: A list of node selector requirements by node's fields.
                                  items:
                                    description: >-
                                      A node selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: The label key that the selector applies to.
                                        type: string
                                      operator:
                                        description: >-
                                          Represents a key's relationship to a set of values. Valid operators are In,
                                          NotIn, Exists, DoesNotExist. Gt, and Lt.
                                        type: string
                                      values:
                                        description: >-
                                          An array of string values. If the operator is In or NotIn, the values array
                                          must be non-empty. If the operator is Exists or DoesNotExist, the values array must
                                          be empty. If the operator is Gt or Lt, the values array must have a single
                                          element, which will be interpreted as an integer. This array is replaced during a
                                          strategic merge patch.
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-validations:
                                    - message: "write key: metadata.name, operator: In or NotIn, and the name of one machine"
                                      rule: >-
                                        self.key == 'metadata.name' && self.operator in ['In', 'NotIn'] &&
                                        has(self.values) && self.values.size() == 1
                                  type: array
                              type: object
                            maxItems: 64
                            minItems: 1
                            type: array
                        required:
                        - nodeSelectorTerms
                        type: object
                    type: object
                  podAffinity:
                    description: >-
                      Describes pod affinity scheduling rules (e.g. co-locate this pod in the same
                      node, zone, etc. as some other pod(s)).
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        description: >-
                          The scheduler will prefer to schedule pods to nodes that satisfy the affinity
                          expressions specified by this field, but it may choose a node that violates one or
                          more of the expressions. The node that is most preferred is the one with the
                          greatest sum of weights, i.e. for each node that meets all of the scheduling
                          requirements (resource request, requiredDuringScheduling affinity expressions, etc.),
                          compute a sum by iterating through the elements of this field and adding "weight"
                          to the sum if the node has pods which matches the corresponding podAffinityTerm;
                          the node(s) with the highest sum are the most preferred.
                        items:
                          description: >-
                            The weights of all of the matched WeightedPodAffinityTerm fields are added
                            per-node to find the most preferred node(s)
                          properties:
                            podAffinityTerm:
                              description: Required. A pod affinity term, associated with the corresponding weight.
                              properties:
                                labelSelector:
                                  description: >-
                                    A label query over a set of resources, in this case pods. If it's null, this
                                    PodAffinityTerm matches with no Pods.
                                  properties:
                                    matchExpressions:
                                      description: >-
                                        matchExpressions is a list of label selector requirements. The requirements are
                                        ANDed.
                                      items:
                                        description: >-
                                          A label selector requirement is a selector that contains values, a key, and an
                                          operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            pattern: >-
                                              ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                            type: string
                                          operator:
                                            description: >-
                                              operator represents a key's relationship to a set of values. Valid operators
                                              are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: >-
                                              values is an array of string values. If the operator is In or NotIn, the values
                                              array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                              array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: "write operator: In or NotIn with values, or Exists or DoesNotExist without"
                                          rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                                      maxItems: 64
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                        type: string
                                      description: >-
                                        matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                        matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                        "key", the operator is "In", and the values array contains only "value". The
                                        requirements are ANDed.
                                      maxProperties: 64
                                      type: object
                                      x-kubernetes-validations:
                                      - message: >-
                                          the name of a label has at most 63 letters, digits, hyphens, underscores and
                                          dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                                          as example.org/team
                                        rule: >-
                                          self.all(k,
                                          k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                  type: object
                                matchLabelKeys:
                                  description: >-
                                    MatchLabelKeys is a set of pod label keys to select which pods will be taken
                                    into consideration. The keys are used to lookup values from the incoming pod
                                    labels, those key-value labels are merged with `labelSelector` as `key in (value)` to
                                    select the group of existing pods which pods will be taken into consideration for
                                    the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod
                                    labels will be ignored. The default value is empty. The same key is forbidden to
                                    exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be
                                    set when labelSelector isn't set.
                                  items:
                                    pattern: >-
                                      ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  description: >-
                                    MismatchLabelKeys is a set of pod label keys to select which pods will be taken
                                    into consideration. The keys are used to lookup values from the incoming pod
                                    labels, those key-value labels are merged with `labelSelector` as `key notin
                                    (value)` to select the group of existing pods which pods will be taken into
                                    consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the
                                    incoming pod labels will be ignored. The default value is empty. The same key is
                                    forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys
                                    cannot be set when labelSelector isn't set.
                                  items:
                                    pattern: >-
                                      ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                    type: string
                                  type: array
                                namespaceSelector:
                                  description: >-
                                    A label query over the set of namespaces that the term applies to. The term is
                                    applied to the union of the namespaces selected by this field and the ones listed
                                    in the namespaces field. null selector and null or empty namespaces list means
                                    "this pod's namespace". An empty selector ({}) matches all namespaces.
                                  properties:
                                    matchExpressions:
                                      description: >-
                                        matchExpressions is a list of label selector requirements. The requirements are
                                        ANDed.
                                      items:
                                        description: >-
                                          A label selector requirement is a selector that contains values, a key, and an
                                          operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            pattern: >-
                                              ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                            type: string
                                          operator:
                                            description: >-
                                              operator represents a key's relationship to a set of values. Valid operators
                                              are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: >-
                                              values is an array of string values. If the operator is In or NotIn, the values
                                              array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                              array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: "write operator: In or NotIn with values, or Exists or DoesNotExist without"
                                          rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                                      maxItems: 64
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                        type: string
                                      description: >-
                                        matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                        matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                        "key", the operator is "In", and the values array contains only "value". The
                                        requirements are ANDed.
                                      maxProperties: 64
                                      type: object
                                      x-kubernetes-validations:
                                      - message: >-
                                          the name of a label has at most 63 letters, digits, hyphens, underscores and
                                          dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                                          as example.org/team
                                        rule: >-
                                          self.all(k,
                                          k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                  type: object
                                namespaces:
                                  description: >-
                                    namespaces specifies a static list of namespace names that the term applies to.
                                    The term is applied to the union of the namespaces listed in this field and the
                                    ones selected by namespaceSelector. null or empty namespaces list and null
                                    namespaceSelector means "this pod's namespace".
                                  items:
                                    pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                                    type: string
                                  type: array
                                topologyKey:
                                  description: >-
                                    This pod should be co-located (affinity) or not co-located (anti-affinity) with
                                    the pods matching the labelSelector in the specified namespaces, where
                                    co-located is defined as running on a node whose value of the label with key topologyKey
                                    matches that of any node on which any of the selected pods is running. Empty
                                    topologyKey is not allowed.
                                  pattern: >-
                                    ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            weight:
                              description: >-
                                weight associated with matching the corresponding podAffinityTerm, in the range
                                1-100.
                              format: int32
                              maximum: 100.0
                              minimum: 1.0
                              type: integer
                          required:
                          - podAffinityTerm
                          - weight
                          type: object
                        maxItems: 64
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        description: >-
                          If the affinity requirements specified by this field are not met at scheduling
                          time, the pod will not be scheduled onto the node. If the affinity requirements
                          specified by this field cease to be met at some point during pod execution (e.g.
                          due to a pod label update), the system may or may not try to eventually evict the
                          pod from its node. When there are multiple elements, the lists of nodes
                          corresponding to each podAffinityTerm are intersected, i.e. all terms must be satisfied.
                        items:
                          description: >-
                            Defines a set of pods (namely those matching the labelSelector relative to the
                            given namespace(s)) that this pod should be co-located (affinity) or not
                            co-located (anti-affinity) with, where co-located is defined as running on a node whose
                            value of the label with key <topologyKey> matches that of any node on which a pod
                            of the set of pods is running
                          properties:
                            labelSelector:
                              description: >-
                                A label query over a set of resources, in this case pods. If it's null, this
                                PodAffinityTerm matches with no Pods.
                              properties:
                                matchExpressions:
                                  description: >-
                                    matchExpressions is a list of label selector requirements. The requirements are
                                    ANDed.
                                  items:
                                    description: >-
                                      A label selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        pattern: >-
                                          ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                        type: string
                                      operator:
                                        description: >-
                                          operator represents a key's relationship to a set of values. Valid operators
                                          are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: >-
                                          values is an array of string values. If the operator is In or NotIn, the values
                                          array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                          array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-validations:
                                    - message: "write operator: In or NotIn with values, or Exists or DoesNotExist without"
                                      rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                                  maxItems: 64
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                    type: string
                                  description: >-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                    matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                    "key", the operator is "In", and the values array contains only "value". The
                                    requirements are ANDed.
                                  maxProperties: 64
                                  type: object
                                  x-kubernetes-validations:
                                  - message: >-
                                      the name of a label has at most 63 letters, digits, hyphens, underscores and
                                      dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                                      as example.org/team
                                    rule: >-
                                      self.all(k,
                                      k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                              type: object
                            matchLabelKeys:
                              description: >-
                                MatchLabelKeys is a set of pod label keys to select which pods will be taken
                                into consideration. The keys are used to lookup values from the incoming pod
                                labels, those key-value labels are merged with `labelSelector` as `key in (value)` to
                                select the group of existing pods which pods will be taken into consideration for
                                the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod
                                labels will be ignored. The default value is empty. The same key is forbidden to
                                exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be
                                set when labelSelector isn't set.
                              items:
                                pattern: >-
                                  ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                type: string
                              type: array
                            mismatchLabelKeys:
                              description: >-
                                MismatchLabelKeys is a set of pod label keys to select which pods will be taken
                                into consideration. The keys are used to lookup values from the incoming pod
                                labels, those key-value labels are merged with `labelSelector` as `key notin
                                (value)` to select the group of existing pods which pods will be taken into
                                consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the
                                incoming pod labels will be ignored. The default value is empty. The same key is
                                forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys
                                cannot be set when labelSelector isn't set.
                              items:
                                pattern: >-
                                  ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                type: string
                              type: array
                            namespaceSelector:
                              description: >-
                                A label query over the set of namespaces that the term applies to. The term is
                                applied to the union of the namespaces selected by this field and the ones listed
                                in the namespaces field. null selector and null or empty namespaces list means
                                "this pod's namespace". An empty selector ({}) matches all namespaces.
                              properties:
                                matchExpressions:
                                  description: >-
                                    matchExpressions is a list of label selector requirements. The requirements are
                                    ANDed.
                                  items:
                                    description: >-
                                      A label selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        pattern: >-
                                          ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                        type: string
                                      operator:
                                        description: >-
                                          operator represents a key's relationship to a set of values. Valid operators
                                          are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: >-
                                          values is an array of string values. If the operator is In or NotIn, the values
                                          array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                          array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-validations:
                                    - message: "write operator: In or NotIn with values, or Exists or DoesNotExist without"
                                      rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                                  maxItems: 64
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                    type: string
                                  description: >-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                    matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                    "key", the operator is "In", and the values array contains only "value". The
                                    requirements are ANDed.
                                  maxProperties: 64
                                  type: object
                                  x-kubernetes-validations:
                                  - message: >-
                                      the name of a label has at most 63 letters, digits, hyphens, underscores and
                                      dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                                      as example.org/team
                                    rule: >-
                                      self.all(k,
                                      k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                              type: object
                            namespaces:
                              description: >-
                                namespaces specifies a static list of namespace names that the term applies to.
                                The term is applied to the union of the namespaces listed in this field and the
                                ones selected by namespaceSelector. null or empty namespaces list and null
                                namespaceSelector means "this pod's namespace".
                              items:
                                pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                                type: string
                              type: array
                            topologyKey:
                              description: >-
                                This pod should be co-located (affinity) or not co-located (anti-affinity) with
                                the pods matching the labelSelector in the specified namespaces, where
                                co-located is defined as running on a node whose value of the label with key topologyKey
                                matches that of any node on which any of the selected pods is running. Empty
                                topologyKey is not allowed.
                              pattern: >-
                                ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                              type: string
                          required:
                          - topologyKey
                          type: object
                        maxItems: 64
                        type: array
                    type: object
                  podAntiAffinity:
                    description: >-
                      Describes pod anti-affinity scheduling rules (e.g. avoid putting this pod in
                      the same node, zone, etc. as some other pod(s)).
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        description: >-
                          The scheduler will prefer to schedule pods to nodes that satisfy the
                          anti-affinity expressions specified by this field, but it may choose a node that violates
                          one or more of the expressions. The node that is most preferred is the one with
                          the greatest sum of weights, i.e. for each node that meets all of the scheduling
                          requirements (resource request, requiredDuringScheduling anti-affinity expressions,
                          etc.), compute a sum by iterating through the elements of this field and adding
                          "weight" to the sum if the node has pods which matches the corresponding
                          podAffinityTerm; the node(s) with the highest sum are the most preferred.
                        items:
                          description: >-
                            The weights of all of the matched WeightedPodAffinityTerm fields are added
                            per-node to find the most preferred node(s)
                          properties:
                            podAffinityTerm:
                              description: Required. A pod affinity term, associated with the corresponding weight.
                              properties:
                                labelSelector:
                                  description: >-
                                    A label query over a set of resources, in this case pods. If it's null, this
                                    PodAffinityTerm matches with no Pods.
                                  properties:
                                    matchExpressions:
                                      description: >-
                                        matchExpressions is a list of label selector requirements. The requirements are
                                        ANDed.
                                      items:
                                        description: >-
                                          A label selector requirement is a selector that contains values, a key, and an
                                          operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            pattern: >-
                                              ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                            type: string
                                          operator:
                                            description: >-
                                              operator represents a key's relationship to a set of values. Valid operators
                                              are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: >-
                                              values is an array of string values. If the operator is In or NotIn, the values
                                              array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                              array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: "write operator: In or NotIn with values, or Exists or DoesNotExist without"
                                          rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                                      maxItems: 64
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                        type: string
                                      description: >-
                                        matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                        matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                        "key", the operator is "In", and the values array contains only "value". The
                                        requirements are ANDed.
                                      maxProperties: 64
                                      type: object
                                      x-kubernetes-validations:
                                      - message: >-
                                          the name of a label has at most 63 letters, digits, hyphens, underscores and
                                          dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                                          as example.org/team
                                        rule: >-
                                          self.all(k,
                                          k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                  type: object
                                matchLabelKeys:
                                  description: >-
                                    MatchLabelKeys is a set of pod label keys to select which pods will be taken
                                    into consideration. The keys are used to lookup values from the incoming pod
                                    labels, those key-value labels are merged with `labelSelector` as `key in (value)` to
                                    select the group of existing pods which pods will be taken into consideration for
                                    the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod
                                    labels will be ignored. The default value is empty. The same key is forbidden to
                                    exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be
                                    set when labelSelector isn't set.
                                  items:
                                    pattern: >-
                                      ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  description: >-
                                    MismatchLabelKeys is a set of pod label keys to select which pods will be taken
                                    into consideration. The keys are used to lookup values from the incoming pod
                                    labels, those key-value labels are merged with `labelSelector` as `key notin
                                    (value)` to select the group of existing pods which pods will be taken into
                                    consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the
                                    incoming pod labels will be ignored. The default value is empty. The same key is
                                    forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys
                                    cannot be set when labelSelector isn't set.
                                  items:
                                    pattern: >-
                                      ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                    type: string
                                  type: array
                                namespaceSelector:
                                  description: >-
                                    A label query over the set of namespaces that the term applies to. The term is
                                    applied to the union of the namespaces selected by this field and the ones listed
                                    in the namespaces field. null selector and null or empty namespaces list means
                                    "this pod's namespace". An empty selector ({}) matches all namespaces.
                                  properties:
                                    matchExpressions:
                                      description: >-
                                        matchExpressions is a list of label selector requirements. The requirements are
                                        ANDed.
                                      items:
                                        description: >-
                                          A label selector requirement is a selector that contains values, a key, and an
                                          operator that relates the key and values.
                                        properties:
                                          key:
                                            description: key is the label key that the selector applies to.
                                            pattern: >-
                                              ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                            type: string
                                          operator:
                                            description: >-
                                              operator represents a key's relationship to a set of values. Valid operators
                                              are In, NotIn, Exists and DoesNotExist.
                                            type: string
                                          values:
                                            description: >-
                                              values is an array of string values. If the operator is In or NotIn, the values
                                              array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                              array must be empty. This array is replaced during a strategic merge patch.
                                            items:
                                              pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-validations:
                                        - message: "write operator: In or NotIn with values, or Exists or DoesNotExist without"
                                          rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                                      maxItems: 64
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                        type: string
                                      description: >-
                                        matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                        matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                        "key", the operator is "In", and the values array contains only "value". The
                                        requirements are ANDed.
                                      maxProperties: 64
                                      type: object
                                      x-kubernetes-validations:
                                      - message: >-
                                          the name of a label has at most 63 letters, digits, hyphens, underscores and
                                          dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                                          as example.org/team
                                        rule: >-
                                          self.all(k,
                                          k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                                  type: object
                                namespaces:
                                  description: >-
                                    namespaces specifies a static list of namespace names that the term applies to.
                                    The term is applied to the union of the namespaces listed in this field and the
                                    ones selected by namespaceSelector. null or empty namespaces list and null
                                    namespaceSelector means "this pod's namespace".
                                  items:
                                    pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                                    type: string
                                  type: array
                                topologyKey:
                                  description: >-
                                    This pod should be co-located (affinity) or not co-located (anti-affinity) with
                                    the pods matching the labelSelector in the specified namespaces, where
                                    co-located is defined as running on a node whose value of the label with key topologyKey
                                    matches that of any node on which any of the selected pods is running. Empty
                                    topologyKey is not allowed.
                                  pattern: >-
                                    ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                  type: string
                              required:
                              - topologyKey
                              type: object
                            weight:
                              description: >-
                                weight associated with matching the corresponding podAffinityTerm, in the range
                                1-100.
                              format: int32
                              maximum: 100.0
                              minimum: 1.0
                              type: integer
                          required:
                          - podAffinityTerm
                          - weight
                          type: object
                        maxItems: 64
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        description: >-
                          If the anti-affinity requirements specified by this field are not met at
                          scheduling time, the pod will not be scheduled onto the node. If the anti-affinity
                          requirements specified by this field cease to be met at some point during pod
                          execution (e.g. due to a pod label update), the system may or may not try to eventually
                          evict the pod from its node. When there are multiple elements, the lists of nodes
                          corresponding to each podAffinityTerm are intersected, i.e. all terms must be
                          satisfied.
                        items:
                          description: >-
                            Defines a set of pods (namely those matching the labelSelector relative to the
                            given namespace(s)) that this pod should be co-located (affinity) or not
                            co-located (anti-affinity) with, where co-located is defined as running on a node whose
                            value of the label with key <topologyKey> matches that of any node on which a pod
                            of the set of pods is running
                          properties:
                            labelSelector:
                              description: >-
                                A label query over a set of resources, in this case pods. If it's null, this
                                PodAffinityTerm matches with no Pods.
                              properties:
                                matchExpressions:
                                  description: >-
                                    matchExpressions is a list of label selector requirements. The requirements are
                                    ANDed.
                                  items:
                                    description: >-
                                      A label selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        pattern: >-
                                          ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                        type: string
                                      operator:
                                        description: >-
                                          operator represents a key's relationship to a set of values. Valid operators
                                          are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: >-
                                          values is an array of string values. If the operator is In or NotIn, the values
                                          array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                          array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-validations:
                                    - message: "write operator: In or NotIn with values, or Exists or DoesNotExist without"
                                      rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                                  maxItems: 64
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                    type: string
                                  description: >-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                    matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                    "key", the operator is "In", and the values array contains only "value". The
                                    requirements are ANDed.
                                  maxProperties: 64
                                  type: object
                                  x-kubernetes-validations:
                                  - message: >-
                                      the name of a label has at most 63 letters, digits, hyphens, underscores and
                                      dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                                      as example.org/team
                                    rule: >-
                                      self.all(k,
                                      k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                              type: object
                            matchLabelKeys:
                              description: >-
                                MatchLabelKeys is a set of pod label keys to select which pods will be taken
                                into consideration. The keys are used to lookup values from the incoming pod
                                labels, those key-value labels are merged with `labelSelector` as `key in (value)` to
                                select the group of existing pods which pods will be taken into consideration for
                                the incoming pod's pod (anti) affinity. Keys that don't exist in the incoming pod
                                labels will be ignored. The default value is empty. The same key is forbidden to
                                exist in both matchLabelKeys and labelSelector. Also, matchLabelKeys cannot be
                                set when labelSelector isn't set.
                              items:
                                pattern: >-
                                  ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                type: string
                              type: array
                            mismatchLabelKeys:
                              description: >-
                                MismatchLabelKeys is a set of pod label keys to select which pods will be taken
                                into consideration. The keys are used to lookup values from the incoming pod
                                labels, those key-value labels are merged with `labelSelector` as `key notin
                                (value)` to select the group of existing pods which pods will be taken into
                                consideration for the incoming pod's pod (anti) affinity. Keys that don't exist in the
                                incoming pod labels will be ignored. The default value is empty. The same key is
                                forbidden to exist in both mismatchLabelKeys and labelSelector. Also, mismatchLabelKeys
                                cannot be set when labelSelector isn't set.
                              items:
                                pattern: >-
                                  ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                type: string
                              type: array
                            namespaceSelector:
                              description: >-
                                A label query over the set of namespaces that the term applies to. The term is
                                applied to the union of the namespaces selected by this field and the ones listed
                                in the namespaces field. null selector and null or empty namespaces list means
                                "this pod's namespace". An empty selector ({}) matches all namespaces.
                              properties:
                                matchExpressions:
                                  description: >-
                                    matchExpressions is a list of label selector requirements. The requirements are
                                    ANDed.
                                  items:
                                    description: >-
                                      A label selector requirement is a selector that contains values, a key, and an
                                      operator that relates the key and values.
                                    properties:
                                      key:
                                        description: key is the label key that the selector applies to.
                                        pattern: >-
                                          ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                        type: string
                                      operator:
                                        description: >-
                                          operator represents a key's relationship to a set of values. Valid operators
                                          are In, NotIn, Exists and DoesNotExist.
                                        type: string
                                      values:
                                        description: >-
                                          values is an array of string values. If the operator is In or NotIn, the values
                                          array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                          array must be empty. This array is replaced during a strategic merge patch.
                                        items:
                                          pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-validations:
                                    - message: "write operator: In or NotIn with values, or Exists or DoesNotExist without"
                                      rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                                  maxItems: 64
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                    type: string
                                  description: >-
                                    matchLabels is a map of {key,value} pairs. A single {key,value} in the
                                    matchLabels map is equivalent to an element of matchExpressions, whose key field is
                                    "key", the operator is "In", and the values array contains only "value". The
                                    requirements are ANDed.
                                  maxProperties: 64
                                  type: object
                                  x-kubernetes-validations:
                                  - message: >-
                                      the name of a label has at most 63 letters, digits, hyphens, underscores and
                                      dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                                      as example.org/team
                                    rule: >-
                                      self.all(k,
                                      k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                              type: object
                            namespaces:
                              description: >-
                                namespaces specifies a static list of namespace names that the term applies to.
                                The term is applied to the union of the namespaces listed in this field and the
                                ones selected by namespaceSelector. null or empty namespaces list and null
                                namespaceSelector means "this pod's namespace".
                              items:
                                pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                                type: string
                              type: array
                            topologyKey:
                              description: >-
                                This pod should be co-located (affinity) or not co-located (anti-affinity) with
                                the pods matching the labelSelector in the specified namespaces, where
                                co-located is defined as running on a node whose value of the label with key topologyKey
                                matches that of any node on which any of the selected pods is running. Empty
                                topologyKey is not allowed.
                              pattern: >-
                                ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                              type: string
                          required:
                          - topologyKey
                          type: object
                        maxItems: 64
                        type: array
                    type: object
                type: object
              allowedClients:
                description: "Peers that may reach the client port, as in a NetworkPolicy (default: all). Include Prometheus."
                items:
                  description: >-
                    NetworkPolicyPeer describes a peer to allow traffic to/from. Only certain
                    combinations of fields are allowed
                  properties:
                    ipBlock:
                      description: >-
                        ipBlock defines policy on a particular IPBlock. If this field is set then
                        neither of the other fields can be.
                      properties:
                        cidr:
                          description: >-
                            cidr is a string representing the IPBlock Valid examples are "192.168.1.0/24"
                            or "2001:db8::/64"
                          maxLength: 64
                          type: string
                          x-kubernetes-validations:
                          - message: write an address and the length of the network's prefix, such as 10.0.0.0/8
                            rule: isCIDR(self)
                        except:
                          description: >-
                            except is a slice of CIDRs that should not be included within an IPBlock Valid
                            examples are "192.168.1.0/24" or "2001:db8::/64" Except values will be rejected
                            if they are outside the cidr range
                          items:
                            maxLength: 64
                            type: string
                          maxItems: 64
                          type: array
                      required:
                      - cidr
                      type: object
                      x-kubernetes-validations:
                      - message: except must be networks that are parts of cidr
                        rule: "!has(self.except) || !isCIDR(self.cidr) || self.except.all(one, isCIDR(one) && cidr(self.cidr).containsCIDR(one) && cidr(self.cidr).prefixLength() < cidr(one).prefixLength())"
                    namespaceSelector:
                      description: |-
                        namespaceSelector selects namespaces using cluster-scoped labels. This field follows standard label selector semantics; if present but empty, it selects all namespaces.

                        If podSelector is also set, then the NetworkPolicyPeer as a whole selects the pods matching podSelector in the namespaces selected by namespaceSelector. Otherwise it selects all pods in the namespaces selected by namespaceSelector.
                      properties:
                        matchExpressions:
                          description: >-
                            matchExpressions is a list of label selector requirements. The requirements are
                            ANDed.
                          items:
                            description: >-
                              A label selector requirement is a selector that contains values, a key, and an
                              operator that relates the key and values.
                            properties:
                              key:
                                description: key is the label key that the selector applies to.
                                pattern: >-
                                  ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                type: string
                              operator:
                                description: >-
                                  operator represents a key's relationship to a set of values. Valid operators
                                  are In, NotIn, Exists and DoesNotExist.
                                type: string
                              values:
                                description: >-
                                  values is an array of string values. If the operator is In or NotIn, the values
                                  array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                  array must be empty. This array is replaced during a strategic merge patch.
                                items:
                                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                  type: string
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                            x-kubernetes-validations:
                            - message: "write operator: In or NotIn with values, or Exists or DoesNotExist without"
                              rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                          maxItems: 64
                          type: array
                        matchLabels:
                          additionalProperties:
                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                            type: string
                          description: >-
                            matchLabels is a map of {key,value} pairs. A single {key,value} in the
                            matchLabels map is equivalent to an element of matchExpressions, whose key field is
                            "key", the operator is "In", and the values array contains only "value". The
                            requirements are ANDed.
                          maxProperties: 64
                          type: object
                          x-kubernetes-validations:
                          - message: >-
                              the name of a label has at most 63 letters, digits, hyphens, underscores and
                              dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                              as example.org/team
                            rule: >-
                              self.all(k,
                              k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                      type: object
                    podSelector:
                      description: |-
                        podSelector is a label selector which selects pods. This field follows standard label selector semantics; if present but empty, it selects all pods.

                        If namespaceSelector is also set, then the NetworkPolicyPeer as a whole selects the pods matching podSelector in the Namespaces selected by NamespaceSelector. Otherwise it selects the pods matching podSelector in the policy's own namespace.
                      properties:
                        matchExpressions:
                          description: >-
                            matchExpressions is a list of label selector requirements. The requirements are
                            ANDed.
                          items:
                            description: >-
                              A label selector requirement is a selector that contains values, a key, and an
                              operator that relates the key and values.
                            properties:
                              key:
                                description: key is the label key that the selector applies to.
                                pattern: >-
                                  ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                type: string
                              operator:
                                description: >-
                                  operator represents a key's relationship to a set of values. Valid operators
                                  are In, NotIn, Exists and DoesNotExist.
                                type: string
                              values:
                                description: >-
                                  values is an array of string values. If the operator is In or NotIn, the values
                                  array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                  array must be empty. This array is replaced during a strategic merge patch.
                                items:
                                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                  type: string
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                            x-kubernetes-validations:
                            - message: "write operator: In or NotIn with values, or Exists or DoesNotExist without"
                              rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                          maxItems: 64
                          type: array
                        matchLabels:
                          additionalProperties:
                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                            type: string
                          description: >-
                            matchLabels is a map of {key,value} pairs. A single {key,value} in the
                            matchLabels map is equivalent to an element of matchExpressions, whose key field is
                            "key", the operator is "In", and the values array contains only "value". The
                            requirements are ANDed.
                          maxProperties: 64
                          type: object
                          x-kubernetes-validations:
                          - message: >-
                              the name of a label has at most 63 letters, digits, hyphens, underscores and
                              dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                              as example.org/team
                            rule: >-
                              self.all(k,
                              k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                      type: object
                  type: object
                  x-kubernetes-validations:
                  - message: write an ipBlock, or a podSelector, a namespaceSelector or both of these
                    rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                maxItems: 64
                type: array
              bootstrap:
                description: "Backup that a new cluster starts from (default: none)."
                nullable: true
                properties:
                  fromBackup:
                    description: |-
                      Restores a backup onto the first disk before any node starts; the other nodes sync
                      from the first one. If the cluster has disks already, they are used instead, and the condition
                      `RestoreSkipped` reports that. A site with `config.join_only` restores nothing.
                    properties:
                      claimName:
                        description: |-
                          Name of the `PersistentVolumeClaim` with the backup, if `target` is a folder. It can have any access mode,
                          and can be a disk of a deleted cluster with another name, such as `data-db-2`.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: "spec.bootstrap.fromBackup.claimName must be a claim's name: lower-case letters, digits, hyphens and dots"
                          rule: >-
                            self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                      endpoint:
                        description: "URL of the S3 endpoint, such as `https://s3.example.org` (default: Amazon's for the region)."
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            spec.bootstrap.fromBackup.endpoint must be https://host or https://host:port,
                            without a path
                          rule: self.matches('^https://[A-Za-z0-9._:\\[\\]-]+/?$')
                      name:
                        description: >-
                          Name of the backup, as in `status.backup` of its `KvsBackup` or in `kvs backup
                          list`.
                        maxLength: 64
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            spec.bootstrap.fromBackup.name is not the name of a backup; copy it from
                            status.backup of a KvsBackup, such as kvs-0190b6f24c1e-20261123T030000000Z
                          rule: self.matches('^kvs-[0-9a-f]{12}-[0-9]{8}T[0-9]{9}Z$')
                      region:
                        description: "Region of the bucket (default: us-east-1)."
                        maxLength: 64
                        minLength: 1
                        nullable: true
                        type: string
                      secretName:
                        description: |-
                          Name of a Secret with an access key for S3 under `id` and `secret`, and for an encrypted backup with a
                          private key of age under `age-key`. Without an access key, the role of the cluster's ServiceAccount is used.
                        maxLength: 253
                        minLength: 1
                        nullable: true
                        type: string
                        x-kubernetes-validations:
                        - message: "spec.bootstrap.fromBackup.secretName must be a Secret's name: lower-case letters, digits, hyphens and dots"
                          rule: >-
                            self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                      target:
                        description: |-
                          Location of the backup, as in `status.target` of its `KvsBackup`: a bucket and prefix such as
                          `s3://backups/db`, or a folder such as `/backups/db`, where `/backups` is the root of `claimName`. On the disk of
                          a node, the folder is `/data/kvs/backups`.
                        maxLength: 512
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: >-
                            spec.bootstrap.fromBackup.target is not valid; write s3://bucket or
                            s3://bucket/prefix, or a folder below /backups or /data
                          rule: >-
                            self.matches('^s3://[a-z0-9][a-z0-9.-]{1,61}[a-z0-9](/[^/\\s]+)*$') ||
                            self.matches('^/(backups|data)(/[A-Za-z0-9_][A-Za-z0-9._-]*)*$')
                    required:
                    - name
                    - target
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        spec.bootstrap.fromBackup.claimName is required for a folder as the target, and
                        not allowed for a bucket
                      rule: has(self.claimName) == self.target.startsWith('/')
                required:
                - fromBackup
                type: object
              caConfigMap:
                description: |-
                  Name of a `ConfigMap` with CA certificates under the key `ca.crt`. Nodes trust them instead of the
                  public CAs for S3 and OIDC issuers. The CA of Kubernetes is in `kube-root-ca.crt`.
                maxLength: 253
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "spec.caConfigMap must be a ConfigMap's name: lower-case letters, digits, hyphens and dots"
                  rule: >-
                    self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
              config:
                default: {}
                description: |-
                  Settings of the nodes, with the names of the node's configuration file. Names, addresses, ports and
                  paths are managed by the operator and cannot be set.
                properties:
                  allow_anonymous_read:
                    description: >-
                      Allows reads without credentials, as far as the modes of keys permit them to
                      others. Without `auth_enabled`, all reads are allowed.
                    type: boolean
                  allow_anonymous_write:
                    description: >-
                      Allows writes without credentials, as far as the modes of keys permit them to
                      others, but no deletes. Without `auth_enabled`, all writes and deletes are allowed.
                    type: boolean
                  audit_max_size:
                    description: "Maximum size of all archives of the audit log. Above it, the oldest are deleted, even if they are younger than `audit_retention`. Default: a tenth of the disk, but no limit if `audit_retention` is set or the store is from a release before 0.4. Allowed: 64KiB to 1TiB."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a size such as 64MiB: a whole number and its unit, one of B, KiB, MiB, GiB, TiB"
                      rule: self.matches('^[0-9]+(B|KiB|MiB|GiB|TiB)$')
                  audit_retention:
                    description: "Age after which an archive of the audit log is deleted. The rest of the log can still be verified. Default: archives are kept, whatever their age. Allowed: 1s to 36500d."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  audit_segment:
                    description: "Entries of the audit log in one archive file. The store keeps up to twice as many, with 200 bytes each. More: fewer and larger files, but more of the log in the store. Allowed: 256 or 4096 or 65536 or 262144 or 1048576."
                    type: integer
                  auth_enabled:
                    description: >-
                      Requires authentication for keys, and enables administration of users and
                      tokens. If it is off, anyone who reaches the port can read and write all keys.
                    type: boolean
                  backup_recipients:
                    description: "Public keys of age, such as `age1…`, for which new backups are encrypted. Each of their private keys can restore them, and nothing else can, so name two. Default: backups are not encrypted."
                    items:
                      type: string
                    type: array
                  backup_retention:
                    description: "Age after which a backup of this node is deleted, unless it is among the newest seven. Longer: more disk space. Allowed: 1h to 36500d."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  backup_s3:
                    description: |-
                      Access to the S3 of `backup_target`. Omitted settings are taken from the standard AWS variables,
                      such as `AWS_ENDPOINT_URL`, `AWS_REGION`, `AWS_ACCESS_KEY_ID` and `AWS_WEB_IDENTITY_TOKEN_FILE`;
                      `docs/operate/backup.md` lists them in order of precedence.
                    properties:
                      access_key_id:
                        description: Id of the key that signs requests.
                        type: string
                      endpoint:
                        description: "URL of the server: https, or http on this machine. Default: `AWS_ENDPOINT_URL`, or Amazon's server for the region."
                        type: string
                      metadata_endpoint:
                        description: "URL of the instance metadata service (version 2) that provides temporary credentials; on EC2 `http://169.254.169.254`. Default: `AWS_EC2_METADATA_SERVICE_ENDPOINT`, or no metadata service is contacted."
                        type: string
                      region:
                        description: "Region of the bucket. Default: `AWS_REGION`, or us-east-1."
                        type: string
                      secret_access_key_file:
                        description: File that contains only the secret of that key.
                        type: string
                    type: object
                  backup_schedule:
                    description: "Schedule of backups: `daily`, which skips days without a change, `never`, or five cron fields: minute, hour, day of the month, month, day of the week, such as `0 3 * * *`. They are in UTC unless a time zone precedes them, as in `CRON_TZ=Europe/Helsinki 0 3 * * *`. Missed backups are made up for once. Default: `daily`, or `never` on an edge. Reloaded without a restart."
                    type: string
                  backup_target:
                    description: "Location of backups: a folder, or `s3://bucket/prefix` (see `backup_s3`). Default: backups in `data_dir`, which are lost with the disk."
                    type: string
                  block_cache:
                    description: "Memory for data that was read from disk. Larger: fewer reads from disk. With `write_buffer`, `queue_size` and the digest tree, this is most of the memory of a node. The defaults of all three are smaller if the node has less than about 900 MiB, such as in a container with a memory limit. Allowed: 8MiB to 1TiB."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a size such as 64MiB: a whole number and its unit, one of B, KiB, MiB, GiB, TiB"
                      rule: self.matches('^[0-9]+(B|KiB|MiB|GiB|TiB)$')
                  bootstrap_max_age:
                    description: "A new node copies the older versions that were replaced within this time. Current values are always copied. Longer: slower initial sync. Allowed: 1h to 36500d."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  bootstrap_rate:
                    description: "Maximum bytes a second that a new node copies during its initial sync. Default: no limit. Allowed: 64KiB to 1TiB."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a size such as 64MiB: a whole number and its unit, one of B, KiB, MiB, GiB, TiB"
                      rule: self.matches('^[0-9]+(B|KiB|MiB|GiB|TiB)$')
                  catchup_interval:
                    description: "Interval of comparisons after one that failed or found differences. Allowed: 100ms to 1m."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  certificate_names:
                    description: >-
                      Further addresses and host names for the certificate from the store's own CA,
                      such as the address of a load balancer or the public address behind NAT. It always
                      has the node's own, and the host name that the client asks for.
                    items:
                      type: string
                    type: array
                  compression_enabled:
                    description: Compresses values with zstd if that makes them smaller.
                    type: boolean
                  compression_level:
                    description: "Compression level of zstd. Higher: smaller files, but slower writes. Allowed: 1 to 19."
                    type: integer
                  console_enabled:
                    description: Serves the web console at /console/.
                    type: boolean
                  consul_api_enabled:
                    description: >-
                      Serves the key-value API of Consul below /v1/, for its clients. Otherwise
                      requests there get 501.
                    type: boolean
                  consul_cas_in_cluster:
                    description: "Accepts `cas` from clients of Consul in a cluster of several nodes. Each node then decides on its own, so two clients can both succeed: this is no lock. Otherwise, `cas` gets 501 there."
                    type: boolean
                  consul_datacenter:
                    description: Name of the datacenter for clients of Consul. Requests for another one get 500.
                    type: string
                  cors_allowed_origins:
                    description: "Origins of web pages that can call this node from a browser, such as `https://app.example.org`, or `*` for all. Default: none. Pages of other origins can neither read responses nor write without a token."
                    items:
                      type: string
                    type: array
                  default_ttl:
                    description: "Time to live of values that have none from their write or a prefix. Default: values do not expire. Allowed: 1s to 36500d."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  digest_leaves:
                    description: "Leaves of the digest tree, which is in memory. 1048576 need 22 MB and suit millions of keys; 65536 need 1.4 MB and suit small installations. The default is 65536 if the node has less than 1 GiB. Allowed: 65536 or 1048576."
                    type: integer
                  disk_reserve:
                    description: "Disk space that writes leave free for flushes and compactions. With less free space, writes get 507, and reads are served. Smaller: more space for data, but a full disk can stop the store. Allowed: 16MiB to 64GiB."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a size such as 64MiB: a whole number and its unit, one of B, KiB, MiB, GiB, TiB"
                      rule: self.matches('^[0-9]+(B|KiB|MiB|GiB|TiB)$')
                  drain_delay:
                    description: "How long a node that stops still serves requests while it asks clients to use other nodes. Longer: more time for load balancers to notice, but slower restarts. 0: stops at once. Allowed: 0s to 5m."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  drain_timeout:
                    description: "Maximum time for requests in flight when the node stops, after `drain_delay`. Longer: slower restarts. Shorter: clients see broken connections. Allowed: 100ms to 10m."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  durability:
                    description: "When a write is acknowledged: `sync` after it is on disk, `async` before, with a flush within `flush_interval`. `async` is faster for clients that write one key at a time, but loses the last writes in a power failure. Allowed: sync, async."
                    enum:
                    - sync
                    - async
                    type: string
                  failed_login_limit:
                    description: "Maximum number of invalid credentials from one address in `rate_limit_window`. Above it, they get 429. After that many different ones, the node accepts only credentials from there that it already knows. Larger: attackers can guess more often. Reloaded without a restart. Allowed: 1 to 1000000000."
                    type: integer
                  flush_interval:
                    description: "Maximum time from an acknowledged write to its flush, with `durability: async`. Longer: fewer flushes, but more writes lost in a power failure. Allowed: 1ms to 10s."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  gossip_interval:
                    description: "Interval of probes that detect unreachable members. Longer: less traffic, but slower detection, by some seconds for each second. This does not affect data. Allowed: 100ms to 1m."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  idle_timeout:
                    description: "How long a connection of a client can be idle before the node closes it. This must be longer than the idle timeout of a load balancer, or some requests get 502: 60 s for AWS and nginx, 600 s for Google Cloud, an hour for Envoy unless its `idle_timeout` is shorter. Longer: abandoned connections use file descriptors for longer. Allowed: 1s to 1d."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  join_only:
                    description: "Prevents a new node from founding a cluster: it waits for a member to join. Otherwise, new nodes found an empty store if all their seeds are empty too, even if the cluster has other members. Reloaded without a restart."
                    type: boolean
                  kubernetes:
                    description: |-
                      ServiceAccounts of a Kubernetes cluster as users. Their names are
                      `system:serviceaccount:NAMESPACE:NAME`, in the groups `system:serviceaccounts` and
                      `system:serviceaccounts:NAMESPACE`. The defaults suit a node in a pod.
                    properties:
                      api_server:
                        description: "URL of the API server, which provides the keys of the tokens: https, or http on this machine."
                        type: string
                      audience:
                        description: "Audience that their tokens must have. Default: their tokens are not accepted."
                        type: string
                      ca_file:
                        description: CA certificates in PEM for the certificate of the API server.
                        type: string
                      issuer:
                        description: Exact `iss` of their tokens.
                        type: string
                      token_file:
                        description: File with the token for requests to the API server, read for each request.
                        type: string
                      token_review:
                        description: >-
                          Verifies each token with the API server (TokenReview) instead of with its keys,
                          so that tokens of deleted pods are rejected within a minute. The ServiceAccount
                          of the node needs `system:auth-delegator`.
                        type: boolean
                    type: object
                  limits:
                    description: |-
                      Limits for a single request. Larger ones allow larger requests, but a caller can then use more
                      memory and time at the expense of others.
                    properties:
                      answer_size:
                        description: "Maximum size of the response to a list, tree or batch. The rest is on the next page. Allowed: 64KiB to 1GiB."
                        maxLength: 32
                        type: string
                        x-kubernetes-validations:
                        - message: "write a size such as 64MiB: a whole number and its unit, one of B, KiB, MiB, GiB, TiB"
                          rule: self.matches('^[0-9]+(B|KiB|MiB|GiB|TiB)$')
                      batch_items:
                        description: "Maximum number of items in a batch. Other writes wait while a batch is written. Allowed: 1 to 100000."
                        type: integer
                      batch_size:
                        description: "Maximum size of the body of a batch. Larger ones get 413. Allowed: 1KiB to 1GiB."
                        maxLength: 32
                        type: string
                        x-kubernetes-validations:
                        - message: "write a size such as 64MiB: a whole number and its unit, one of B, KiB, MiB, GiB, TiB"
                          rule: self.matches('^[0-9]+(B|KiB|MiB|GiB|TiB)$')
                      blocking_queries:
                        description: "Maximum number of requests of Consul clients on this node that wait for changes. Each uses a connection. Above it, they get 503. Allowed: 1 to 1000000."
                        type: integer
                      header_size:
                        description: "Maximum size of all request headers together. Larger ones get 431. Allowed: 8KiB to 1MiB."
                        maxLength: 32
                        type: string
                        x-kubernetes-validations:
                        - message: "write a size such as 64MiB: a whole number and its unit, one of B, KiB, MiB, GiB, TiB"
                          rule: self.matches('^[0-9]+(B|KiB|MiB|GiB|TiB)$')
                      json_depth:
                        description: "Maximum nesting depth of JSON. Deeper values get 400. Allowed: 1 to 1024."
                        type: integer
                      request_timeout:
                        description: "Maximum time to receive the headers of a request, and again to respond to it. Streams have no limit. Allowed: 100ms to 1h."
                        maxLength: 32
                        type: string
                        x-kubernetes-validations:
                        - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                          rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                      scan_keys:
                        description: "Maximum number of keys that one request examines. A list then continues on the next page. Allowed: 100 to 10000000."
                        type: integer
                      stream_backlog:
                        description: "Maximum size of the changes that are kept in memory for a slow reader of a stream. Above it, the stream reads them from the store. Allowed: 64KiB to 256MiB."
                        maxLength: 32
                        type: string
                        x-kubernetes-validations:
                        - message: "write a size such as 64MiB: a whole number and its unit, one of B, KiB, MiB, GiB, TiB"
                          rule: self.matches('^[0-9]+(B|KiB|MiB|GiB|TiB)$')
                      streams_per_caller:
                        description: "Maximum number of open `_changes` streams and waiting polls of one user from one address. Allowed: 1 to 100000."
                        type: integer
                      streams_total:
                        description: "Maximum number of open `_changes` streams and waiting polls on this node. Each uses a connection. Allowed: 1 to 1000000."
                        type: integer
                      value_size:
                        description: "Maximum size of a value, as sent, and of a file that the web console imports. Larger ones get 413. To raise it above 16MiB, raise `limits.batch_size` and `limits.answer_size` to at least the same size. Allowed: 1KiB to 64MiB."
                        maxLength: 32
                        type: string
                        x-kubernetes-validations:
                        - message: "write a size such as 64MiB: a whole number and its unit, one of B, KiB, MiB, GiB, TiB"
                          rule: self.matches('^[0-9]+(B|KiB|MiB|GiB|TiB)$')
                    type: object
                  log_format:
                    description: "Format of the log: text for people, json for log collectors. Allowed: text, json."
                    enum:
                    - text
                    - json
                    type: string
                  log_level:
                    description: "Minimum severity of log messages. A lower one is slower and needs more disk space. The log never contains values or credentials. Reloaded without a restart. Allowed: error, warn, info, debug, trace."
                    enum:
                    - error
                    - warn
                    - info
                    - debug
                    - trace
                    type: string
                  login_ttl:
                    description: "Lifetime of the tokens that `kvs login` gets, at most `token_max_ttl`. Longer: fewer sign-ins, but a person who is removed at the issuer keeps access for longer. Allowed: 1m to 30d."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  max_clock_drift:
                    description: "Tolerated difference between clocks. A clock that differs from most others of its site by a quarter of it is outvoted. Larger: fewer warnings, but writes of a node whose clock is ahead win over later ones for longer. Allowed: 1s to 1h."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  members_public:
                    description: >-
                      Serves /members/ without authentication. Otherwise it requires
                      `admin:cluster:read`.
                    type: boolean
                  metrics_public:
                    description: >-
                      Serves /metrics without authentication. Metrics contain no keys or values.
                      Otherwise they require `admin:cluster:read`.
                    type: boolean
                  oidc:
                    description: "External issuers whose tokens are accepted, by OpenID Connect: a list of mappings with issuer, audience, prefix and optionally `user_claim`, `groups_claim`, `jwks_uri` and `ca_file`. A token has the rights of the user and groups in this cluster that are named by the prefix and the claims. For the web console and `kvs login`, add `client_id`, and optionally `scopes` and either `client_secret_file` or `client_secret_env`. An issuer can be repeated with another audience and prefix; the first entry whose audience is in a token applies."
                    items:
                      description: An OpenID Connect issuer.
                      properties:
                        audience:
                          description: Audience that its tokens must have in `aud`.
                          type: string
                        ca_file:
                          description: "CA certificates in PEM for its certificate. Default: those of the system."
                          type: string
                        client_id:
                          description: "Id of the client with which people sign in to the web console there. Default: they cannot."
                          type: string
                        client_secret_env:
                          description: Name of an environment variable that contains the secret, in place of a file.
                          type: string
                        client_secret_file:
                          description: "File that contains only the secret of that client. Default: it is a public client, without a secret."
                          type: string
                        groups_claim:
                          description: "Claim with the names of groups, as text or a list. Default: none."
                          type: string
                        issuer:
                          description: "Exact `iss` of its tokens: a URL with https, or with http on this machine."
                          type: string
                        jwks_uri:
                          description: |-
                            URL of its keys. Default: the one in its `.well-known/openid-configuration`, which must use HTTPS if it is on another
                            host or port.
                          type: string
                        prefix:
                          description: |-
                            Prefix of the users and groups in this cluster that its tokens can have. With an empty prefix, they can have any, also
                            `root`.
                          type: string
                        scopes:
                          description: |-
                            Scopes that these sign-ins request, separated by spaces. Default: `openid profile email`, and with `groups_claim` also
                            `groups`, if the issuer offers that scope.
                          type: string
                        user_claim:
                          description: "Claim with the name of the user. Default: `sub`."
                          type: string
                      type: object
                    type: array
                  queue_size:
                    description: "Maximum size of writes that wait for the disk. Above it, writes get 503 with Retry-After. Larger: accepts longer bursts, but with more latency and memory. Allowed: 1MiB to 4GiB."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a size such as 64MiB: a whole number and its unit, one of B, KiB, MiB, GiB, TiB"
                      rule: self.matches('^[0-9]+(B|KiB|MiB|GiB|TiB)$')
                  rate_limit:
                    description: "Maximum number of requests of one caller in `rate_limit_window`, separately for reads and writes. Each item of a batch counts. They can come in one burst and are then regained steadily. The default is 100,000 a second, more than most callers can send. Smaller: protects callers from each other, but busy ones get 429. Reloaded without a restart. Allowed: 1 to 1000000000."
                    type: integer
                  rate_limit_window:
                    description: "Period for `rate_limit` and `failed_login_limit`. Longer: allows longer bursts. Reloaded without a restart. Allowed: 1s to 1d."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  rate_limiting_enabled:
                    description: >-
                      Limits the requests and the invalid credentials of each caller on this node. A
                      caller is a user or, without credentials, an IPv4 address or an IPv6 /64 network.
                    type: boolean
                  read_only:
                    description: Refuses writes of clients with 403. Reads are served.
                    type: boolean
                  revision_history_enabled:
                    description: Keeps older versions of each key, which can be listed and restored.
                    type: boolean
                  revision_max_age:
                    description: "Time from its replacement after which an older version is not shown, even if there are fewer than `revisions`. It is deleted with the next write of the key. Default: no limit. Allowed: 1m to 36500d."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  revisions:
                    description: "Number of older versions to keep for each key. Writes that repeat a value do not push out the values before it. More: longer history, but proportionally more disk space. Allowed: 1 to 255."
                    type: integer
                  seed_timeout:
                    description: "Upper limit of the six gossip intervals for which a new node without seeds waits for members that look for it, before it founds a cluster. A node with seeds waits for all of them without a limit. Allowed: 1s to 1h."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  serve_while_syncing:
                    description: >-
                      Serves clients before the node has synced with its cluster after a start.
                      Responses can then contain old values.
                    type: boolean
                  session_wait:
                    description: "How long a request with a session (`Kvs-Session`) waits for writes that this node does not have yet, before it gets 503. Clients can ask for another time with `Prefer: wait=SECONDS`. Allowed: 0s to 5m."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  share_private_copies:
                    description: >-
                      Lets all readers of this store read the private keys that it has copied from a
                      hub or an edge, and not only their group. This is for a shared edge whose readers
                      are all anonymous.
                    type: boolean
                  store_name:
                    description: "Name of the store, such as `prod`, for the web console and for questions before changes: up to 63 letters, digits, `.`, `-` and `_`. Give all nodes of a cluster the same name, and each edge its own. Anyone who reaches the node can read it. Default: none."
                    type: string
                  sync_interval:
                    description: "Interval of digest comparisons with one other member after another. With more than four members, they are more frequent, so that each member has its turn within three intervals. Longer: less traffic, but writes that a replication stream missed are found later. Allowed: 1s to 1h."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  tamper_logging_enabled:
                    description: >-
                      Keeps a tamper-evident audit log of all changes and denied requests. Changes
                      while it is off are not logged.
                    type: boolean
                  token_max_ttl:
                    description: "Maximum lifetime of tokens. Allowed: 1m to 36500d."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  token_ttl:
                    description: "Default lifetime of tokens. Longer: fewer renewals, but a stolen token can be used for longer. Allowed: 1m to 30d."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  tombstone_retention:
                    description: "How long deleted and expired keys are known as such, for 404 responses and `_changes`. In a cluster, they are kept for longer while a member does not know of the deletion, so that it cannot restore the key. Longer: more disk space for deleted keys. Allowed: 1s to 36500d."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a duration such as 30s: a whole number and its unit, one of ms, s, m, h, d"
                      rule: self.matches('^[0-9]+(ms|s|m|h|d)$')
                  trusted_proxies:
                    description: >-
                      Addresses or networks of proxies whose X-Forwarded-For header is trusted. All
                      callers behind another proxy have the same address.
                    items:
                      type: string
                    type: array
                  write_buffer:
                    description: "Memory for writes that are not in sorted files yet. Larger: fewer and larger files, but a longer start after a crash. Allowed: 4MiB to 64GiB."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: "write a size such as 64MiB: a whole number and its unit, one of B, KiB, MiB, GiB, TiB"
                      rule: self.matches('^[0-9]+(B|KiB|MiB|GiB|TiB)$')
                type: object
              env:
                description: |-
                  Additional environment variables of the node's container. `SSL_CERT_FILE` has no effect together with
                  `caConfigMap`.
                items:
                  description: EnvVar represents an environment variable present in a Container.
                  properties:
                    name:
                      description: Name of the environment variable. Must be a C_IDENTIFIER.
                      maxLength: 1024
                      pattern: ^[ -<>-~]+$
                      type: string
                    value:
                      description: "Variable references $(VAR_NAME) are expanded using the previously defined environment variables in the container and any service environment variables. If a variable cannot be resolved, the reference in the input string will be unchanged. Double $$ are reduced to a single $, which allows for escaping the $(VAR_NAME) syntax: i.e. \"$$(VAR_NAME)\" will produce the string literal \"$(VAR_NAME)\". Escaped references will never be expanded, regardless of whether the variable exists or not. Defaults to \"\"."
                      type: string
                    valueFrom:
                      description: >-
                        Source for the environment variable's value. Cannot be used if value is not
                        empty.
                      properties:
                        configMapKeyRef:
                          description: Selects a key of a ConfigMap.
                          properties:
                            key:
                              description: The key to select.
                              maxLength: 253
                              pattern: ^[-._a-zA-Z0-9]+$
                              type: string
                            name:
                              description: "Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names"
                              maxLength: 253
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                              type: string
                            optional:
                              description: Specify whether the ConfigMap or its key must be defined
                              type: boolean
                          required:
                          - key
                          - name
                          type: object
                        fieldRef:
                          description: "Selects a field of the pod: supports metadata.name, metadata.namespace, `metadata.labels['<KEY>']`, `metadata.annotations['<KEY>']`, spec.nodeName, spec.serviceAccountName, status.hostIP, status.podIP, status.podIPs."
                          properties:
                            apiVersion:
                              description: Version of the schema the FieldPath is written in terms of, defaults to "v1".
                              enum:
                              - v1
                              - ""
                              type: string
                            fieldPath:
                              description: Path of the field to select in the specified API version.
                              maxLength: 512
                              type: string
                              x-kubernetes-validations:
                              - message: >-
                                  write metadata.name, metadata.namespace, metadata.uid, metadata.labels['NAME'],
                                  metadata.annotations['NAME'], spec.nodeName, spec.serviceAccountName,
                                  status.hostIP or status.podIP
                                rule: >-
                                  self.matches("^(metadata[.](name|namespace|uid|(labels|annotations)\\['[^']+'\\])|spec[.](nodeName|host|serviceAccountName)|status[.](hostIPs?|podIPs?))$")
                          required:
                          - fieldPath
                          type: object
                        resourceFieldRef:
                          description: "Selects a resource of the container: only resources limits and requests (limits.cpu, limits.memory, limits.ephemeral-storage, requests.cpu, requests.memory and requests.ephemeral-storage) are currently supported."
                          properties:
                            containerName:
                              description: "Container name: required for volumes, optional for env vars"
                              type: string
                            divisor:
                              description: Specifies the output format of the exposed resources, defaults to "1"
                              nullable: true
                              x-kubernetes-int-or-string: true
                            resource:
                              description: "Required: resource to select"
                              pattern: ^(limits|requests)[.](cpu|memory|ephemeral-storage|hugepages-.+)$
                              type: string
                          required:
                          - resource
                          type: object
                        secretKeyRef:
                          description: Selects a key of a secret in the pod's namespace
                          properties:
                            key:
                              description: The key of the secret to select from.  Must be a valid secret key.
                              maxLength: 253
                              pattern: ^[-._a-zA-Z0-9]+$
                              type: string
                            name:
                              description: "Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names"
                              maxLength: 253
                              pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                              type: string
                            optional:
                              description: Specify whether the Secret or its key must be defined
                              type: boolean
                          required:
                          - key
                          - name
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - message: write one of configMapKeyRef, fieldRef, resourceFieldRef and secretKeyRef
                        rule: "[has(self.configMapKeyRef), has(self.fieldRef), has(self.resourceFieldRef), has(self.secretKeyRef)].exists_one(is, is)"
                  required:
                  - name
                  type: object
                  x-kubernetes-validations:
                  - message: value and valueFrom exclude each other; leave one of them out
                    rule: "!has(self.valueFrom) || !has(self.value) || self.value == ''"
                maxItems: 64
                type: array
                x-kubernetes-validations:
                - message: >-
                    spec.env cannot set KVS__ variables; write settings below spec.config, by their
                    own names
                  rule: self.all(v, !v.name.startsWith('KVS__'))
                - message: spec.env has a variable twice; leave one of them out
                  rule: self.all(one, self.exists_one(other, other.name == one.name))
              fenced:
                description: |-
                  Ordinals of nodes to fence: their pods run, but open neither disk nor port. Nodes are stopped
                  one at a time, each once all others are in sync. A node removed from the list starts within two
                  minutes.
                items:
                  format: int32
                  maximum: 99.0
                  minimum: 0.0
                  type: integer
                maxItems: 16
                type: array
                x-kubernetes-list-type: set
              forget:
                description: |-
                  Ids of nodes that are lost for good, as in `status.members` or `status.membersWithoutPod`. Removes them
                  from the cluster, which otherwise waits for them. Data that only they had is lost.
                items:
                  maxLength: 36
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
                x-kubernetes-validations:
                - message: "spec.forget must contain ids of nodes, such as 0190b6f2-4c1e-7000-8000-000000000001, not names of pods: `kubectl kvs members` lists them"
                  rule: >-
                    self.all(id,
                    id.matches('^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$'))
              groups:
                description: |-
                  Groups of users. An existing group of the same name is taken over. A group that is removed from this list loses
                  its scopes and members. Other groups are not changed.
                items:
                  description: A group of users.
                  properties:
                    name:
                      description: Name of the group, as in `spec.groups` of a `KvsUser`.
                      maxLength: 512
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: "the group admin is built in, and names that begin with kvs-operator: are reserved; choose another name"
                        rule: self != 'admin' && !self.startsWith('kvs-operator:')
                    scopes:
                      description: Permissions of its members, such as `write:shop`.
                      items:
                        maxLength: 256
                        minLength: 1
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: set
                  required:
                  - name
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              hub:
                description: |-
                  Makes this cluster an edge: a store of its own that mirrors some prefixes of a hub. Adding or removing
                  it restarts the pods one by one.
                nullable: true
                properties:
                  key:
                    default: invitation
                    description: Key of the invitation in the Secret.
                    maxLength: 253
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "spec.hub.key must be a key of a Secret: letters, digits, hyphens, underscores and dots"
                      rule: self.matches('^[-._a-zA-Z0-9]+$')
                  secretName:
                    description: |-
                      Name of a Secret with the invitation that `kvs edge invite` prints at the hub. Changing its content
                      restarts no pod.
                    maxLength: 253
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "spec.hub.secretName must be a Secret's name: lower-case letters, digits, hyphens and dots"
                      rule: >-
                        self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                required:
                - secretName
                type: object
              identitySecret:
                description: |-
                  Name of a Secret with the cluster file under the key `cluster.kvs`, as `kvs cluster new` creates it
                  (default: the operator creates one).
                maxLength: 253
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "spec.identitySecret must be a Secret's name: lower-case letters, digits, hyphens and dots"
                  rule: >-
                    self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
              image:
                description: |-
                  Image of the node (default: the operator's own). After an upgrade of the operator, pods get the new
                  default with `kubectl kvs adopt` or with the next change that restarts them. Set it to pin a version.
                maxLength: 512
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: spec.image has a space or line break in it; write name:tag or name@digest
                  rule: "!self.matches('\\\\s')"
              imagePullPolicy:
                description: "When to pull the image: `Always`, `IfNotPresent` or `Never` (default: Kubernetes decides by the tag)."
                enum:
                - Always
                - IfNotPresent
                - Never
                nullable: true
                type: string
              imagePullSecrets:
                description: Secrets for pulling the image.
                items:
                  description: >-
                    LocalObjectReference contains enough information to let you locate the
                    referenced object inside the same namespace.
                  properties:
                    name:
                      description: "Name of the referent. This field is effectively required, but due to backwards compatibility is allowed to be empty. Instances of this type with an empty value here are almost certainly wrong. More info: https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#names"
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*)?$
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 16
                type: array
              inheritedMetadata:
                description: |-
                  Labels and annotations for every object of the cluster, including disks and pods, as some admission
                  policies require them. Changing them restarts the pods.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations.
                    maxProperties: 64
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        the name of an annotation has at most 63 letters, digits, hyphens, underscores
                        and dots, begins and ends with a letter or digit, and may follow a domain and a
                        slash, as example.org/team
                      rule: >-
                        self.all(k,
                        k.matches('(?i)^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: >-
                        kvs.kalzu.dev/… and the name, instance, component and managed-by of
                        app.kubernetes.io/ are the operator's own; choose others
                      rule: >-
                        self.all(k, !k.startsWith('kvs.kalzu.dev/') &&
                        !k.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))
                    - message: >-
                        deployment tools track their objects by this name, and may delete every object
                        that has it; leave it out
                      rule: >-
                        self.all(k,
                        !k.matches('^(argocd[.]argoproj[.]io/(instance|tracking-id)|(kustomize|helm)[.]toolkit[.]fluxcd[.]io/(name|namespace)|meta[.]helm[.]sh/.*|kubectl[.]kubernetes[.]io/last-applied-configuration)$'))
                  labels:
                    additionalProperties:
                      maxLength: 63
                      type: string
                      x-kubernetes-validations:
                      - message: >-
                          the value of a label has letters, digits, hyphens, underscores and dots, and
                          begins and ends with a letter or digit
                        rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$')
                    description: Labels, such as an admission policy requires them.
                    maxProperties: 64
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        the name of a label has at most 63 letters, digits, hyphens, underscores and
                        dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                        as example.org/team
                      rule: >-
                        self.all(k,
                        k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: >-
                        kvs.kalzu.dev/… and the name, instance, component and managed-by of
                        app.kubernetes.io/ are the operator's own; choose others
                      rule: >-
                        self.all(k, !k.startsWith('kvs.kalzu.dev/') &&
                        !k.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))
                    - message: >-
                        deployment tools track their objects by this name, and may delete every object
                        that has it; leave it out
                      rule: >-
                        self.all(k,
                        !k.matches('^(argocd[.]argoproj[.]io/(instance|tracking-id)|(kustomize|helm)[.]toolkit[.]fluxcd[.]io/(name|namespace)|meta[.]helm[.]sh/.*|kubectl[.]kubernetes[.]io/last-applied-configuration)$'))
                type: object
              mode:
                default: Running
                description: |-
                  `Running`: the operator keeps the cluster as the spec describes it. `Paused`: the cluster runs on, and
                  the operator updates its status but changes nothing. `Hibernated`: no pods run; disks and identity
                  stay, and all members remain members.
                enum:
                - Running
                - Paused
                - Hibernated
                type: string
              monitoring:
                default: false
                description: |-
                  Creates a ServiceMonitor, if its CRD is installed. It sends no token, so `metrics_public` must stay
                  on.
                type: boolean
              monitoringLabels:
                additionalProperties:
                  maxLength: 63
                  type: string
                  x-kubernetes-validations:
                  - message: >-
                      the value of a label has letters, digits, hyphens, underscores and dots, and
                      begins and ends with a letter or digit
                    rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$')
                description: >-
                  Additional labels of the ServiceMonitor, such as `release`, which Prometheus
                  may select by.
                maxProperties: 64
                type: object
                x-kubernetes-validations:
                - message: >-
                    the name of a label has at most 63 letters, digits, hyphens, underscores and
                    dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                    as example.org/team
                  rule: >-
                    self.all(k,
                    k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                - message: >-
                    kvs.kalzu.dev/… and the name, instance, component and managed-by of
                    app.kubernetes.io/ are the operator's own; choose others
                  rule: >-
                    self.all(k, !k.startsWith('kvs.kalzu.dev/') &&
                    !k.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))
              networkPolicy:
                default: true
                description: |-
                  Creates a NetworkPolicy that allows `allowedClients` to reach the client port, and only nodes and the
                  operator to reach the peer port.
                type: boolean
              nodeSelector:
                additionalProperties:
                  maxLength: 63
                  type: string
                  x-kubernetes-validations:
                  - message: >-
                      the value of a label has letters, digits, hyphens, underscores and dots, and
                      begins and ends with a letter or digit
                    rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$')
                description: Labels that machines must have to run pods.
                maxProperties: 64
                type: object
                x-kubernetes-validations:
                - message: >-
                    the name of a label has at most 63 letters, digits, hyphens, underscores and
                    dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                    as example.org/team
                  rule: >-
                    self.all(k,
                    k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
              ownerSite:
                description: |-
                  In a store with several sites: the site that writes `groups` and `quotas` (default: the site without
                  `spec.site.join`). The others only compare theirs with the store. Give all sites the same value.
                maxLength: 32
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: >-
                    the name of a site has lower-case letters, digits and hyphens, and no hyphen at
                    either end
                  rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
              podAnnotations:
                additionalProperties:
                  type: string
                description: Additional annotations of the pods.
                maxProperties: 64
                type: object
                x-kubernetes-validations:
                - message: >-
                    the name of an annotation has at most 63 letters, digits, hyphens, underscores
                    and dots, begins and ends with a letter or digit, and may follow a domain and a
                    slash, as example.org/team
                  rule: >-
                    self.all(k,
                    k.matches('(?i)^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                - message: >-
                    kvs.kalzu.dev/… and the name, instance, component and managed-by of
                    app.kubernetes.io/ are the operator's own; choose others
                  rule: >-
                    self.all(k, !k.startsWith('kvs.kalzu.dev/') &&
                    !k.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))
                - message: >-
                    kubernetes.io/config.mirror is for pods that a machine makes itself, and
                    AppArmor's annotation must name the container kvs
                  rule: >-
                    self.all(k, k != 'kubernetes.io/config.mirror' &&
                    (!k.startsWith('container.apparmor.security.beta.kubernetes.io/') || k.endsWith('/kvs')))
              podLabels:
                additionalProperties:
                  maxLength: 63
                  type: string
                  x-kubernetes-validations:
                  - message: >-
                      the value of a label has letters, digits, hyphens, underscores and dots, and
                      begins and ends with a letter or digit
                    rule: self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$')
                description: Additional labels of the pods.
                maxProperties: 64
                type: object
                x-kubernetes-validations:
                - message: >-
                    the name of a label has at most 63 letters, digits, hyphens, underscores and
                    dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                    as example.org/team
                  rule: >-
                    self.all(k,
                    k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                - message: >-
                    kvs.kalzu.dev/… and the name, instance, component and managed-by of
                    app.kubernetes.io/ are the operator's own; choose others
                  rule: >-
                    self.all(k, !k.startsWith('kvs.kalzu.dev/') &&
                    !k.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))
              priorityClassName:
                description: Priority class of the pods.
                maxLength: 253
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "spec.priorityClassName must be a PriorityClass's name: lower-case letters, digits, hyphens and dots"
                  rule: >-
                    self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
              quotas:
                description: |-
                  Quotas of prefixes. An existing quota of the same prefix is taken over. A quota that is removed from this list is
                  deleted. Other quotas are not changed.
                items:
                  description: Limits for the keys at and below a prefix.
                  properties:
                    maxBytes:
                      description: Maximum stored size including history, such as `1Gi`.
                      maxLength: 32
                      minimum: 0.0
                      nullable: true
                      pattern: ^[0-9]+([.][0-9]+)?([KMGTPE]i|[kMGTPE]|[eE][+]?[0-9]{1,2})?$
                      x-kubernetes-int-or-string: true
                    maxKeys:
                      description: Maximum number of keys.
                      format: int64
                      minimum: 0.0
                      nullable: true
                      type: integer
                    prefix:
                      description: The prefix, such as `shop`, or `/` for all keys.
                      maxLength: 512
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: >-
                          write a prefix such as shop/carts, without * and without a slash at either end,
                          or / for all keys
                        rule: self.matches('^(/|[^/*]+(/[^/*]+)*)$')
                  required:
                  - prefix
                  type: object
                  x-kubernetes-validations:
                  - message: a quota needs maxBytes, maxKeys or both
                    rule: has(self.maxBytes) || has(self.maxKeys)
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - prefix
                x-kubernetes-list-type: map
              replicas:
                default: 3
                description: |-
                  Number of nodes. Each node stores all data: more nodes serve more reads and survive more failures, but
                  add no capacity. When scaling down, nodes leave one by one, the highest first, each once the others
                  have all its data. Up to 50 nodes are supported, and a cluster cannot be scaled up beyond that.
                format: int32
                maximum: 100.0
                minimum: 1.0
                type: integer
                x-kubernetes-validations:
                - message: "spec.replicas cannot be 0: to stop all pods and keep their disks, set spec.mode to Hibernated"
                  rule: self != 0
                - message: "spec.replicas cannot grow beyond 50: larger clusters are not tested"
                  rule: self <= 50 || self <= oldSelf
              resources:
                description: |-
                  CPU and memory of each pod. A node can take about 550 MiB. With a memory limit below about 900 MiB, it makes its
                  caches and buffers smaller, unless `config` sets them.
                nullable: true
                properties:
                  limits:
                    additionalProperties:
                      maxLength: 32
                      x-kubernetes-int-or-string: true
                      x-kubernetes-validations:
                      - message: it is not a quantity; write a number and a unit, such as 500m or 1Gi
                        rule: isQuantity(string(self))
                      - message: it is negative; leave the sign out
                        rule: "!string(self).startsWith('-')"
                    description: Resources that the pod may use at most.
                    maxProperties: 8
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        write cpu, memory, ephemeral-storage, hugepages-SIZE, or the name of a device
                        with its domain
                      rule: >-
                        self.all(name, name in ['cpu', 'memory', 'ephemeral-storage'] ||
                        name.startsWith('hugepages-') ||
                        name.matches('^[a-z0-9][-a-z0-9.]*/[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: >-
                        a pod cannot run with less than 1Mi of memory or ephemeral-storage; write a
                        size such as 512Mi, since 512 means bytes and 512m means thousandths of a byte
                      rule: "['memory', 'ephemeral-storage'].all(name, !(name in self) || !isQuantity(string(self[name])) || quantity(string(self[name])).compareTo(quantity('0')) <= 0 || quantity(string(self[name])).compareTo(quantity('1Mi')) >= 0)"
                  requests:
                    additionalProperties:
                      maxLength: 32
                      x-kubernetes-int-or-string: true
                      x-kubernetes-validations:
                      - message: it is not a quantity; write a number and a unit, such as 500m or 1Gi
                        rule: isQuantity(string(self))
                      - message: it is negative; leave the sign out
                        rule: "!string(self).startsWith('-')"
                    description: "Resources that a machine must have available, such as `cpu: 500m` and `memory: 1Gi`."
                    maxProperties: 8
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        write cpu, memory, ephemeral-storage, hugepages-SIZE, or the name of a device
                        with its domain
                      rule: >-
                        self.all(name, name in ['cpu', 'memory', 'ephemeral-storage'] ||
                        name.startsWith('hugepages-') ||
                        name.matches('^[a-z0-9][-a-z0-9.]*/[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                type: object
                x-kubernetes-validations:
                - message: >-
                    spec.resources.requests has more of something than spec.resources.limits; raise
                    the limit, or request less
                  rule: "!has(self.requests) || !has(self.limits) || ['cpu', 'memory', 'ephemeral-storage'].all(name, !(name in self.requests) || !(name in self.limits) || !isQuantity(string(self.requests[name])) || !isQuantity(string(self.limits[name])) || quantity(string(self.requests[name])).compareTo(quantity(string(self.limits[name]))) <= 0)"
                - message: >-
                    what spec.resources.requests has beside cpu, memory and ephemeral-storage must
                    be the same in spec.resources.limits
                  rule: "!has(self.requests) || self.requests.all(name, name in ['cpu', 'memory', 'ephemeral-storage'] || has(self.limits) && name in self.limits && string(self.requests[name]) == string(self.limits[name]))"
              rollout:
                default:
                  timeoutMinutes: 10
                description: How changes are rolled out.
                properties:
                  canary:
                    description: |-
                      Number of pods that get a change first; the others wait for `kubectl kvs promote` (default: no
                      canary).
                    format: int32
                    maximum: 100.0
                    minimum: 1.0
                    nullable: true
                    type: integer
                  override:
                    description: Skips a safety check for a limited time.
                    nullable: true
                    properties:
                      expires:
                        description: >-
                          Expiry, such as `2026-01-31T12:00:00Z`. Required, so that an override cannot be
                          forgotten.
                        format: date-time
                        type: string
                        x-kubernetes-validations:
                        - message: spec.rollout.override.expires must be before the year 9999
                          rule: self < timestamp('9999-01-01T00:00:00Z')
                      gate:
                        description: |-
                          Check to skip. `Agreement`: all nodes have synced with each other, so that a restarted node's data is
                          available elsewhere. `Readiness`: also that all other nodes are ready; a restart may then leave no
                          node that serves.
                        enum:
                        - Agreement
                        - Readiness
                        type: string
                    required:
                    - expires
                    - gate
                    type: object
                  timeoutMinutes:
                    default: 10
                    description: >-
                      Minutes that a step may take before the condition `Degraded` becomes true. The
                      step continues.
                    format: int32
                    maximum: 1440.0
                    minimum: 1.0
                    type: integer
                type: object
              rotation:
                default: 0
                description: |-
                  Raise this number to rotate the cluster's secret and the key that signs tokens. This takes some
                  minutes and no restart; existing tokens stay valid. Lowering the number, or raising it to an earlier
                  value, has no effect.
                format: int32
                minimum: 0.0
                type: integer
              service:
                default:
                  perPod: false
                  type: ClusterIP
                description: Service for clients.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: >-
                      Annotations of the Service, such as options of the cloud provider's load
                      balancer.
                    maxProperties: 64
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        the name of an annotation has at most 63 letters, digits, hyphens, underscores
                        and dots, begins and ends with a letter or digit, and may follow a domain and a
                        slash, as example.org/team
                      rule: >-
                        self.all(k,
                        k.matches('(?i)^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: names that begin with kvs.kalzu.dev/ are the operator's own; choose others
                      rule: self.all(k, !k.startsWith('kvs.kalzu.dev/'))
                  perPod:
                    default: false
                    description: >-
                      Also creates a Service of the same type for each pod, for clients that stay
                      with one node.
                    type: boolean
                  type:
                    default: ClusterIP
                    description: |-
                      `ClusterIP`: reachable within the Kubernetes cluster. `NodePort`: on a port of every machine.
                      `LoadBalancer`: through a load balancer of the cloud provider.
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "the annotation service.beta.kubernetes.io/load-balancer-source-ranges is for spec.service.type: LoadBalancer alone"
                  rule: >-
                    self.type == 'LoadBalancer' || !has(self.annotations) ||
                    !('service.beta.kubernetes.io/load-balancer-source-ranges' in self.annotations)
              site:
                description: |-
                  Makes this cluster one site of a store that spans several Kubernetes clusters or regions. Adding it
                  restarts the pods one by one.
                nullable: true
                properties:
                  address:
                    description: |-
                      The `host:port` at which other sites reach this one, for `kubectl kvs invite` (default: the address of
                      the load balancer).
                    maxLength: 259
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: write a host and a port, such as kvs.fra.example.org:9081 or [2001:db8::1]:9081
                      rule: >-
                        self.matches('^([A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?|\\[[0-9A-Fa-f:.]+\\]):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$')
                  allowedNetworks:
                    description: |-
                      Networks that may open links, such as `203.0.113.0/24` (default: all). They apply to the load balancer
                      and to the NetworkPolicy. A link always requires the cluster's secret.
                    items:
                      maxLength: 64
                      type: string
                      x-kubernetes-validations:
                      - message: write an address and the length of the network's prefix, such as 10.0.0.0/8
                        rule: isCIDR(self)
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: set
                  join:
                    default: false
                    description: |-
                      Copies the data from another site, and never starts an empty store. All sites but the first one need it,
                      and the first one gets `config.join_only` instead.
                    type: boolean
                  links:
                    description: |-
                      Addresses of other sites, as `host:port`. Only one of two sites needs the address of the other. Changing
                      them restarts no pod.
                    items:
                      maxLength: 259
                      type: string
                      x-kubernetes-validations:
                      - message: write a host and a port, such as kvs.fra.example.org:9081 or [2001:db8::1]:9081
                        rule: >-
                          self.matches('^([A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?|\\[[0-9A-Fa-f:.]+\\]):([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$')
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: set
                  name:
                    description: Name of this site, such as `fra`. Each site of a store needs its own.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        the name of a site has lower-case letters, digits and hyphens, and no hyphen at
                        either end
                      rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                    - message: "spec.site.name cannot change: the other sites know the members by it"
                      rule: self == oldSelf
                  service:
                    description: "Creates the Service `NAME-link`, which other sites dial (default: none, so this site only dials out)."
                    nullable: true
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: |-
                          Annotations of the Service, such as options of the cloud provider's load balancer. AWS's controller creates an
                          internal one, unless `service.beta.kubernetes.io/aws-load-balancer-scheme` is `internet-facing`.
                        maxProperties: 64
                        type: object
                        x-kubernetes-validations:
                        - message: >-
                            the name of an annotation has at most 63 letters, digits, hyphens, underscores
                            and dots, begins and ends with a letter or digit, and may follow a domain and a
                            slash, as example.org/team
                          rule: >-
                            self.all(k,
                            k.matches('(?i)^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                        - message: >-
                            kvs.kalzu.dev/… and the name, instance, component and managed-by of
                            app.kubernetes.io/ are the operator's own; choose others
                          rule: >-
                            self.all(k, !k.startsWith('kvs.kalzu.dev/') &&
                            !k.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))
                      loadBalancerClass:
                        description: |-
                          The controller that provides the load balancer, such as `service.k8s.aws/nlb` (default: that of the cloud
                          provider). Kubernetes cannot change it for an existing load balancer, so delete the Service after a change.
                        maxLength: 317
                        minLength: 1
                        nullable: true
                        type: string
                      nodePort:
                        description: |-
                          The port on every machine, from the range that your Kubernetes allows (default: any free one). With it, the
                          address stays the same if the Service is created again.
                        format: int32
                        maximum: 65535.0
                        minimum: 1.0
                        nullable: true
                        type: integer
                      type:
                        description: "`LoadBalancer`, `NodePort`, or `ClusterIP` behind a TCP proxy of your own."
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    required:
                    - type
                    type: object
                    x-kubernetes-validations:
                    - message: "spec.site.service.loadBalancerClass needs type: LoadBalancer"
                      rule: "!has(self.loadBalancerClass) || self.type == 'LoadBalancer'"
                    - message: "spec.site.service.nodePort needs type: NodePort or LoadBalancer"
                      rule: "!has(self.nodePort) || self.type != 'ClusterIP'"
                required:
                - name
                type: object
              storage:
                description: Disks of the nodes.
                properties:
                  backupClaim:
                    description: |-
                      Name of an existing `PersistentVolumeClaim` for backups, which needs `ReadWriteMany` for several nodes.
                      Nodes mount it at `/backups`, and `config.backup_target` defaults to `/backups/CLUSTER`. Changing it
                      restarts the pods. The operator never deletes this claim.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "spec.storage.backupClaim must be a claim's name: lower-case letters, digits, hyphens and dots"
                      rule: >-
                        self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                  retain:
                    default: Retain
                    description: |-
                      What happens to disks that are no longer needed. `Retain`: they stay, and a cluster with the same name
                      reuses them. `DeleteOnScaleDown`: the disk of a node that has left is deleted once all other nodes are
                      proven to have its data. `Delete`: the same, and all disks and the identity are deleted with the
                      KvsCluster.
                    enum:
                    - Retain
                    - DeleteOnScaleDown
                    - Delete
                    type: string
                  size:
                    description: |-
                      Size of each disk, such as `10Gi`. At least 512Mi, of which a node keeps 256 MiB free. It can grow if
                      the storage class has `allowVolumeExpansion` (`kubectl get sc`), and shrink to the size of the largest
                      existing disk, `status.capacity`.
                    maxLength: 32
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: spec.storage.size is not a quantity; write a number and a unit, such as 10Gi
                      rule: isQuantity(self)
                    - message: spec.storage.size is less than 512Mi, the least that a node can work with
                      rule: "!isQuantity(self) || quantity(self).compareTo(quantity('512Mi')) >= 0"
                  storageClassName:
                    description: |-
                      Storage class (default: the default class when the disks are created). It cannot change once there are
                      disks. To move to another class, create a cluster with another name; a cluster with the same name
                      reuses the existing disks.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "spec.storage.storageClassName must be a StorageClass's name: lower-case letters, digits, hyphens and dots"
                      rule: >-
                        self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                required:
                - size
                type: object
              tls:
                default:
                  mode: Auto
                description: TLS for clients.
                properties:
                  allowPlainHttp:
                    description: |-
                      Whether nodes also accept plain HTTP from other pods, in which tokens and values are not encrypted (default: only
                      with the mode `Off`).
                    nullable: true
                    type: boolean
                  mode:
                    default: Auto
                    description: |-
                      `Auto`: HTTPS with certificates from the store's own CA. `Secret`: HTTPS with the certificate in `secretName`.
                      `Off`: clients get an address with plain HTTP, as behind a service mesh.
                    enum:
                    - Auto
                    - Secret
                    - "Off"
                    type: string
                  secretName:
                    description: |-
                      Name of a Secret with `tls.crt` and `tls.key`, as cert-manager creates it. Clients get its `ca.crt`. Nodes reload a new
                      certificate without a restart.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: "spec.tls.secretName must be a Secret's name: lower-case letters, digits, hyphens and dots"
                      rule: >-
                        self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                type: object
                x-kubernetes-validations:
                - message: >-
                    spec.tls.mode is Secret, so spec.tls.secretName must name a Secret with tls.crt
                    and tls.key
                  rule: self.mode != 'Secret' || has(self.secretName)
                - message: "spec.tls.secretName has no effect unless spec.tls.mode is Secret; write mode: Secret, or leave the name out"
                  rule: self.mode == 'Secret' || !has(self.secretName)
                - message: "spec.tls.mode is Off, so clients need plain HTTP; write mode: Auto, or allowPlainHttp: true"
                  rule: self.mode != 'Off' || !has(self.allowPlainHttp) || self.allowPlainHttp
                - message: "the clients of this cluster use plain HTTP: set spec.tls.allowPlainHttp to true until they have moved to TLS, or keep spec.tls.mode: Off"
                  rule: oldSelf.mode != 'Off' || self.mode == 'Off' || has(self.allowPlainHttp)
              tolerations:
                description: Taints that pods tolerate.
                items:
                  description: >-
                    The pod this Toleration is attached to tolerates any taint that matches the
                    triple <key,value,effect> using the matching operator <operator>.
                  properties:
                    effect:
                      description: >-
                        Effect indicates the taint effect to match. Empty means match all taint
                        effects. When specified, allowed values are NoSchedule, PreferNoSchedule and NoExecute.
                      enum:
                      - ""
                      - NoSchedule
                      - PreferNoSchedule
                      - NoExecute
                      type: string
                    key:
                      description: >-
                        Key is the taint key that the toleration applies to. Empty means match all
                        taint keys. If the key is empty, operator must be Exists; this combination means to
                        match all values and all keys.
                      pattern: >-
                        ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                      type: string
                    operator:
                      description: >-
                        Operator represents a key's relationship to the value. Valid operators are
                        Exists and Equal. Defaults to Equal. Exists is equivalent to wildcard for value, so
                        that a pod can tolerate all taints of a particular category.
                      pattern: ^(Equal|Exists|Lt|Gt)?$
                      type: string
                    tolerationSeconds:
                      description: >-
                        TolerationSeconds represents the period of time the toleration (which must be
                        of effect NoExecute, otherwise this field is ignored) tolerates the taint. By
                        default, it is not set, which means tolerate the taint forever (do not evict). Zero
                        and negative values will be treated as 0 (evict immediately) by the system.
                      format: int64
                      type: integer
                    value:
                      description: >-
                        Value is the taint value the toleration matches to. If the operator is Exists,
                        the value should be empty, otherwise just a regular string.
                      pattern: ^-?([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                      type: string
                  type: object
                  x-kubernetes-validations:
                  - message: without a key the operator must be Exists, which tolerates every taint
                    rule: >-
                      has(self.key) && self.key != '' || has(self.operator) && self.operator ==
                      'Exists'
                  - message: "the operator Exists takes no value; leave it out, or write operator: Equal"
                    rule: "!has(self.operator) || self.operator != 'Exists' || !has(self.value) || self.value == ''"
                  - message: "tolerationSeconds is for effect: NoExecute alone"
                    rule: "!has(self.tolerationSeconds) || has(self.effect) && self.effect == 'NoExecute'"
                maxItems: 64
                type: array
              topologySpread:
                description: |-
                  Topology spread constraints (default: over machines and zones where possible). An empty list leaves it
                  to the scheduler. A constraint without `labelSelector` applies to the pods of this cluster.
                items:
                  description: >-
                    TopologySpreadConstraint specifies how to spread matching pods among the given
                    topology.
                  properties:
                    labelSelector:
                      description: >-
                        LabelSelector is used to find matching pods. Pods that match this label
                        selector are counted to determine the number of pods in their corresponding topology
                        domain.
                      properties:
                        matchExpressions:
                          description: >-
                            matchExpressions is a list of label selector requirements. The requirements are
                            ANDed.
                          items:
                            description: >-
                              A label selector requirement is a selector that contains values, a key, and an
                              operator that relates the key and values.
                            properties:
                              key:
                                description: key is the label key that the selector applies to.
                                pattern: >-
                                  ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                                type: string
                              operator:
                                description: >-
                                  operator represents a key's relationship to a set of values. Valid operators
                                  are In, NotIn, Exists and DoesNotExist.
                                type: string
                              values:
                                description: >-
                                  values is an array of string values. If the operator is In or NotIn, the values
                                  array must be non-empty. If the operator is Exists or DoesNotExist, the values
                                  array must be empty. This array is replaced during a strategic merge patch.
                                items:
                                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                                  type: string
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                            x-kubernetes-validations:
                            - message: "write operator: In or NotIn with values, or Exists or DoesNotExist without"
                              rule: "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)"
                          maxItems: 64
                          type: array
                        matchLabels:
                          additionalProperties:
                            pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                            type: string
                          description: >-
                            matchLabels is a map of {key,value} pairs. A single {key,value} in the
                            matchLabels map is equivalent to an element of matchExpressions, whose key field is
                            "key", the operator is "In", and the values array contains only "value". The
                            requirements are ANDed.
                          maxProperties: 64
                          type: object
                          x-kubernetes-validations:
                          - message: >-
                              the name of a label has at most 63 letters, digits, hyphens, underscores and
                              dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                              as example.org/team
                            rule: >-
                              self.all(k,
                              k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                      type: object
                    matchLabelKeys:
                      description: |-
                        MatchLabelKeys is a set of pod label keys to select the pods over which spreading will be calculated. The keys are used to lookup values from the incoming pod labels, those key-value labels are ANDed with labelSelector to select the group of existing pods over which spreading will be calculated for the incoming pod. The same key is forbidden to exist in both MatchLabelKeys and LabelSelector. MatchLabelKeys cannot be set when LabelSelector isn't set. Keys that don't exist in the incoming pod labels will be ignored. A null or empty list means only match against labelSelector.

                        This is a beta field and requires the MatchLabelKeysInPodTopologySpread feature gate to be enabled (enabled by default).
                      items:
                        pattern: >-
                          ^(([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)$
                        type: string
                      maxItems: 64
                      type: array
                    maxSkew:
                      description: "MaxSkew describes the degree to which pods may be unevenly distributed. When `whenUnsatisfiable=DoNotSchedule`, it is the maximum permitted difference between the number of matching pods in the target topology and the global minimum. The global minimum is the minimum number of matching pods in an eligible domain or zero if the number of eligible domains is less than MinDomains. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 2/2/1: In this case, the global minimum is 1. | zone1 | zone2 | zone3 | |  P P  |  P P  |   P   | - if MaxSkew is 1, incoming pod can only be scheduled to zone3 to become 2/2/2; scheduling it onto zone1(zone2) would make the ActualSkew(3-1) on zone1(zone2) violate MaxSkew(1). - if MaxSkew is 2, incoming pod can be scheduled onto any zone. When `whenUnsatisfiable=ScheduleAnyway`, it is used to give higher precedence to topologies that satisfy it. It's a required field. Default value is 1 and 0 is not allowed."
                      format: int32
                      minimum: 1.0
                      type: integer
                    minDomains:
                      description: |-
                        MinDomains indicates a minimum number of eligible domains. When the number of eligible domains with matching topology keys is less than minDomains, Pod Topology Spread treats "global minimum" as 0, and then the calculation of Skew is performed. And when the number of eligible domains with matching topology keys equals or greater than minDomains, this value has no effect on scheduling. As a result, when the number of eligible domains is less than minDomains, scheduler won't schedule more than maxSkew Pods to those domains. If value is nil, the constraint behaves as if MinDomains is equal to 1. Valid values are integers greater than 0. When value is not nil, WhenUnsatisfiable must be DoNotSchedule.

                        For example, in a 3-zone cluster, MaxSkew is set to 2, MinDomains is set to 5 and pods with the same labelSelector spread as 2/2/2: | zone1 | zone2 | zone3 | |  P P  |  P P  |  P P  | The number of domains is less than 5(MinDomains), so "global minimum" is treated as 0. In this situation, new pod with the same labelSelector cannot be scheduled, because computed skew will be 3(3 - 0) if new Pod is scheduled to any of the three zones, it will violate MaxSkew.
                      format: int32
                      minimum: 1.0
                      type: integer
                    nodeAffinityPolicy:
                      description: |-
                        NodeAffinityPolicy indicates how we will treat Pod's nodeAffinity/nodeSelector when calculating pod topology spread skew. Options are: - Honor: only nodes matching nodeAffinity/nodeSelector are included in the calculations. - Ignore: nodeAffinity/nodeSelector are ignored. All nodes are included in the calculations.

                        If this value is nil, the behavior is equivalent to the Honor policy.
                      enum:
                      - Honor
                      - Ignore
                      type: string
                    nodeTaintsPolicy:
                      description: |-
                        NodeTaintsPolicy indicates how we will treat node taints when calculating pod topology spread skew. Options are: - Honor: nodes without taints, along with tainted nodes for which the incoming pod has a toleration, are included. - Ignore: node taints are ignored. All nodes are included.

                        If this value is nil, the behavior is equivalent to the Ignore policy.
                      enum:
                      - Honor
                      - Ignore
                      type: string
                    topologyKey:
                      description: >-
                        TopologyKey is the key of node labels. Nodes that have a label with this key
                        and identical values are considered to be in the same topology. We consider each
                        <key, value> as a "bucket", and try to put balanced number of pods into each
                        bucket. We define a domain as a particular instance of a topology. Also, we define an
                        eligible domain as a domain whose nodes meet the requirements of
                        nodeAffinityPolicy and nodeTaintsPolicy. e.g. If TopologyKey is "kubernetes.io/hostname", each
                        Node is a domain of that topology. And, if TopologyKey is
                        "topology.kubernetes.io/zone", each zone is a domain of that topology. It's a required field.
                      maxLength: 317
                      minLength: 1
                      type: string
                    whenUnsatisfiable:
                      description: |-
                        WhenUnsatisfiable indicates how to deal with a pod if it doesn't satisfy the spread constraint. - DoNotSchedule (default) tells the scheduler not to schedule it. - ScheduleAnyway tells the scheduler to schedule the pod in any location,
                          but giving higher precedence to topologies that would help reduce the
                          skew.
                        A constraint is considered "Unsatisfiable" for an incoming pod if and only if every possible node assignment for that pod would violate "MaxSkew" on some topology. For example, in a 3-zone cluster, MaxSkew is set to 1, and pods with the same labelSelector spread as 3/1/1: | zone1 | zone2 | zone3 | | P P P |   P   |   P   | If WhenUnsatisfiable is set to DoNotSchedule, incoming pod can only be scheduled to zone2(zone3) to become 3/2/1(3/1/2) as ActualSkew(2-1) on zone2(zone3) satisfies MaxSkew(1). In other words, the cluster can still be imbalanced, but scheduler won't make it *more* imbalanced. It's a required field.
                      enum:
                      - DoNotSchedule
                      - ScheduleAnyway
                      type: string
                  required:
                  - maxSkew
                  - topologyKey
                  - whenUnsatisfiable
                  type: object
                  x-kubernetes-validations:
                  - message: "minDomains is for whenUnsatisfiable: DoNotSchedule alone"
                    rule: "!has(self.minDomains) || self.whenUnsatisfiable == 'DoNotSchedule'"
                  - message: matchLabelKeys names a label that the labelSelector has already; leave it out
                    rule: "!has(self.matchLabelKeys) || self.matchLabelKeys.all(k, has(self.labelSelector) ? !has(self.labelSelector.matchLabels) || !(k in self.labelSelector.matchLabels) : !k.startsWith('app.kubernetes.io/'))"
                maxItems: 16
                nullable: true
                type: array
                x-kubernetes-validations:
                - message: >-
                    spec.topologySpread has two constraints of the same topologyKey and
                    whenUnsatisfiable; make one of them
                  rule: >-
                    self.all(one, self.exists_one(other, other.topologyKey == one.topologyKey &&
                    other.whenUnsatisfiable == one.whenUnsatisfiable))
            required:
            - storage
            type: object
            x-kubernetes-validations:
            - message: "spec.identitySecret cannot change: it identifies the cluster. To rotate, change the content of the Secret; for another identity, create another KvsCluster"
              rule: >-
                has(self.identitySecret) == has(oldSelf.identitySecret) &&
                (!has(self.identitySecret) || self.identitySecret == oldSelf.identitySecret)
            - message: "spec.bootstrap cannot change: it only applies to a new cluster. To restore another backup, create another KvsCluster"
              rule: >-
                has(self.bootstrap) == has(oldSelf.bootstrap) && (!has(self.bootstrap) ||
                self.bootstrap == oldSelf.bootstrap)
            - message: "spec.bootstrap.fromBackup needs spec.identitySecret: a Secret with the cluster file of the cluster that the backup is of, under the key cluster.kvs"
              rule: "!has(self.bootstrap) || has(self.identitySecret)"
            - message: "spec.rotation only applies to the Secret that the operator creates: omit it with spec.identitySecret, and rotate the secret in that with `kvs cluster rotate`"
              rule: "!has(self.identitySecret) || self.rotation == 0"
            - message: "spec.site.join cannot change: only a new KvsCluster can join the store of other sites"
              rule: (has(self.site) && self.site.join) == (has(oldSelf.site) && oldSelf.site.join)
            - message: "spec.site.join needs spec.identitySecret with the cluster file of the other sites, and excludes spec.bootstrap: `kubectl kvs invite` prints such a manifest"
              rule: "!has(self.site) || !self.site.join || has(self.identitySecret) && !has(self.bootstrap)"
            - message: "spec.rotation would lock the other sites out: rotate the secret at all sites with `kvs cluster rotate`"
              rule: "!has(self.site) || self.rotation <= oldSelf.rotation"
            - message: "spec.hub and spec.site exclude each other: a hub can span sites, but an edge is a store in one place"
              rule: "!has(self.hub) || !has(self.site)"
            - message: spec.fenced must contain ordinals from 0 to spec.replicas - 1
              rule: "!has(self.fenced) || self.fenced.all(ordinal, ordinal < self.replicas)"
            - message: spec.rollout.canary must not exceed spec.replicas
              rule: "!has(self.rollout.canary) || self.rollout.canary <= self.replicas"
          status:
            default:
              observedGeneration: 0
            description: "Observed state and current operation. It has no values that change continuously: those are metrics."
            nullable: true
            properties:
              capacity:
                description: >-
                  Size of the largest disk, `0` without disks. `spec.storage.size` can be lowered
                  to this.
                maxLength: 32
                nullable: true
                type: string
              conditions:
                description: |-
                  `Ready`, `Available`, `Progressing`, `Degraded`, `Converged`, `StorageReady`, `Paused`, `UpdateAvailable`,
                  `Initialized`, `BackedUp`; and while they apply, `FoundedApart`, `StoreKept`, `RestoreSkipped`, `ReplacementSkipped`,
                  `MemberWithoutPod`, `OverrideExpired`, `MonitoringSkipped`, `UnsupportedSize`, `RemoteMember`, `Linked`,
                  `PlainHttp`, `TlsUnavailable`, `UsersOrphaned`.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              declared:
                description: >-
                  The groups and quotas that the operator removes once they are no longer in the
                  spec.
                items:
                  description: An entry of `spec.groups` or `spec.quotas`.
                  properties:
                    kind:
                      description: "`Group` or `Quota`."
                      enum:
                      - Group
                      - Quota
                      type: string
                    name:
                      description: Name of the group, or prefix of the quota.
                      type: string
                  required:
                  - kind
                  - name
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              endpoint:
                description: URL for clients within the Kubernetes cluster.
                nullable: true
                type: string
              lastBackup:
                description: The newest backup that a node has made, on request or on a schedule.
                nullable: true
                properties:
                  name:
                    description: Name of the backup, for `kvs backup restore`.
                    type: string
                  time:
                    description: Time of its snapshot.
                    format: date-time
                    type: string
                required:
                - name
                - time
                type: object
              links:
                description: The links between this site and others.
                items:
                  description: A link to another site, or an attempt to open one.
                  properties:
                    address:
                      description: The address that this site dials. It is missing if the other site dials.
                      nullable: true
                      type: string
                    error:
                      description: Why the link does not work.
                      nullable: true
                      type: string
                    gateway:
                      description: The node of this site that has the link, while it works.
                      nullable: true
                      type: string
                    site:
                      description: The other site, once it has answered.
                      nullable: true
                      type: string
                    up:
                      description: Whether the link works.
                      type: boolean
                  required:
                  - up
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              members:
                description: Nodes by ordinal.
                items:
                  description: A node as the operator last saw it.
                  properties:
                    node:
                      description: Id of the node, which is stored on its disk.
                      nullable: true
                      type: string
                    ordinal:
                      description: Number in the name of its pod.
                      format: int32
                      type: integer
                    problem:
                      description: Why it does not serve, refuses writes, or is not in sync.
                      nullable: true
                      type: string
                    state:
                      description: Whether its data is up to date.
                      enum:
                      - InSync
                      - Behind
                      - Unknown
                      type: string
                    version:
                      description: Version of the node.
                      nullable: true
                      type: string
                  required:
                  - ordinal
                  - state
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - ordinal
                x-kubernetes-list-type: map
              membersWithoutPod:
                description: >-
                  Members that no pod runs, such as after the loss of a disk. `spec.forget`
                  removes them.
                items:
                  description: A member that only the other members report.
                  properties:
                    name:
                      description: Name of its former pod.
                      nullable: true
                      type: string
                    node:
                      description: Id of the node.
                      type: string
                  required:
                  - node
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              message:
                description: Most important condition, as a sentence.
                nullable: true
                type: string
              observedGeneration:
                description: Generation of the spec that the status refers to.
                format: int64
                nullable: true
                type: integer
              operation:
                description: Operation in progress.
                nullable: true
                properties:
                  kind:
                    description: Such as `Rollout` or `ScaleDown`.
                    type: string
                  since:
                    description: When this step became the next one.
                    format: date-time
                    type: string
                  step:
                    description: Such as `restart pod 2`.
                    type: string
                required:
                - kind
                - since
                - step
                type: object
              otherSites:
                description: The other sites of the store.
                items:
                  description: Another site of the store.
                  properties:
                    connected:
                      description: Whether its writes arrive, over one link or through one other site.
                      type: boolean
                    members:
                      description: Number of its members.
                      format: int32
                      type: integer
                    name:
                      description: Name of the site.
                      type: string
                  required:
                  - connected
                  - members
                  - name
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              plan:
                description: Next steps, in order.
                items:
                  description: A step that is not done yet.
                  properties:
                    cause:
                      description: The same in a form that the operator reads, and that may change in any release.
                      nullable: true
                      type: string
                    since:
                      description: When it was blocked.
                      format: date-time
                      nullable: true
                      type: string
                    step:
                      description: Description of the step.
                      type: string
                    waitsFor:
                      description: What the step is blocked by.
                      nullable: true
                      type: string
                  required:
                  - step
                  type: object
                type: array
                x-kubernetes-list-type: atomic
              readyReplicas:
                default: 0
                description: Number of ready pods.
                format: int32
                type: integer
              replicas:
                default: 0
                description: Number of pods.
                format: int32
                type: integer
              selector:
                description: Label selector of the pods, for autoscalers.
                nullable: true
                type: string
              state:
                description: "The conditions in one word: `Settled`, `Progressing`, `Degraded`, `Unlinked`, `Paused`, `Hibernated` or `Down`."
                nullable: true
                type: string
              template:
                description: Hash of the active pod template, for `kvs.kalzu.dev/promote`.
                nullable: true
                type: string
              version:
                description: Version of the nodes, if all have the same.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: KvsCluster
        type: object
        x-kubernetes-validations:
        - message: >-
            metadata.name has more than 40 characters; choose a shorter one, since the
            names of pods and disks are made from it
          rule: size(self.metadata.name) <= 40
        - message: >-
            metadata.name must begin with a letter and have only lower-case letters, digits
            and hyphens, since Services are named after it
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: "spec.site cannot be removed while the store has other sites: remove those first, with `kvs cluster remove --site NAME`"
          rule: >-
            has(self.spec.site) || !has(oldSelf.spec.site) || !has(oldSelf.status) ||
            !has(oldSelf.status.otherSites)
        - fieldPath: .spec.storage.size
          message: "spec.storage.size cannot be less than the largest disk has, status.capacity: Kubernetes cannot shrink a volume"
          rule: >-
            self.spec.storage.size == oldSelf.spec.storage.size ||
            !isQuantity(self.spec.storage.size) || !isQuantity(oldSelf.spec.storage.size) ||
            quantity(self.spec.storage.size).compareTo(quantity(oldSelf.spec.storage.size)) >= 0 ||
            has(oldSelf.status) && has(oldSelf.status.capacity) &&
            quantity(self.spec.storage.size).compareTo(quantity(oldSelf.status.capacity)) >= 0
        - fieldPath: .spec.storage.storageClassName
          message: >-
            spec.storage.storageClassName cannot change once there are disks; create a
            KvsCluster with another name and move the data there
          rule: >-
            has(self.spec.storage.storageClassName) ==
            has(oldSelf.spec.storage.storageClassName) && (!has(self.spec.storage.storageClassName) ||
            self.spec.storage.storageClassName == oldSelf.spec.storage.storageClassName) ||
            has(self.spec.storage.storageClassName) && has(oldSelf.status) && has(oldSelf.status.capacity) &&
            oldSelf.status.capacity == '0'
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
---
# Made by `make manifests` from the operator's types. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kvsbackups.kvs.kalzu.dev
spec:
  group: kvs.kalzu.dev
  names:
    categories:
    - all
    kind: KvsBackup
    plural: kvsbackups
    singular: kvsbackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.backup
      name: Backup
      type: string
    - jsonPath: .status.size
      name: Bytes
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.encrypted
      name: Encrypted
      type: boolean
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: One backup of a KvsCluster. Deleting a KvsBackup leaves the backup where it is.
        properties:
          spec:
            description: |-
              One backup of a `KvsCluster`, made once by one of its nodes, to the `backup_target` of the cluster's
              `config`.
            properties:
              cluster:
                description: Name of the `KvsCluster` in this namespace.
                maxLength: 40
                minLength: 1
                type: string
            required:
            - cluster
            type: object
            x-kubernetes-validations:
            - message: "spec cannot change: a KvsBackup is a single backup, which may exist already. For another one, create another KvsBackup"
              rule: self == oldSelf
          status:
            description: Progress and result of a backup.
            nullable: true
            properties:
              asked:
                description: >-
                  When the node was asked, by its own clock. A backup that it started since is
                  this one.
                format: date-time
                nullable: true
                type: string
              backup:
                description: Name of the backup, for `kvs backup restore`.
                nullable: true
                type: string
              encrypted:
                description: Whether it is encrypted for the `backup_recipients` of the cluster's `config`.
                nullable: true
                type: boolean
              finished:
                description: When the backup succeeded or failed.
                format: date-time
                nullable: true
                type: string
              member:
                description: Pod whose node makes the backup.
                nullable: true
                type: string
              message:
                description: What the backup waits for, or why it failed.
                nullable: true
                type: string
              node:
                description: Id of that node.
                nullable: true
                type: string
              phase:
                default: Pending
                description: Current phase.
                enum:
                - Pending
                - Starting
                - Running
                - Succeeded
                - Failed
                type: string
              size:
                description: Size in bytes.
                format: int64
                nullable: true
                type: integer
              started:
                description: Time of the snapshot.
                format: date-time
                nullable: true
                type: string
              target:
                description: "Location: `s3://BUCKET/PREFIX`, or a folder in the pod of the member."
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: KvsBackup
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
# Made by `make manifests` from the operator's types. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kvsbackupschedules.kvs.kalzu.dev
spec:
  group: kvs.kalzu.dev
  names:
    categories:
    - all
    kind: KvsBackupSchedule
    plural: kvsbackupschedules
    singular: kvsbackupschedule
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .spec.suspend
      name: Suspend
      type: boolean
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.lastSuccess
      name: Succeeded
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.next
      name: Next
      priority: 1
      type: string
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Recurring backups of a KvsCluster, one at a time.
        properties:
          spec:
            description: Recurring backups of a `KvsCluster`. Creates a `KvsBackup` each time.
            properties:
              cluster:
                description: Name of the `KvsCluster` in this namespace.
                maxLength: 40
                minLength: 1
                type: string
              keep:
                default: 7
                description: |-
                  Number of finished `KvsBackup`s to keep. Deleting one does not delete the backup itself: a node keeps
                  its newest seven backups, and all that are younger than `backup_retention` (default: 7 days).
                format: int32
                maximum: 100.0
                minimum: 1.0
                type: integer
              schedule:
                description: |-
                  Schedule as five cron fields: minute, hour, day of month, month, day of week. `0 3 * * *` runs at 03:00 UTC
                  every day, and `CRON_TZ=Europe/Helsinki 0 3 * * *` at 03:00 in that time zone. Missed runs are made up for once.
                maxLength: 128
                minLength: 9
                type: string
                x-kubernetes-validations:
                - message: "spec.schedule must be five cron fields in UTC, as in `0 3 * * *`: minute 0-59, hour 0-23, day of the month 1-31, month 1-12, day of the week 0-7; each *, a number, a range a-b, either with a step /n, or a list of those with commas. For another time zone, begin with its name, as in `CRON_TZ=Europe/Helsinki 0 3 * * *`"
                  rule: >-
                    self.matches('^ *(CRON_TZ=[-+_/A-Za-z0-9]+
                    +)?([*]|([0-5]?[0-9])(-([0-5]?[0-9]))?)(/[1-9][0-9]?)?(,([*]|([0-5]?[0-9])(-([0-5]?[0-9]))?)(/[1-9][0-9]?)?)*
                    +([*]|([01]?[0-9]|2[0-3])(-([01]?[0-9]|2[0-3]))?)(/[1-9][0-9]?)?(,([*]|([01]?[0-9]|2[0-3])(-([01]?[0-9]|2[0-3]))?)(/[1-9][0-9]?)?)* +([*]|(0?[1-9]|[12][0-9]|3[01])(-(0?[1-9]|[12][0-9]|3[01]))?)(/[1-9][0-9]?)?(,([*]|(0?[1-9]|[12][0-9]|3[01])(-(0?[1-9]|[12][0-9]|3[01]))?)(/[1-9][0-9]?)?)* +([*]|(0?[1-9]|1[0-2]|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))(-(0?[1-9]|1[0-2]|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)))?)(/[1-9][0-9]?)?(,([*]|(0?[1-9]|1[0-2]|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec))(-(0?[1-9]|1[0-2]|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)))?)(/[1-9][0-9]?)?)* +([*]|([0-7]|(?i:sun|mon|tue|wed|thu|fri|sat))(-([0-7]|(?i:sun|mon|tue|wed|thu|fri|sat)))?)(/[1-9][0-9]?)?(,([*]|([0-7]|(?i:sun|mon|tue|wed|thu|fri|sat))(-([0-7]|(?i:sun|mon|tue|wed|thu|fri|sat)))?)(/[1-9][0-9]?)?)* *$')
              suspend:
                default: false
                description: Suspends the schedule. Runs missed meanwhile are made up for once.
                type: boolean
            required:
            - cluster
            - schedule
            type: object
            x-kubernetes-validations:
            - message: "spec.cluster cannot change: its KvsBackups are of that cluster. Create another KvsBackupSchedule"
              rule: self.cluster == oldSelf.cluster
          status:
            default:
              observedGeneration: 0
            description: State of a schedule.
            nullable: true
            properties:
              conditions:
                description: "`Ready`: whether the schedule is active and the last backup succeeded."
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              last:
                description: When the last `KvsBackup` was created.
                format: date-time
                nullable: true
                type: string
              lastSuccess:
                description: When the last successful backup finished.
                format: date-time
                nullable: true
                type: string
              message:
                description: Most important condition, as a sentence.
                nullable: true
                type: string
              next:
                description: When the next backup is due.
                format: date-time
                nullable: true
                type: string
              observedGeneration:
                description: Generation of the spec that the status refers to.
                format: int64
                nullable: true
                type: integer
              running:
                description: Name of the unfinished `KvsBackup`.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: KvsBackupSchedule
        type: object
        x-kubernetes-validations:
        - message: >-
            metadata.name has more than 52 characters; choose a shorter one, since the
            names of KvsBackups are made from it
          rule: size(self.metadata.name) <= 52
    served: true
    storage: true
    subresources:
      status: {}
---
# Made by `make manifests` from the operator's types. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kvsusers.kvs.kalzu.dev
spec:
  group: kvs.kalzu.dev
  names:
    categories:
    - all
    kind: KvsUser
    plural: kvsusers
    singular: kvsuser
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.user
      name: User
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .spec.token.secretName
      name: Secret
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          A user of a KvsCluster. Deleting a KvsUser ends the access that it gave. The
          user stays, and owns its keys again when the KvsUser returns.
        properties:
          spec:
            description: >-
              A user of a `KvsCluster`, with a token in a Secret or authenticated by a pod's
              ServiceAccount.
            properties:
              adopt:
                default: false
                description: |-
                  Takes over an existing user with this name. Scopes and groups are replaced. The user keeps them when
                  the `KvsUser` is deleted, unless a `KvsUser` has created it.
                type: boolean
              cluster:
                description: Name of the `KvsCluster` in this namespace.
                maxLength: 40
                minLength: 1
                type: string
              groups:
                description: >-
                  Groups of the user, such as those in `spec.groups` of the cluster. Removes the
                  user from all other groups.
                items:
                  maxLength: 512
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
                x-kubernetes-validations:
                - message: "spec.groups are names of groups: visible ASCII characters and single spaces between them; after a colon also others"
                  rule: self.all(g, g.matches('^[!-~]+( [!-~]+)*(:\\S+( \\S+)*)?$'))
              ownerSite:
                description: |-
                  In a store with several sites: the site that creates and changes the user (default: the site
                  without `spec.site.join`). The others only issue their own tokens.
                maxLength: 32
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: >-
                    the name of a site has lower-case letters, digits and hyphens, and no hyphen at
                    either end
                  rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
              scopes:
                description: |-
                  Permissions of the user: `read`, `write` or `delete`, for all keys or below one, such as
                  `write:shop/carts`; or scopes of administrators.
                items:
                  maxLength: 256
                  minLength: 1
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
                x-kubernetes-validations:
                - message: >-
                    spec.scopes are read, write or delete, each alone or with a key, as
                    write:home/room; admin:users:…, admin:groups:…, admin:tokens:…, admin:resources:…,
                    admin:cluster:…, admin:backups:…, admin:audit:read; or * for a whole last part
                  rule: >-
                    self.all(s,
                    s.matches('^([*]|(read|write|delete)(:.+)?|admin:([*]|(users|groups):([*]|create|read|update|delete)|tokens:([*]|create|read|revoke)|resources:([*]|(read|update)(:.+)?)|cluster:([*]|read|update)|backups:([*]|create|read|delete|download)|audit:([*]|read)))$'))
              serviceAccount:
                description: |-
                  ServiceAccount whose pods are this user. They authenticate with the token that Kubernetes issues them,
                  which requires `kubernetes` in the `config` of the cluster.
                nullable: true
                properties:
                  name:
                    description: Name of the ServiceAccount.
                    maxLength: 105
                    minLength: 1
                    type: string
                  namespace:
                    description: "Namespace of the ServiceAccount (default: that of the `KvsUser`)."
                    maxLength: 63
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - name
                type: object
              token:
                description: "Keeps a valid token in a Secret, and renews it before it expires (default: no token)."
                nullable: true
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: >-
                      Annotations of the Secret, for example for a tool that copies it to other
                      namespaces.
                    maxProperties: 64
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        the name of an annotation has at most 63 letters, digits, hyphens, underscores
                        and dots, begins and ends with a letter or digit, and may follow a domain and a
                        slash, as example.org/team
                      rule: >-
                        self.all(k,
                        k.matches('(?i)^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: >-
                        kvs.kalzu.dev/… and the name, instance, component and managed-by of
                        app.kubernetes.io/ are the operator's own; choose others
                      rule: >-
                        self.all(k, !k.startsWith('kvs.kalzu.dev/') &&
                        !k.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))
                  labels:
                    additionalProperties:
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                      type: string
                    description: Labels of the Secret.
                    maxProperties: 64
                    type: object
                    x-kubernetes-validations:
                    - message: >-
                        the name of a label has at most 63 letters, digits, hyphens, underscores and
                        dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                        as example.org/team
                      rule: >-
                        self.all(k,
                        k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                    - message: >-
                        kvs.kalzu.dev/… and the name, instance, component and managed-by of
                        app.kubernetes.io/ are the operator's own; choose others
                      rule: >-
                        self.all(k, !k.startsWith('kvs.kalzu.dev/') &&
                        !k.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))
                  secretName:
                    description: |-
                      Name of the Secret, which must not exist yet. It gets the keys `token`, `url` with the address of the
                      cluster, and `ca.crt` with the cluster's CA. For `envFrom`, it has the same as `KVS_SECRET_TOKEN`,
                      `KVS_SECRET_URL` and `KVS_SECRET_CA`.
                    maxLength: 253
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: "spec.token.secretName must be a Secret's name: lower-case letters, digits, hyphens and dots"
                      rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                  ttl:
                    default: 24h
                    description: |-
                      Lifetime of a token. It is renewed when a third is left, so programs must read the Secret again before
                      the token expires.
                    maxLength: 5
                    minLength: 2
                    type: string
                    x-kubernetes-validations:
                    - message: spec.token.ttl must be 10m or more, in minutes, hours or days, as 90m, 24h or 7d
                      rule: self.matches('^([1-9][0-9]{1,3}m|[1-9][0-9]{0,3}h|[1-9][0-9]{0,2}d)$')
                required:
                - secretName
                type: object
              userName:
                description: "Name of the user in the cluster (default: the name of the `KvsUser`)."
                maxLength: 512
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: >-
                    spec.userName must be visible ASCII characters and single spaces between them;
                    after a colon also others
                  rule: self.matches('^[!-~]+( [!-~]+)*(:\\S+( \\S+)*)?$')
                - message: >-
                    root is the cluster's own first user; choose another name, and give it the
                    scope * if it is to do everything
                  rule: self != 'root'
            required:
            - cluster
            type: object
            x-kubernetes-validations:
            - message: spec.cluster cannot change, since the user exists there. Create another KvsUser
              rule: self.cluster == oldSelf.cluster
            - message: "spec.userName cannot change: keys belong to the user and not to the name. Create another KvsUser"
              rule: >-
                has(self.userName) == has(oldSelf.userName) && (!has(self.userName) ||
                self.userName == oldSelf.userName)
            - message: "spec.serviceAccount cannot change: keys belong to the user and not to the name. Create another KvsUser"
              rule: >-
                has(self.serviceAccount) == has(oldSelf.serviceAccount) &&
                (!has(self.serviceAccount) || self.serviceAccount == oldSelf.serviceAccount)
            - message: "spec.token.secretName cannot change: programs that read the Secret would keep an old token. Create another KvsUser"
              rule: "!has(oldSelf.token) || (has(self.token) && self.token.secretName == oldSelf.token.secretName)"
            - message: "spec.userName and spec.serviceAccount exclude each other: a ServiceAccount has its name already"
              rule: "!has(self.userName) || !has(self.serviceAccount)"
            - message: "spec.token has no effect with spec.serviceAccount: its pods use the token that Kubernetes gives them. Omit one of them"
              rule: "!has(self.token) || !has(self.serviceAccount)"
          status:
            default:
              observedGeneration: 0
            description: State of a user.
            nullable: true
            properties:
              conditions:
                description: "`Ready`: whether the user in the cluster matches the spec."
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              message:
                description: Why the user is not ready.
                nullable: true
                type: string
              observedGeneration:
                description: Generation of the spec that the status refers to.
                format: int64
                nullable: true
                type: integer
              tokenEnds:
                description: When the token in the Secret expires.
                format: date-time
                nullable: true
                type: string
              user:
                description: Name of the user in the cluster.
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: KvsUser
        type: object
        x-kubernetes-validations:
        - message: >-
            metadata.name has more than 63 characters; choose a shorter one, and write a
            longer user's name into spec.userName
          rule: size(self.metadata.name) <= 63
        - message: >-
            root is the cluster's own first user; choose another name, and give it the
            scope * if it is to do everything
          rule: >-
            self.metadata.name != 'root' || has(self.spec.userName) ||
            has(self.spec.serviceAccount)
    served: true
    storage: true
    subresources:
      status: {}
---
# Made by `make manifests` from the operator's types. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    helm.sh/resource-policy: keep
  name: kvsconfigmaps.kvs.kalzu.dev
spec:
  group: kvs.kalzu.dev
  names:
    categories:
    - all
    kind: KvsConfigMap
    plural: kvsconfigmaps
    singular: kvsconfigmap
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .spec.prefix
      name: Prefix
      type: string
    - jsonPath: .spec.kind
      name: Kind
      type: string
    - jsonPath: .status.keys
      name: Keys
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.lastChange
      name: Changed
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.deployment.id
      name: Deployment
      priority: 1
      type: string
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: >-
          Keeps a ConfigMap or Secret equal to the keys below a prefix of a KvsCluster,
          or the other way round.
        properties:
          spec:
            description: >-
              Keeps a `ConfigMap` or Secret equal to the keys below a prefix of a
              `KvsCluster`, or the other way round.
            properties:
              adopt:
                default: false
                description: |-
                  Takes over what exists already: with `source: cluster` the object, otherwise the keys
                  below the prefix. Its content is replaced. The object then stays when the `KvsConfigMap` is deleted.
                type: boolean
              annotations:
                additionalProperties:
                  type: string
                description: Annotations of the object. Those that you remove here stay on it.
                maxProperties: 64
                type: object
                x-kubernetes-validations:
                - message: >-
                    the name of an annotation has at most 63 letters, digits, hyphens, underscores
                    and dots, begins and ends with a letter or digit, and may follow a domain and a
                    slash, as example.org/team
                  rule: >-
                    self.all(k,
                    k.matches('(?i)^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                - message: >-
                    kvs.kalzu.dev/… and the name, instance, component and managed-by of
                    app.kubernetes.io/ are the operator's own; choose others
                  rule: >-
                    self.all(k, !k.startsWith('kvs.kalzu.dev/') &&
                    !k.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))
              apply:
                description: "Options for `source: files`."
                nullable: true
                properties:
                  allowMassDelete:
                    default: false
                    description: Accepts that more than half of the keys are deleted.
                    type: boolean
                  allowWiderAccess:
                    default: false
                    description: Accepts modes by which more users can read existing keys and their history.
                    type: boolean
                  stage:
                    description: "Name of a stage in `kvs-apply.yaml`, which must have `spec.prefix` (default: the only stage with that prefix)."
                    maxLength: 100
                    minLength: 1
                    nullable: true
                    type: string
                type: object
              cluster:
                description: Name of the `KvsCluster` in this namespace.
                maxLength: 40
                minLength: 1
                type: string
              items:
                description: |-
                  The keys to include, with their names in the object (default: all keys; `a/b` has the name `a.b`). With
                  `source: files`, `key` is the path of a file.
                items:
                  description: A key and its name in the object.
                  properties:
                    key:
                      description: The key below the prefix, such as `database/url`.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[^/_][^/]*(/[^/_][^/]*)*$
                      type: string
                    name:
                      description: Its name in the object, such as `DATABASE_URL`.
                      maxLength: 253
                      minLength: 1
                      pattern: ^[-._a-zA-Z0-9]+$
                      type: string
                  required:
                  - key
                  - name
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              kind:
                default: ConfigMap
                description: "Kind of the object: `ConfigMap` or `Secret`. Secret and private keys are copied only into a Secret."
                enum:
                - ConfigMap
                - Secret
                type: string
              labels:
                additionalProperties:
                  pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                  type: string
                description: Labels of the object. Those that you remove here stay on it.
                maxProperties: 64
                type: object
                x-kubernetes-validations:
                - message: >-
                    the name of a label has at most 63 letters, digits, hyphens, underscores and
                    dots, begins and ends with a letter or digit, and may follow a domain and a slash,
                    as example.org/team
                  rule: >-
                    self.all(k,
                    k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$'))
                - message: >-
                    kvs.kalzu.dev/… and the name, instance, component and managed-by of
                    app.kubernetes.io/ are the operator's own; choose others
                  rule: >-
                    self.all(k, !k.startsWith('kvs.kalzu.dev/') &&
                    !k.matches('^app[.]kubernetes[.]io/(name|instance|component|managed-by)$'))
              name:
                description: |-
                  Name of the object (default: the name of the `KvsConfigMap`). With `source: cluster` it must not exist
                  yet. With the other sources, the name can change.
                maxLength: 253
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: "spec.name must be the name of a ConfigMap or Secret: lower-case letters, digits, hyphens and dots"
                  rule: >-
                    self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
              ownerSite:
                description: |-
                  In a store with several sites: the site that writes the keys with `source: configMap` or `files` (default: the site
                  without `spec.site.join`).
                maxLength: 32
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: >-
                    the name of a site has lower-case letters, digits and hyphens, and no hyphen at
                    either end
                  rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
              prefix:
                description: >-
                  Prefix of the keys, such as `shop/config`. A value of the prefix itself is not
                  included.
                maxLength: 1024
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: "spec.prefix must be a key, such as shop/config: segments between single slashes, which do not begin with an underscore"
                  rule: >-
                    self.matches('^[^/_][^/]*(/[^/_][^/]*){0,63}$') &&
                    !self.matches('(^|/)[.][.]?(/|$)') && !self.matches('\\p{Cc}')
              secretType:
                description: "Type of the Secret, such as `kubernetes.io/tls` (default: `Opaque`, or the type that an adopted Secret has)."
                maxLength: 253
                minLength: 1
                nullable: true
                type: string
              source:
                default: cluster
                description: |-
                  `cluster`: the object has what the keys have. `configMap`: the keys have what the object has, also if
                  its kind is Secret. `files`: the same, but its entries are files for `kvs apply`, with a `kvs-apply.yaml`.
                enum:
                - cluster
                - configMap
                - files
                type: string
            required:
            - cluster
            - prefix
            type: object
            x-kubernetes-validations:
            - message: >-
                spec.kind and spec.source cannot change, except from configMap to files. Create
                another KvsConfigMap
              rule: >-
                self.kind == oldSelf.kind && (self.source == oldSelf.source || oldSelf.source
                == 'configMap' && self.source == 'files')
            - message: "spec.name cannot change: programs would keep reading the old object. Create another KvsConfigMap"
              rule: >-
                self.source != 'cluster' || (has(self.name) == has(oldSelf.name) &&
                (!has(self.name) || self.name == oldSelf.name))
            - message: "spec.cluster and spec.prefix cannot change with source: configMap or files, since the keys written so far would stay. Create another KvsConfigMap"
              rule: >-
                self.source == 'cluster' || self.cluster == oldSelf.cluster && self.prefix ==
                oldSelf.prefix
            - message: "spec.labels, spec.annotations and spec.secretType have no effect with source: configMap or files, which only reads the object. Omit them"
              rule: >-
                self.source == 'cluster' || !has(self.labels) && !has(self.annotations) &&
                !has(self.secretType)
            - message: "spec.apply is for source: files"
              rule: "!has(self.apply) || self.source == 'files'"
            - message: "spec.secretType is for kind: Secret"
              rule: "!has(self.secretType) || self.kind == 'Secret'"
            - message: "spec.secretType cannot change: Kubernetes keeps the type of a Secret. Create another KvsConfigMap"
              rule: >-
                has(self.secretType) == has(oldSelf.secretType) && (!has(self.secretType) ||
                self.secretType == oldSelf.secretType)
          status:
            default:
              observedGeneration: 0
            description: State of a `KvsConfigMap`.
            nullable: true
            properties:
              conditions:
                description: |-
                  `Ready`: whether object and keys are equal, and there is at least one key. If the object is the source, `Stalled`
                  says that it was refused, and `Delivered` whether all nodes and edges have confirmed it.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              deployment:
                description: The deployment that last made the keys equal to the object.
                nullable: true
                properties:
                  awaited:
                    description: The first ten nodes and edges that have not confirmed it.
                    items:
                      type: string
                    type: array
                  edges:
                    description: The same for the edges that pull keys of the prefix.
                    type: string
                  id:
                    description: Its id in `kvs deployment list`.
                    type: string
                  nodes:
                    description: How many nodes have confirmed it, such as `2/3`.
                    type: string
                  sites:
                    additionalProperties:
                      type: string
                    description: The same for the nodes of each site.
                    type: object
                required:
                - edges
                - id
                - nodes
                type: object
              keys:
                description: Number of keys that were last copied.
                format: int32
                nullable: true
                type: integer
              lastChange:
                description: >-
                  When the operator last changed the object, or the keys if the object is their
                  source.
                format: date-time
                nullable: true
                type: string
              message:
                description: Why object and keys may differ.
                nullable: true
                type: string
              notAtomic:
                description: Why the last change was written key by key, if it could not be a deployment.
                nullable: true
                type: string
              observedGeneration:
                description: Generation of the spec that the status refers to.
                format: int64
                nullable: true
                type: integer
            type: object
        required:
        - spec
        title: KvsConfigMap
        type: object
    served: true
    storage: true
    subresources:
      status: {}
{{- end }}
