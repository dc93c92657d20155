{{- include "quiesce.fillSections" . -}}
{{- /* The configuration is a Secret, because a DSN in it may have a password. */ -}}
apiVersion: v1
kind: Secret
metadata: {{- include "quiesce.metadata" (dict "root" . "suffix" "-config") | nindent 2 }}
stringData:
  node.yaml: | {{- include "quiesce.config" . | nindent 4 }}

{{- $own := dict }}
{{- range $entry, $secret := .Values.secrets }}
{{- if kindIs "string" $secret }}
{{- $_ := set $own $entry (b64enc $secret) }}
{{- end }}
{{- end }}
{{- with $own }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "quiesce.metadata" (dict "root" $ "suffix" "-secrets") | nindent 2 }}
data: {{ toJson . }}
{{- end }}

{{- if not .Values.clusterKey.existingSecret }}
{{- $new := randBytes 32 | replace "+" "-" | replace "/" "_" | trimSuffix "=" | printf "qk1.%s\n" }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace (include "quiesce.keySecret" .) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "quiesce.metadata" (dict "root" . "suffix" "-key") | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep} # it outlives the release, as the volumes do
immutable: true # helm template makes a new key each time, and Kubernetes must refuse to replace this one with it
data:
  cluster.key: {{ dig "data" "cluster.key" (b64enc $new) $kept }}
{{- end }}
