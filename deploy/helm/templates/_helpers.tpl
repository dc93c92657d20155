{{/* Puts back the sections that a user has left empty, as in "caches:". Helm removes those from the values. */}}
{{- define "quiesce.fillSections" -}}
{{- range $section := list "clusterKey" "secrets" "sources" "targets" "settings" "services" "caches" "podLabels" "podAnnotations" -}}
{{- $_ := set $.Values $section (get $.Values $section | default dict) -}}
{{- end -}}
{{- end -}}

{{/* Returns .text as the name of an object, with at most .max characters. A text that has to change gets a hash, so that it stays unique. */}}
{{- define "quiesce.objectName" -}}
{{- $name := regexReplaceAll "[^a-z0-9]+" (lower .text) "-" | trunc .max | trimSuffix "-" -}}
{{- if eq $name .text -}}
{{ $name }}
{{- else -}}
{{ trunc (int (sub .max 9)) $name | trimSuffix "-" }}-{{ sha256sum .text | trunc 8 }}
{{- end -}}
{{- end -}}

{{/* Returns the name of the StatefulSet and its Service, with which all other names begin. */}}
{{- define "quiesce.name" -}}
{{- $text := hasPrefix "quiesce" .Release.Name | ternary .Release.Name (print "quiesce-" .Release.Name) -}}
{{ include "quiesce.objectName" (dict "text" $text "max" 40) }}
{{- end -}}

{{/* Returns what follows the name of a pod in its host name. It resolves in every namespace. */}}
{{- define "quiesce.domain" -}}
{{ include "quiesce.name" . }}.{{ .Release.Namespace }}.svc
{{- end -}}

{{/* Returns the value of QUIESCE_ADDRS. */}}
{{- define "quiesce.addrs" -}}
{{- range $i := until (int .Values.replicas) -}}
{{ if $i }},{{ end }}{{ include "quiesce.name" $ }}-{{ $i }}.{{ include "quiesce.domain" $ }}:7400
{{- end -}}
{{- end -}}

{{- define "quiesce.labels" -}}
app.kubernetes.io/name: quiesce
app.kubernetes.io/instance: {{ toJson .Release.Name }}
{{- end -}}

{{- define "quiesce.nodeLabels" -}}
{{ include "quiesce.labels" . }}
app.kubernetes.io/component: node
{{- end -}}

{{/* Returns the metadata of an object whose name has .suffix. .root is the chart's context. */}}
{{- define "quiesce.metadata" -}}
name: {{ include "quiesce.name" .root }}{{ .suffix }}
namespace: {{ toJson .root.Release.Namespace }}
labels: {{- include "quiesce.labels" .root | nindent 2 }}
{{- end -}}

{{- define "quiesce.keySecret" -}}
{{ .Values.clusterKey.existingSecret | default (print (include "quiesce.name" .) "-key") }}
{{- end -}}

{{/* Returns the name and key of the Secret that has the entry .entry of the value secrets. */}}
{{- define "quiesce.secretRef" -}}
{{- $secret := get .root.Values.secrets .entry -}}
{{- if kindIs "map" $secret -}}
{{ toJson (dict "name" $secret.existingSecret "key" $secret.key) }}
{{- else -}}
{{ toJson (dict "name" (print (include "quiesce.name" .root) "-secrets") "key" .entry) }}
{{- end -}}
{{- end -}}

{{/* Returns the configuration file that all nodes share. It is JSON, in which every text stays as it is. */}}
{{- define "quiesce.config" -}}
{{- $name := include "quiesce.name" . -}}
{{- $expect := list -}}
{{- range $i := until (int .Values.replicas) -}}
{{- $id := printf "%s-%d" $name $i -}}
{{- $expect = append $expect (dict "id" $id "peer_addr" (printf "%s.%s:7401" $id (include "quiesce.domain" $))) -}}
{{- end -}}
{{- $config := dict "cluster" $name "expect" $expect "sources" .Values.sources "targets" .Values.targets
    "data_dir" "/var/lib/quiesce" "cluster_key" "/etc/quiesce/cluster.key" "on_sigterm" "stop" "quorum_wait" "15s" "shutdown_timeout" "25s" -}}
{{- range $setting, $value := .Values.settings -}}
{{- $_ := set $config $setting $value -}}
{{- end -}}
{{ toPrettyJson $config }}
{{- end -}}

{{/* Returns the settings that the pods of nodes and Jobs share. They pass the pod security level restricted. */}}
{{- define "quiesce.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false # the variables of a Service could be taken for settings
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "quiesce.podMetadata" -}}
{{- $labels := include "quiesce.labels" .root | fromYaml -}}
{{- $_ := set $labels "app.kubernetes.io/component" .component -}}
labels: {{ merge $labels .root.Values.podLabels | toJson }}
annotations: {{ merge (.annotations | default dict) .root.Values.podAnnotations | toJson }}
{{- end -}}

{{- define "quiesce.container" -}}
image: {{ print .Values.image.repository ":" .Values.image.tag | toJson }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, readOnlyRootFilesystem: true}
{{- end -}}

{{/* Returns the trigger_dsn_secret of each cache that has one, as a JSON object. */}}
{{- define "quiesce.triggerSecrets" -}}
{{- $found := dict -}}
{{- $file := .Values.application | default "{}" | fromYaml -}}
{{- range $caches := list .Values.caches $file.caches -}}
{{- range $cache, $settings := $caches -}}
{{- with and (kindIs "map" $settings) $settings.trigger_dsn_secret }}{{ $_ := set $found $cache (toString .) }}{{ end -}}
{{- end -}}
{{- end -}}
{{ toJson $found }}
{{- end -}}

{{/*
Fails if .value, which stands at .path, shows that Helm has changed it: Helm reads YAML 1.1, and keeps numbers as floats.
The value of a condition may really be true or false, so NOTES.txt only warns of it.
*/}}
{{- define "quiesce.refuseChanged" -}}
{{- $advice := "put it in quotes, or pass the file with --set-file application=FILE" -}}
{{- if kindIs "map" .value -}}
{{- range $key, $value := .value -}}
{{- if has $key (list "true" "false") -}}
{{- fail (printf "%s: Helm has read a key such as on, y or no as %s: %s" $.path $key $advice) -}}
{{- end -}}
{{- include "quiesce.refuseChanged" (dict "value" $value "path" (print $.path "." $key)) -}}
{{- end -}}
{{- else if kindIs "slice" .value -}}
{{- range .value }}{{ include "quiesce.refuseChanged" (dict "value" . "path" $.path) }}{{ end -}}
{{- else if kindIs "bool" .value -}}
{{- if regexMatch `\.(columns?|key_columns|primary_key|name|as|table|order_by|(embed|parents)(\.on\.[^.]+)?)$` .path -}}
{{- fail (printf "%s: Helm has read a name such as on, y or no as %t: %s" .path .value $advice) -}}
{{- end -}}
{{- else if kindIs "float64" .value -}}
{{- if or (ge .value 9007199254740992.0) (le .value -9007199254740992.0) -}}
{{- fail (printf "%s: Helm rounds a number of this size: %s" .path $advice) -}}
{{- end -}}
{{- end -}}
{{- end -}}
