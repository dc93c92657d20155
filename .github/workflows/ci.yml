name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the tests of compatibility read earlier releases
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x # go.mod names the oldest release that works, which has known vulnerabilities
          check-latest: true
          cache-dependency-path: "**/go.sum"
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # The scripts fetch linters from conda-forge with the runner's conda.
      - run: echo "$CONDA/condabin" >>"$GITHUB_PATH"
      - run: .ci/run
