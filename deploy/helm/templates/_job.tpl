{{/* Returns the settings of a service or cache as a JSON list of flags. */}}
{{- define "quiesce.flags" -}}
{{- $flags := list -}}
{{- range $setting, $value := . -}}
{{- $flag := print "--" (replace "_" "-" $setting) "=" -}}
{{- range $item := kindIs "slice" $value | ternary $value (list $value) | default (list "") -}}
{{- $text := kindIs "string" $item | ternary $item (toJson $item) -}}
{{- /* These flags take a line of CSV. */ -}}
{{- if and (has $setting (list "columns" "exclude" "depends_on")) (regexMatch "[,\"]" $text) -}}
{{- $text = print "\"" (replace "\"" "\"\"" $text) "\"" -}}
{{- end -}}
{{- /* The node's file takes days, so the values do so everywhere. */ -}}
{{- if and (has $setting (list "ttl" "min_ready" "restart_wait" "lost_wait" "cleanup_delay")) (hasSuffix "d" $text) -}}
{{- $text = print (trimSuffix "d" $text | atoi | mul 24) "h" -}}
{{- end -}}
{{- $flags = append $flags (print $flag $text) -}}
{{- end -}}
{{- end -}}
{{ toJson $flags }}
{{- end -}}

{{/*
Returns a hook that runs quiesce with .args as an administrator. .title is part of its name, and hooks with a lower .weight
run first. .mapping and .dsn name entries of the mappings and of the value secrets, and may be absent.
*/}}
{{- define "quiesce.job" -}}
{{- $name := include "quiesce.name" .root -}}
{{- $args := list -}}
{{- /* Kubernetes would replace $(NAME) by a variable, and it reads $$ as $. */ -}}
{{- range .args -}}
{{- $args = append $args (replace "$" "$$" .) -}}
{{- end -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- $suffix := include "quiesce.objectName" (dict "text" .title "max" (int (sub 62 (len $name)))) }}
  {{- include "quiesce.metadata" (dict "root" .root "suffix" (print "-" $suffix)) | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-weight: "{{ .weight }}"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: {{ int .root.Values.hooks.backoffLimit }}
  ttlSecondsAfterFinished: 86400 # a Job that has failed stays for a day, with its log
  template:
    metadata: {{- include "quiesce.podMetadata" (dict "root" .root "component" "hook") | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- include "quiesce.pod" .root | nindent 6 }}
      containers:
        - name: quiesce
          {{- include "quiesce.container" .root | nindent 10 }}
          command: [quiesce, --key, /etc/quiesce/cluster.key, --timeout, 2m]
          args: {{ toJson $args }}
          env:
            - {name: QUIESCE_ADDRS, value: {{ include "quiesce.addrs" .root | toJson }}}
            {{- if .dsn }}
            - name: QUIESCE_MYSQL_DSN
              valueFrom: {secretKeyRef: {{ include "quiesce.secretRef" (dict "root" .root "entry" .dsn) }}}
            {{- end }}
          resources: {{ toJson .root.Values.hooks.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts: [{name: files, mountPath: /etc/quiesce, readOnly: true}]
      volumes:
        - name: files
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ include "quiesce.keySecret" .root | toJson }}, items: [{key: cluster.key, path: cluster.key}]}
              {{- with .mapping }}
              - configMap: {name: {{ $name }}-mappings, items: [{key: {{ toJson . }}, path: mapping.yaml}]}
              {{- end }}
{{- end -}}
