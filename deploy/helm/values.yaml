# The section Kubernetes of docs/install.md has a whole example.

image:
  repository: quiesce
  tag: latest
  pullPolicy: IfNotPresent
imagePullSecrets: [] # such as [{name: registry}]

# The number of nodes: 1, 3, 5 or 7. It cannot change after the installation.
replicas: 3

clusterKey:
  # The name of a Secret whose entry cluster.key has the output of quiesce-node key new. Without one, the chart makes a key
  # at the installation and keeps it. Name one if Helm renders the chart without access to the cluster, as under Argo CD.
  existingSecret: ""

# Passwords and certificates. Each entry NAME becomes the file /etc/quiesce/secrets/NAME on the nodes.
#   mysql: {existingSecret: shop-mysql, key: password}   # an entry of a Secret that you have made
#   redis: "the password itself"                         # the chart keeps it in a Secret of its own
secrets: {}

# MySQL and Redis servers, as in the node's configuration file (docs/configuration.md).
#   main:
#     dsn: "quiesce_read:${file:/etc/quiesce/secrets/mysql}@tcp(mysql:3306)/shop"
#     binlog: {dsn: "quiesce_binlog:${file:/etc/quiesce/secrets/mysql}@tcp(mysql:3306)/shop"}
sources: {}
#   cache: {addr: "redis:6379", password: "${file:/etc/quiesce/secrets/redis}"}
targets: {}

# Further settings of that file. The chart itself sets the addresses, the data folder, the key and how a node stops.
#   log_format: json
#   backup: {dir: /var/lib/quiesce/backups, every: 1h}
settings: {}

# The services and caches are passed to quiesce apply, so they are written as docs/apply.md describes.
#   orders: {max_unavailable: 1, replicas: 3, min_ready: 10s, depends_on: [stock]}
services: {}

# Examples of caches:
#   orders: {}
#   users: {key: "user:{email}", exclude: [password]}
#   products: {adopt: ["product:{id}"]}
#   items:
#     mapping: |                      # the text of a mapping file (docs/mappings.md), in place of the flags that describe one
#       source: main
#       ...
#   stock:
#     way: trigger
#     trigger_dsn_secret: triggers    # the entry of secrets with the DSN of the account that creates triggers
caches: {}

# The text of a file for quiesce apply, as from --set-file application=shop.yaml. Unlike the two sections above, Helm
# does not interpret it, so on, Y and long numbers need no quotes.
application: ""

# The Job that applies services and caches after each installation, upgrade and rollback.
hooks:
  backoffLimit: 4 # further attempts of a Job; they take about two and a half minutes
  resources: {requests: {cpu: 50m, memory: 64Mi}}

# The volume of each node. Kubernetes does not let these change after the installation.
storage:
  size: 10Gi
  className: "" # empty: the default storage class

# Set no limit on cpu, because a throttled leader misses its heartbeats.
resources: {requests: {cpu: 250m, memory: 512Mi}}

# Without an affinity, the nodes prefer different machines. Two nodes on one machine fail together.
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""

# These apply to the pods of the nodes and of the Jobs.
nodeSelector: {}
tolerations: []
podLabels: {}
podAnnotations: {}
