{{/*
The defaults of these parts are here and not in values.yaml, because `helm upgrade --reuse-values` ignores new defaults there.
*/}}

{{/*
Two pods cannot open the same data directory, so with hostPath the old one stops first. An update whose pods do not start
then takes a machine out of service, and must reach only one. Without hostPath, the old pods keep serving, and a second slot
is harmless. It lets the update pass a dead machine, which the DaemonSet controller counts against the limit.
*/}}
{{- define "edge.updateStrategy" -}}
type: RollingUpdate
{{- if .Values.hostPath }}
rollingUpdate: { maxSurge: 0, maxUnavailable: 1 }
{{- else }}
rollingUpdate: { maxSurge: 2, maxUnavailable: 0 }
{{- end }}
{{- end }}

{{/* These nodes have the label of Linux, but would keep a pod of a DaemonSet pending. */}}
{{- define "edge.affinity" -}}
nodeAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    nodeSelectorTerms:
    - matchExpressions:
      - { key: eks.amazonaws.com/compute-type, operator: NotIn, values: [fargate] }
      - { key: type, operator: NotIn, values: [virtual-kubelet] }
{{- end }}

{{/*
Kubernetes never relabels a hostPath, so SELinux denies writes to it by the usual type of containers. Cilium's DaemonSet has
the same options. The fixed level lets a pod read the files of its predecessor. Machines without SELinux ignore both.
*/}}
{{- define "edge.securityContext" -}}
{{- if .Values.hostPath -}}
runAsUser: 0
seLinuxOptions: { type: spc_t, level: s0 }
{{- else -}}
runAsNonRoot: true
{{- end }}
{{- end }}

{{/*
The source of the volume with the hub's authority and address, if there is one. It leaves out tokens and private keys. It is
optional, since either key may be missing: the Secret of a KvsUser has no authority until the hub uses TLS.
*/}}
{{- define "edge.connection" -}}
{{- $hub := .Values.hub }}
{{- $items := list (dict "key" ($hub.caKey | default "ca.crt") "path" "ca.crt") (dict "key" "url" "path" "url") | toJson }}
{{- if and $hub.connectionSecret $hub.connectionConfigMap }}
{{- fail "set only one of hub.connectionSecret and hub.connectionConfigMap" }}
{{- else if $hub.connectionSecret -}}
secret: { secretName: {{ $hub.connectionSecret | quote }}, optional: true, items: {{ $items }} }
{{- else if $hub.connectionConfigMap -}}
configMap: { name: {{ $hub.connectionConfigMap | quote }}, optional: true, items: {{ $items }} }
{{- end }}
{{- end }}
