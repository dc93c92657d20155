# Three nodes, each with a volume of its own. Applications reach them at quiesce-0.quiesce:7400 and so on.
# docs/install.md makes the image and the secret with the cluster key. All files here pass the pod security level "restricted".
apiVersion: v1
kind: Service
metadata: {name: quiesce}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # at the first start the nodes must find each other before they are ready
  selector: {app: quiesce}
  ports: [{name: http, port: 7400}, {name: peer, port: 7401}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: quiesce}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: quiesce}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: quiesce}
spec:
  serviceName: quiesce
  replicas: 3
  podManagementPolicy: Parallel # a cluster is founded by all of its nodes together
  selector: {matchLabels: {app: quiesce}}
  template:
    metadata: {labels: {app: quiesce}}
    spec:
      terminationGracePeriodSeconds: 45 # more than QUIESCE_QUORUM_WAIT and QUIESCE_SHUTDOWN_TIMEOUT together
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532 # lets the node write its volume and read its key
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity: # only preferred, so that a trial fits one machine. Two nodes on one machine fail together
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: quiesce}}}}
      containers:
        - name: node
          image: quiesce:latest
          imagePullPolicy: IfNotPresent
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, readOnlyRootFilesystem: true}
          command: [quiesce-node]
          env:
            - {name: QUIESCE_NODE_ID, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: QUIESCE_CLUSTER, value: production}
            # After the first start set this to "true": a node whose volume is missing then says so, and never begins a new cluster.
            - {name: QUIESCE_EXISTING, value: "false"}
            - {name: QUIESCE_CLUSTER_KEY, value: /etc/quiesce/cluster.key}
            - {name: QUIESCE_DATA_DIR, value: /var/lib/quiesce}
            - {name: QUIESCE_HTTP_ADDR, value: "$(QUIESCE_NODE_ID).quiesce:7400"}
            - {name: QUIESCE_PEER_ADDR, value: "$(QUIESCE_NODE_ID).quiesce:7401"}
            - {name: QUIESCE_HTTP_LISTEN, value: "0.0.0.0:7400"}
            - {name: QUIESCE_PEER_LISTEN, value: "0.0.0.0:7401"}
            - {name: QUIESCE_EXPECT, value: "quiesce-0=quiesce-0.quiesce:7401,quiesce-1=quiesce-1.quiesce:7401,quiesce-2=quiesce-2.quiesce:7401"}
            - {name: QUIESCE_ON_SIGTERM, value: stop} # a pod that is deleted comes back with its volume: its membership is kept
            - {name: QUIESCE_QUORUM_WAIT, value: 15s}
            - {name: QUIESCE_SHUTDOWN_TIMEOUT, value: 25s}
          ports: [{name: http, containerPort: 7400}, {name: peer, containerPort: 7401}]
          resources: {requests: {cpu: 250m, memory: 512Mi}} # no limit on cpu: a throttled leader misses its heartbeats
          readinessProbe: {httpGet: {path: /readyz, port: http, scheme: HTTPS}, periodSeconds: 2}
          livenessProbe: {httpGet: {path: /healthz, port: http, scheme: HTTPS}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quiesce}
            - {name: key, mountPath: /etc/quiesce, readOnly: true}
      volumes: [{name: key, secret: {secretName: quiesce-key, defaultMode: 0440}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
