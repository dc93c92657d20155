{{- /*
Once the cluster has answered, a hook records that in a ConfigMap. From then on a node starts with "existing", so that lost
volumes never become a new, empty cluster. No pod has to change for that.

Without access to Kubernetes, lookup returns nothing. The record is then left out, because kubectl apply would make it before
the first start.
*/ -}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
{{- $records := dict "post-install,post-upgrade,post-rollback" "true" }}
{{- /* Helm does not remove hooks, so a new installation must take back the record of an earlier one. */}}
{{- if and .Release.IsInstall (lookup "v1" "ConfigMap" .Release.Namespace (print (include "quiesce.name" .) "-founded")) }}
{{- $_ := set $records "pre-install" "false" }}
{{- end }}
{{- range $events, $existing := $records }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "quiesce.metadata" (dict "root" $ "suffix" "-founded") | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation
data: {existing: "{{ $existing }}"}
{{- end }}
{{- end }}
