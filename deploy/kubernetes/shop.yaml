# A service that uses the SDK, and whose number of pods changes by itself. Kubernetes replaces its pods. A pod that is deleted leaves the endpoints
# and gets SIGTERM at the same moment: it serves during its lame duck, until every proxy has heard of it.
# The secrets come from (quiesce-operator is the same for all services)
#   kubectl create secret generic quiesce-shop --from-literal=token="$(kubectl exec quiesce-0 -- quiesce --key /etc/quiesce/cluster.key token new shop)"
#   kubectl create secret generic quiesce-operator --from-literal=token="$(kubectl exec quiesce-0 -- quiesce --key /etc/quiesce/cluster.key token new operator 'operate:*')"
apiVersion: v1
kind: Service
metadata: {name: shop}
spec:
  selector: {app: shop}
  ports: [{name: http, port: 80, targetPort: 8080}]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: shop}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: shop}
  minReplicas: 3
  maxReplicas: 10
  metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 70}}}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget # for evictions, as by kubectl drain: the same number as below
metadata: {name: shop}
spec:
  minAvailable: 2
  selector: {matchLabels: {app: shop}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: shop-budget}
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
          # Not --max-unavailable: the autoscaler removes pods for good, and they would count as missing.
          command: [quiesce, service, set, shop, --min-available, "2"]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      terminationGracePeriodSeconds: 30 # the default
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: shop
          image: shop:latest
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - {name: QUIESCE_ADDRS, value: "quiesce-0.quiesce:7400,quiesce-1.quiesce:7400,quiesce-2.quiesce:7400"}
            - {name: QUIESCE_TOKEN, valueFrom: {secretKeyRef: {name: quiesce-shop, key: token}}}
            - {name: QUIESCE_INSTANCE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: QUIESCE_GRACE, value: 28s} # less than terminationGracePeriodSeconds
            - {name: QUIESCE_LAME_DUCK, value: 5s}
          ports: [{containerPort: 8080}]
          readinessProbe: {httpGet: {path: /readyz, port: 8080}, periodSeconds: 1, failureThreshold: 2}
          resources: {requests: {cpu: 200m}}
