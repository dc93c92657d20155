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
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the tests of compatibility build earlier releases
      - uses: actions/setup-go@v6
        with:
          go-version: 1.26.x # the audit needs the latest patch release
          check-latest: true
          cache-dependency-path: "**/go.sum"
      # The scripts fetch servers and tools from conda-forge with the runner's conda.
      - run: echo "$CONDA/condabin" >>"$GITHUB_PATH"
      # Some suites need root, for network namespaces and mounts.
      - run: |
          sudo git config --system safe.directory "$GITHUB_WORKSPACE"
          sudo --preserve-env env "PATH=$PATH" make nightly
      - if: always()
        run: sudo chown -R "$USER" .data/nightly
      - if: always()
        uses: actions/upload-artifact@v6
        with:
          name: nightly
          path: .data/nightly
          include-hidden-files: true
