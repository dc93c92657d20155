name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-24.04
    # The suites unpack Debian's packages, and some need root for network namespaces and mounts.
    container:
      image: debian:12
      options: --privileged --init
    timeout-minutes: 360
    steps:
      - run: |
          apt-get update
          apt-get install -y --no-install-recommends build-essential bzip2 ca-certificates curl git iproute2 openssl procps strace xz-utils zstd
          git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the tests of compatibility build earlier releases
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x # the audit needs the latest patch release
          check-latest: true
          cache-dependency-path: "**/go.sum"
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # The scripts fetch servers and tools from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: make nightly
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: nightly
          path: .data/nightly
          include-hidden-files: true
