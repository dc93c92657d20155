{{- include "quiesce.fillSections" . -}}
{{- /* The image has no shell, so each command has a Job. Helm runs them in turn, and its error names the one that fails. */ -}}
{{- /* The first one waits for the cluster, with a command that only a leader answers. */ -}}
{{ include "quiesce.job" (dict "root" . "title" "await-leader" "weight" 0 "args" (list "service" "ls")) }}

{{- if or .Values.services .Values.caches .Values.application }}
{{- $args := list "apply" "--file=/etc/quiesce/application.json" "--secrets=/etc/quiesce/secrets" "--yes" }}
{{- if .Values.application }}{{ $args = append $args "--file=/etc/quiesce/application.yaml" }}{{ end }}
---
{{ include "quiesce.job" (dict "root" . "title" "apply" "weight" 1 "args" $args "applies" true) }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "quiesce.metadata" (dict "root" . "suffix" "-application") | nindent 2 }}
data:
  application.json: {{ dict "name" .Release.Name "caches" .Values.caches "services" .Values.services | toPrettyJson | toJson }}
  {{- with .Values.application }}
  application.yaml: {{ toJson . }}
  {{- end }}
{{- end }}
