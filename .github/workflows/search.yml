# Searches new seeds every night. A failure is a finding to fix, and does not block a change or a release.
name: Search

on:
  schedule:
    - cron: "47 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency: ${{ github.workflow }}-${{ github.ref }}

jobs:
  search:
    runs-on: ubuntu-latest
    timeout-minutes: 200
    # The checks need Debian and root, and they create namespaces, mounts and cgroups.
    container:
      image: node:20-bookworm
      options: --privileged --cgroupns=host --init
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of the releases come from their commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache-dependency-path: test/interop/go/*/go.sum
      - run: apt-get update && apt-get install --yes iproute2
      # The checkout belongs to the runner's user, and the container runs as root.
      - run: git config --system --add safe.directory '*'
      - run: npm run test:search -- --minutes 120
