{{/* The three charts have the same copy of this file, since subcharts share their definitions. */}}

{{/*
The default is the same in a subchart, because a new name would replace the objects of existing releases. Each chart leads to
a ServiceAccount of this name, so it must be unique. `.Release` is the only map in which subcharts can see each other.
*/}}
{{- define "kvs.name" -}}
{{- $name := .Values.name | default .Release.Name }}
{{- $key := print "kvs.kalzu.dev/" $name }}
{{- $owner := get .Release $key | default .Template.BasePath }}
{{- if ne $owner .Template.BasePath }}
{{- fail (printf "%s and %s both name their objects %s: set the value `name` of the one that is not installed yet" (dir $owner) (dir .Template.BasePath) $name) }}
{{- end }}
{{- $_ := set .Release $key $owner }}
{{- $name }}
{{- end }}

{{/* Flux appends "+" and a commit or digest to the version. Pods must not have this label, or each commit would restart them. */}}
{{- define "kvs.chart" -}}
{{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." }}
{{- end }}
