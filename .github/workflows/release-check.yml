# Runs each part of `npm run test:release` as its own job every night, so that one can be repeated alone.
name: Release check

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency: ${{ github.workflow }}-${{ github.ref }}

jobs:
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: |
          parts=$(node tools/checks/release.mjs --list)
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  part:
    needs: list
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
        exclude:
          # The Kubernetes node needs cgroup v1, and the runners use v2.
          - part: deploy-kubernetes
    runs-on: ubuntu-latest
    timeout-minutes: 120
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
      - uses: mamba-org/setup-micromamba@v2
      - uses: dtolnay/rust-toolchain@stable
      - run: apt-get update && apt-get install --yes iproute2
      # The checkout belongs to the runner's user, and the container runs as root.
      - run: git config --system --add safe.directory '*'
      - run: npm run test:release -- "$PART"
        env:
          PART: ${{ matrix.part }}
