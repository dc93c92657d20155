# What the three nodes of compose.yaml have in common.
cluster: trial
cluster_key: /run/quiesce/cluster.key
data_dir: /var/lib/quiesce
http_listen: 0.0.0.0:7400
peer_listen: 0.0.0.0:7401
on_sigterm: stop # a container comes back with its volume
expect:
  - {id: n1, peer_addr: "quiesce-1:7401"}
  - {id: n2, peer_addr: "quiesce-2:7401"}
  - {id: n3, peer_addr: "quiesce-3:7401"}
sources:
  main:
    dsn: "quiesce_read:trial@tcp(mysql:3306)/shop"
    outbox: {dsn: "quiesce_outbox:trial@tcp(mysql:3306)/shop"}
targets:
  cache: {addr: "redis:6379"}
