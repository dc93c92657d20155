{{- include "quiesce.fillSections" . -}}
{{- /* These checks refuse what values.schema.json cannot: values that contradict each other or the running cluster. */ -}}
{{- $config := include "quiesce.config" . -}}
{{- range regexFindAll "/etc/quiesce/secrets/[-._a-zA-Z0-9]+" $config -1 -}}
{{- if not (hasKey $.Values.secrets (base .)) -}}
{{- fail (printf "the values name the file %s, but secrets has no entry %s" . (base .)) -}}
{{- end -}}
{{- end -}}
{{- range regexFindAll "\\$\\{(env|file):[^}]*\\}" $config -1 -}}
{{- if not (or (hasPrefix "${file:/etc/quiesce/secrets/" .) (hasPrefix "${env:QUIESCE_" .)) -}}
{{- fail (printf "the pods do not have %s: add an entry NAME to secrets, and write ${file:/etc/quiesce/secrets/NAME}" .) -}}
{{- end -}}
{{- end -}}

{{- range $service, $settings := .Values.services -}}
{{- if and $settings.max_unavailable $settings.min_available -}}
{{- fail (printf "services.%s has max_unavailable and min_available, but a service has only one budget" $service) -}}
{{- end -}}
{{- if and $settings.cleanup_target (not (hasKey $.Values.targets $settings.cleanup_target)) -}}
{{- fail (printf "services.%s.cleanup_target is %s, but targets has no such entry" $service $settings.cleanup_target) -}}
{{- end -}}
{{- end -}}

{{- range $cache, $settings := .Values.caches -}}
{{- range $kind := list "source" "target" -}}
{{- $all := get $.Values (print $kind "s") -}}
{{- $named := get $settings $kind -}}
{{- if not $all -}}
{{- fail (printf "caches.%s needs a %s, but %ss is empty" $cache $kind $kind) -}}
{{- else if and $named (not (hasKey $all $named)) -}}
{{- fail (printf "caches.%s.%s is %s, but %ss has no such entry" $cache $kind $named $kind) -}}
{{- else if and (not $named) (not $settings.mapping) (gt (len $all) 1) -}}
{{- fail (printf "caches.%s must name its %s, because %ss has several" $cache $kind $kind) -}}
{{- end -}}
{{- end -}}
{{- $described := keys (pick $settings "table" "key" "columns" "exclude" "embed" "encoding" "ttl") | sortAlpha -}}
{{- if and $settings.mapping $described -}}
{{- fail (printf "caches.%s.mapping describes the whole cache, so leave out %s" $cache (join ", " $described)) -}}
{{- end -}}
{{- $dsn := $settings.trigger_dsn_secret -}}
{{- if and $dsn (not (hasKey $.Values.secrets $dsn)) -}}
{{- fail (printf "caches.%s.trigger_dsn_secret must name an entry of secrets" $cache) -}}
{{- end -}}
{{- if not (or $dsn $settings.mapping) -}}
{{- $source := get $.Values.sources ($settings.source | default (first (keys $.Values.sources))) -}}
{{- if eq ($settings.way | default (empty $source.binlog | ternary "trigger" "binlog")) "trigger" -}}
{{- fail (printf "caches.%s needs triggers: set its trigger_dsn_secret, or give its source a binlog account" $cache) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "quiesce.name" .) -}}
{{- $founders := int (dig "metadata" "annotations" "quiesce/nodes" $.Values.replicas .) -}}
{{- if ne $founders (int $.Values.replicas) -}}
{{- fail (printf "replicas must stay %d, to keep a majority. For another number, restore a backup into a new release" $founders) -}}
{{- end -}}
{{- $key := include "quiesce.keySecret" $ -}}
{{- if and .status.readyReplicas (not (lookup "v1" "Secret" $.Release.Namespace $key)) -}}
{{- fail (printf "there is no Secret %s: name the one with the key of the running nodes in clusterKey.existingSecret" $key) -}}
{{- end -}}
{{- /* A rolling update of parallel pods may not wait for one that is down. If none is ready, there is no majority to lose. */ -}}
{{- $ready := int (dig "status" "readyReplicas" 0 .) -}}
{{- $rolls := ne (dig "spec" "updateStrategy" "type" "" .) "OnDelete" -}}
{{- if and $rolls (gt $ready 0) (lt $ready $founders) -}}
{{- $patch := printf "kubectl patch statefulset %s --namespace %s --patch" .metadata.name $.Release.Namespace -}}
{{- fail (join "\n" (list
    (printf "only %d of the %d pods of %s are ready, and an upgrade could stop another one and lose the majority." $ready $founders .metadata.name)
    "Wait until all are ready. If this upgrade is meant to repair a pod, first keep Kubernetes from replacing the others:"
    (print "    " $patch ` '{"spec":{"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}'`)
    "Then upgrade, and delete the pod that is not ready. When its successor is ready, let the others follow:"
    (print "    " $patch ` '{"spec":{"updateStrategy":null}}'`))) -}}
{{- end -}}
{{- end -}}
