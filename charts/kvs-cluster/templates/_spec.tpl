{{/*
Removes empty maps in place. Server-side apply turns a map that loses its last entry into null, which the API server
refuses. Lists stay as they are, since an empty selector in them has a meaning. `affinity` and `resources` may be null,
and removing them would change the pod template.
*/}}
{{- define "cluster.removeEmptyMaps" -}}
{{- range $name, $value := . }}
{{- if kindIs "map" $value }}
{{- include "cluster.removeEmptyMaps" $value }}
{{- if not (or $value (has $name (list "affinity" "resources"))) }}
{{- $_ := unset $ $name }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
