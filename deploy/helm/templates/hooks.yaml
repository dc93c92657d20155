{{- include "quiesce.fillSections" . -}}
{{- /* The image has no shell, so each command has a Job. Helm runs them in turn, and its error names the one that fails. */ -}}
{{- /* The first one waits for the cluster, with a command that only a leader answers. */ -}}
{{ include "quiesce.job" (dict "root" . "title" "await-leader" "weight" 0 "args" (list "service" "ls")) }}

{{- range $service, $settings := .Values.services }}
{{- $args := concat (list "service" "set") (include "quiesce.flags" $settings | fromJsonArray) (list "--" $service) }}
---
{{ include "quiesce.job" (dict "root" $ "title" (print "service-" $service) "weight" 2 "args" $args) }}
{{- end }}

{{- $mappings := dict }}
{{- range $cache, $settings := .Values.caches }}
{{- $job := dict "root" $ "title" (print "cache-" $cache) "weight" 3 "dsn" $settings.trigger_dsn_secret }}
{{- $flags := include "quiesce.flags" (omit $settings "mapping" "trigger_dsn_secret") | fromJsonArray }}
{{- with $settings.mapping }}
{{- $_ := set $mappings $cache . }}
{{- $_ = set $job "mapping" $cache }}
{{- $flags = append $flags "--file=/etc/quiesce/mapping.yaml" }}
{{- end }}
{{- $_ := set $job "args" (concat (list "cache" "add" "--no-refill") $flags (list "--" $cache)) }}
---
{{ include "quiesce.job" $job }}
{{- end }}

{{- with $mappings }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "quiesce.metadata" (dict "root" $ "suffix" "-mappings") | nindent 2 }}
data: {{ toJson . }}
{{- end }}
