# A service that takes its work from a queue, not from endpoints. Here Kubernetes may replace the pods: the hook takes the ticket, and the pod
# works on until it is granted. (For traffic from endpoints the hook comes too late: a pod that is deleted has left them already.)
# The secrets come from (quiesce-operator is the same for all services)
#   kubectl create secret generic quiesce-worker --from-literal=token="$(kubectl exec quiesce-0 -- quiesce --key /etc/quiesce/cluster.key token new worker)"
#   kubectl create secret generic quiesce-operator --from-literal=token="$(kubectl exec quiesce-0 -- quiesce --key /etc/quiesce/cluster.key token new operator 'operate:*')"
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: worker}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: worker}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: worker-budget}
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
          command: [quiesce, service, set, worker, --max-unavailable, "1", --replicas, "4", --min-ready, 5s]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: worker}
spec:
  replicas: 4
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1, maxSurge: 0}}
  selector: {matchLabels: {app: worker}}
  template:
    metadata: {labels: {app: worker}}
    spec:
      terminationGracePeriodSeconds: 180 # more than the hook's --within and --grace together: Kubernetes counts from the deletion
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: worker
          image: worker:latest # with quiesce in it
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - {name: QUIESCE_ADDRS, value: "quiesce-0.quiesce:7400,quiesce-1.quiesce:7400,quiesce-2.quiesce:7400"}
            - {name: QUIESCE_TOKEN, valueFrom: {secretKeyRef: {name: quiesce-worker, key: token}}}
            - {name: QUIESCE_SERVICE, value: worker}
            - {name: QUIESCE_INSTANCE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          command: [quiesce, run, --grace, 40s, --lame-duck, 1s, --platform, kubernetes, --, /usr/local/bin/worker]
          lifecycle:
            preStop: # its failure, such as a cluster that is away, only ends the waiting
              exec: {command: [sh, -c, 'quiesce instance drain "$QUIESCE_SERVICE/$QUIESCE_INSTANCE" --wait=granted --within 120s --intent restart --reason "pod deleted"']}
