{{- include "quiesce.fillSections" . -}}
{{- $name := include "quiesce.name" . -}}
apiVersion: v1
kind: Service
metadata: {{- include "quiesce.metadata" (dict "root" . "suffix" "") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # at the first start the nodes must find each other before they are ready
  selector: {{- include "quiesce.nodeLabels" . | nindent 4 }}
  ports: [{name: http, port: 7400}, {name: peer, port: 7401}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "quiesce.metadata" (dict "root" . "suffix" "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quiesce.nodeLabels" . | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "quiesce.metadata" (dict "root" . "suffix" "") | nindent 2 }}
  annotations: {quiesce/nodes: "{{ int .Values.replicas }}"} # kubectl scale does not change this one
spec:
  serviceName: {{ $name }}
  replicas: {{ int .Values.replicas }}
  podManagementPolicy: Parallel # a cluster is founded by all of its nodes together
  selector:
    matchLabels: {{- include "quiesce.nodeLabels" . | nindent 6 }}
  template:
    {{- /* A changed configuration changes this sum, and Kubernetes then replaces one pod after the other. */}}
    {{- $sum := dict "checksum/config" (print (include "quiesce.config" .) (toJson .Values.secrets) | sha256sum) }}
    metadata: {{- include "quiesce.podMetadata" (dict "root" . "component" "node" "annotations" $sum) | nindent 6 }}
    spec:
      terminationGracePeriodSeconds: 45 # more than quorum_wait and shutdown_timeout together
      {{- include "quiesce.pod" . | nindent 6 }}
      {{- range $field := list "affinity" "topologySpreadConstraints" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "quiesce.nodeLabels" . | nindent 20 }}
      {{- end }}
      containers:
        - name: node
          {{- include "quiesce.container" . | nindent 10 }}
          command: [quiesce-node, --config, /etc/quiesce/node.yaml]
          env:
            - {name: QUIESCE_NODE_ID, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: QUIESCE_HTTP_ADDR, value: "$(QUIESCE_NODE_ID).{{ include "quiesce.domain" . }}:7400"}
            - {name: QUIESCE_PEER_ADDR, value: "$(QUIESCE_NODE_ID).{{ include "quiesce.domain" . }}:7401"}
            - {name: QUIESCE_HTTP_LISTEN, value: "0.0.0.0:7400"}
            - {name: QUIESCE_PEER_LISTEN, value: "0.0.0.0:7401"}
            {{- if not (hasKey .Values.settings "existing") }}
            - {name: QUIESCE_EXISTING, valueFrom: {configMapKeyRef: {name: {{ $name }}-founded, key: existing, optional: true}}}
            {{- end }}
            - {name: QUIESCE_ADDRS, value: {{ include "quiesce.addrs" . | toJson }}} # for quiesce under kubectl exec
          ports: [{name: http, containerPort: 7400}, {name: peer, containerPort: 7401}]
          resources: {{ toJson .Values.resources }}
          readinessProbe: {httpGet: {path: /readyz, port: http, scheme: HTTPS}, periodSeconds: 2}
          livenessProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: data, mountPath: /var/lib/quiesce}
            - {name: files, mountPath: /etc/quiesce, readOnly: true}
      volumes:
        - name: files
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ $name }}-config, items: [{key: node.yaml, path: node.yaml}]}
              - secret: {name: {{ include "quiesce.keySecret" . | toJson }}, items: [{key: cluster.key, path: cluster.key}]}
              {{- range $entry, $_ := .Values.secrets }}
              {{- $ref := include "quiesce.secretRef" (dict "root" $ "entry" $entry) | fromJson }}
              - secret: {name: {{ toJson $ref.name }}, items: [{key: {{ toJson $ref.key }}, path: secrets/{{ $entry }}}]}
              {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ toJson . }}
        {{- end }}
        resources: {requests: {storage: {{ toJson .Values.storage.size }}}}
