# For every change, runs `.ci/run` on Debian and the short form of the tests on each operating system.
name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
        node: ["20.19", "24", "26"]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      # This command installs the locked packages and builds.
      - run: npm test -- --mode=short
        # PowerShell would remove the "--".
        shell: bash

  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The checks need Debian and root, and they create namespaces and loop devices.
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
      - run: bash .ci/run
