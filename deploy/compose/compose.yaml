# Three nodes with MySQL and Redis, for a trial on one machine: see docs/install.md. The passwords are no secrets, so no port is published.
# Add your application as a service, as in ../docker/compose.yaml.
name: quiesce

x-image: &image
  image: quiesce:latest
  pull_policy: never # quiesce-1 builds it

x-node: &node
  <<: *image
  restart: unless-stopped
  stop_grace_period: 45s # more than quorum_wait and shutdown_timeout together
  read_only: true
  cap_drop: [ALL]
  depends_on:
    key: {condition: service_completed_successfully}
    mysql: {condition: service_healthy}
    redis: {condition: service_started}

services:
  quiesce-1:
    <<: *node
    build: ../..
    pull_policy: build
    command: [quiesce-node, --config, /etc/quiesce/node.yaml, --node-id, n1, --http-addr, "quiesce-1:7400", --peer-addr, "quiesce-1:7401"]
    volumes: ["n1:/var/lib/quiesce", "key:/run/quiesce:ro", "./node.yaml:/etc/quiesce/node.yaml:ro"]
  quiesce-2:
    <<: *node
    command: [quiesce-node, --config, /etc/quiesce/node.yaml, --node-id, n2, --http-addr, "quiesce-2:7400", --peer-addr, "quiesce-2:7401"]
    volumes: ["n2:/var/lib/quiesce", "key:/run/quiesce:ro", "./node.yaml:/etc/quiesce/node.yaml:ro"]
  quiesce-3:
    <<: *node
    command: [quiesce-node, --config, /etc/quiesce/node.yaml, --node-id, n3, --http-addr, "quiesce-3:7400", --peer-addr, "quiesce-3:7401"]
    volumes: ["n3:/var/lib/quiesce", "key:/run/quiesce:ro", "./node.yaml:/etc/quiesce/node.yaml:ro"]

  key: # makes the cluster key at the first start, in the stage of the Dockerfile that has a shell
    build: {context: ../.., target: build}
    working_dir: /run/quiesce
    command: [sh, -ec, "test -s cluster.key || { umask 077; /src/bin/quiesce-node key new >new; chown 65532 new; mv new cluster.key; }"]
    volumes: ["key:/run/quiesce"]

  quiesce: # the command line, as administrator: docker compose run --rm quiesce status
    <<: *image
    profiles: [cli]
    entrypoint: [quiesce, --key, /run/quiesce/cluster.key, --timeout, 1m]
    environment:
      QUIESCE_ADDRS: "quiesce-1:7400,quiesce-2:7400,quiesce-3:7400"
      QUIESCE_MYSQL_DSN: "root:trial@tcp(mysql:3306)/shop"
    volumes: ["key:/run/quiesce:ro"]

  mysql:
    image: mysql:8.4
    environment: {MYSQL_ROOT_PASSWORD: trial}
    volumes: ["mysql:/var/lib/mysql", "./shop.sql:/docker-entrypoint-initdb.d/shop.sql:ro"]
    healthcheck: # over TCP, which the server offers only after shop.sql
      test: [CMD, mysqladmin, ping, --host, 127.0.0.1]
      interval: 2s
      retries: 90

  redis:
    image: redis:7

volumes: {n1: {}, n2: {}, n3: {}, key: {}, mysql: {}}
