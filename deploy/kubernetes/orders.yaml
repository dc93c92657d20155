# A service that takes its traffic from endpoints. Its pods are replaced by roll.sh: the ticket comes before the deletion.
# The secrets come from (quiesce-operator is the same for all services)
#   kubectl create secret generic quiesce-orders --from-literal=token="$(kubectl exec quiesce-0 -- quiesce --key /etc/quiesce/cluster.key token new orders)"
#   kubectl create secret generic quiesce-operator --from-literal=token="$(kubectl exec quiesce-0 -- quiesce --key /etc/quiesce/cluster.key token new operator 'operate:*')"
apiVersion: v1
kind: Service
metadata: {name: orders}
spec:
  clusterIP: None
  selector: {app: orders}
  ports: [{name: http, port: 8080}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget # what quiesce's budget is to drains and rollouts, this is to evictions, as by kubectl drain: the same number
metadata: {name: orders}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: orders}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: orders-budget}
spec:
  ttlSecondsAfterFinished: 5 # a Job cannot be changed: the next kubectl apply makes a new one
  template:
    spec:
      restartPolicy: OnFailure
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: budget
          image: quiesce:latest
          imagePullPolicy: IfNotPresent
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, readOnlyRootFilesystem: true}
          env:
            - {name: QUIESCE_ADDRS, value: "quiesce-0.quiesce:7400,quiesce-1.quiesce:7400,quiesce-2.quiesce:7400"}
            - {name: QUIESCE_TOKEN, valueFrom: {secretKeyRef: {name: quiesce-operator, key: token}}}
          command: [quiesce, service, set, orders, --max-unavailable, "1", --replicas, "3", --min-ready, 10s, --restart-wait, 5m]
---
apiVersion: apps/v1
kind: StatefulSet # pods keep their names, so that a successor takes the place that is kept for it
metadata: {name: orders}
spec:
  serviceName: orders
  replicas: 3
  updateStrategy: {type: OnDelete} # a new template replaces nothing by itself: roll.sh does
  selector: {matchLabels: {app: orders}}
  template:
    metadata: {labels: {app: orders}}
    spec:
      terminationGracePeriodSeconds: 45 # more than --grace
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: orders
          image: orders:latest # with quiesce in it
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - {name: QUIESCE_ADDRS, value: "quiesce-0.quiesce:7400,quiesce-1.quiesce:7400,quiesce-2.quiesce:7400"}
            - {name: QUIESCE_TOKEN, valueFrom: {secretKeyRef: {name: quiesce-orders, key: token}}}
            - {name: QUIESCE_SERVICE, value: orders}
            - {name: QUIESCE_INSTANCE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          command: [quiesce, run, --grace, 40s, --lame-duck, 4s, --platform, kubernetes,
            --ready-url, "http://127.0.0.1:8080/healthz", --draining-file, /run/orders/draining,
            --, /usr/local/bin/orders, --listen, ":8080", --readiness-file, /run/orders/draining]
          ports: [{containerPort: 8080}]
          readinessProbe: # turns with the draining file; period times failures are at most the lame duck
            httpGet: {path: /readyz, port: 8080}
            periodSeconds: 1
            failureThreshold: 2
          livenessProbe: # not readiness: it answers while the pod drains
            httpGet: {path: /healthz, port: 8080}
            periodSeconds: 10
          volumeMounts: [{name: run, mountPath: /run/orders}]
      volumes: [{name: run, emptyDir: {medium: Memory}}]
