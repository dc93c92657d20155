# One node that only this machine can reach. For a cluster, change this file BEFORE the first start, as in the comments:
# https://github.com/quiescehq/quiesce/blob/main/docs/deploy.md#move-to-production
node_id: n1                 # n2 and n3 on the other machines; it never changes
cluster: production
data_dir: /var/lib/quiesce
http_addr: 127.0.0.1:7400   # 10.0.0.1:7400: this machine, as clients reach it
peer_addr: 127.0.0.1:7401   # 10.0.0.1:7401: this machine, as the other nodes reach it
expect:                     # the nodes that found the cluster, the same in every file
  - {id: n1, peer_addr: "127.0.0.1:7401"}
# - {id: n2, peer_addr: "10.0.0.2:7401"}
# - {id: n3, peer_addr: "10.0.0.3:7401"}
existing: false             # true after the first start, so that a missing volume never begins a new cluster
