{{/*
Returns a hook that runs quiesce with .args as an administrator. .title is part of its name, and hooks with a lower .weight
run first. With .applies, it gets the file for quiesce apply, and the secrets that its caches name.
*/}}
{{- define "quiesce.job" -}}
{{- $name := include "quiesce.name" .root -}}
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
          args: {{ toJson .args }}
          env:
            - {name: QUIESCE_ADDRS, value: {{ include "quiesce.addrs" .root | toJson }}}
          resources: {{ toJson .root.Values.hooks.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts: [{name: files, mountPath: /etc/quiesce, readOnly: true}]
      volumes:
        - name: files
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ include "quiesce.keySecret" .root | toJson }}, items: [{key: cluster.key, path: cluster.key}]}
              {{- if .applies }}
              - configMap: {name: {{ $name }}-application, items: [{key: application.json, path: application.json}]}
              {{- if .root.Values.application }}
              - configMap: {name: {{ $name }}-application, items: [{key: application.yaml, path: application.yaml}]}
              {{- end }}
              {{- range $entry := include "quiesce.triggerSecrets" .root | fromJson | values | sortAlpha | uniq }}
              {{- $ref := include "quiesce.secretRef" (dict "root" $.root "entry" $entry) | fromJson }}
              - secret: {name: {{ toJson $ref.name }}, items: [{key: {{ toJson $ref.key }}, path: secrets/{{ $entry }}}]}
              {{- end }}
              {{- end }}
{{- end -}}
