# A program in any language that takes locks through the socket of an agent in its pod: see docs/socket.md. Only the agent has the token.
# It needs Kubernetes 1.29 or later. The secret comes from
#   kubectl create secret generic quiesce-reports --from-literal=token="$(kubectl exec quiesce-0 -- quiesce --key /etc/quiesce/cluster.key token new reports)"
apiVersion: apps/v1
kind: Deployment
metadata: {name: reports}
spec:
  replicas: 2
  selector: {matchLabels: {app: reports}}
  template:
    metadata: {labels: {app: reports}}
    spec:
      terminationGracePeriodSeconds: 30
      # Both containers run as the socket's owner. For a program with another user, set fsGroup, and name it with --socket-group.
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      volumes:
        - {name: socket, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
      initContainers:
        - name: agent
          restartPolicy: Always # makes it a sidecar, which is stopped only after the program, so locks work until the program has ended
          image: quiesce:latest
          imagePullPolicy: IfNotPresent
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, readOnlyRootFilesystem: true}
          env:
            - {name: QUIESCE_ADDRS, value: "quiesce-0.quiesce:7400,quiesce-1.quiesce:7400,quiesce-2.quiesce:7400"}
            - {name: QUIESCE_TOKEN, valueFrom: {secretKeyRef: {name: quiesce-reports, key: token}}}
          command: [quiesce, agent, --socket, /run/quiesce/socket]
          volumeMounts: [{name: socket, mountPath: /run/quiesce}]
      containers:
        - name: reports
          image: reports:latest # must try again if it cannot connect, because the agent may be starting
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          env:
            - {name: QUIESCE_SOCKET, value: /run/quiesce/socket}
          volumeMounts: [{name: socket, mountPath: /run/quiesce}]
