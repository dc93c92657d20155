# scripts/dist.sh runs this as a snapshot, which needs no tag and publishes nothing.
version: 2
project_name: quiesce

snapshot:
  version_template: "{{ .Env.QUIESCE_VERSION }}"

builds:
  - &program
    id: quiesce
    binary: quiesce
    main: ./cmd/quiesce
    goos: [linux, darwin]
    goarch: [amd64, arm64]
    env: [CGO_ENABLED=0, GOWORK=off]
    flags: [-trimpath, -buildvcs=false]
    tags: [nomsgpack]
    ldflags: ["-s -w -X main.release={{ .Version }}"]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - <<: *program
    id: quiesce-node
    binary: quiesce-node
    main: ./cmd/quiesce-node

archives:
  - formats: [tar.gz]
    files: [LICENSE, README.md, CHANGELOG.md, docs, contributing, deploy, {src: bin/THIRD-PARTY-LICENSES, strip_parent: true}]

nfpms:
  - formats: [deb, rpm]
    maintainer: The Quiesce authors
    homepage: https://github.com/quiescehq/quiesce
    description: |-
      Locks, graceful shutdown, and Redis caches that follow MySQL
      The node of a Quiesce cluster, and its command line.
    license: Apache-2.0
    section: admin
    contents:
      - {src: deploy/systemd/quiesce-node.service, dst: /usr/lib/systemd/system/quiesce-node.service, file_info: {mode: 0644}}
      - {src: deploy/systemd/quiesce-agent.service, dst: /usr/lib/systemd/system/quiesce-agent.service, file_info: {mode: 0644}}
      - {src: deploy/systemd/node.yaml, dst: /etc/quiesce/node.yaml, type: config|noreplace, file_info: {mode: 0600}}
      - {src: deploy/monitoring, dst: /usr/share/quiesce/monitoring}
      - {src: LICENSE, dst: /usr/share/doc/quiesce/copyright}
      - {src: bin/THIRD-PARTY-LICENSES, dst: /usr/share/doc/quiesce/THIRD-PARTY-LICENSES}

checksum:
  name_template: checksums.txt

changelog:
  disable: true

release:
  disable: true
