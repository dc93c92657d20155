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

{{- include "quiesce.refuseChanged" (dict "value" .Values.caches "path" "caches") -}}
{{- include "quiesce.refuseChanged" (dict "value" .Values.services "path" "services") -}}

{{- range $cache, $dsn := include "quiesce.triggerSecrets" . | fromJson -}}
{{- if not (hasKey $.Values.secrets $dsn) -}}
{{- fail (printf "caches.%s.trigger_dsn_secret must name an entry of secrets" $cache) -}}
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
