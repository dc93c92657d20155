# A job of GitHub Actions. The release is on all hosts before anything is restarted; restarting is what the rollout does.
name: rollout
on:
  workflow_dispatch:
    inputs:
      release: {description: Release to roll out, required: true}
concurrency: rollout # a second run waits for the first; if a third arrives, GitHub cancels the second
jobs:
  rollout:
    runs-on: [self-hosted]
    timeout-minutes: 300 # more than DEADLINE
    env:
      QUIESCE_ADDRS: ${{ vars.QUIESCE_ADDRS }}
      QUIESCE_TOKEN: ${{ secrets.QUIESCE_TOKEN }} # quiesce token new rollouts 'operate:*'
      SERVICES: orders
      CANARY: 5%
      OBSERVE: 20m
      DEADLINE: 4h
      CHECK: ./ci/errors-are-low
      RELEASE: ${{ inputs.release }} # as a variable, so that the shell never reads it as code
      REASON: release ${{ inputs.release }} by ${{ github.actor }}
    steps:
      - uses: actions/checkout@v6
      - run: ./ci/install-everywhere "$RELEASE"
      - run: deploy/pipeline/rollout.sh
