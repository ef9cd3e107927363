# Builds every package from a tag, and attaches the files to a draft release. Nothing is published to
# a registry. See docs/internals/releases.md.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

concurrency: ${{ github.workflow }}-${{ github.ref }}

defaults:
  run:
    # Naming the shell enables pipefail, and selects Git's bash on Windows.
    shell: bash

jobs:
  portable:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: "24"
      - uses: azure/setup-helm@v4
        with:
          version: v4.2.0
      - name: Check the versions
        run: |
          version=${GITHUB_REF_NAME#v}
          if [ "$(node -p 'require("./package.json").version')" != "$version" ] ||
            ! grep -qFx "version: $version" deploy/helm/portal/Chart.yaml ||
            ! grep -qFx "appVersion: \"$version\"" deploy/helm/portal/Chart.yaml; then
            echo "::error::Cannot release $GITHUB_REF_NAME: package.json or Chart.yaml has another version. Update them and move the tag."
            exit 1
          fi
      - run: npm ci
      - run: npm test
      - name: Build the tarball
        run: |
          mkdir -p release
          npm pack --pack-destination release
      - name: Build the chart
        run: |
          helm package deploy/helm/portal --destination dist
          mv "dist/portal-${GITHUB_REF_NAME#v}.tgz" "release/portal-chart-${GITHUB_REF_NAME#v}.tgz"
      - name: Build the API reference
        run: |
          npm run docs:api
          tar -czf "release/portal-api-${GITHUB_REF_NAME#v}.tar.gz" -C dist api
      - uses: actions/upload-artifact@v5
        with:
          name: portable
          path: release
          if-no-files-found: error

  # An executable embeds the Node and the addons of the machine that builds it.
  native:
    needs: portable
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, system: linux, arch: amd64 }
          - { runner: ubuntu-24.04-arm, system: linux, arch: arm64 }
          - { runner: macos-15, system: macos, arch: arm64 }
          - { runner: windows-2025, system: windows, arch: amd64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    env:
      SYSTEM: ${{ matrix.system }}
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: "24"
      - run: npm ci
      - name: Build the executable
        run: |
          name=portal-${GITHUB_REF_NAME#v}-$SYSTEM-$ARCH
          npm run package -- --out "dist/$name"
          "dist/$name/bin/portal" version | grep -Fx "portal version: ${GITHUB_REF_NAME#v}"
          mkdir -p release
          tar -czf "release/$name.tar.gz" -C dist "$name"
      - name: Build the Debian package
        if: matrix.system == 'linux'
        run: npm run package:deb -- --from "dist/portal-${GITHUB_REF_NAME#v}-linux-$ARCH" --out release
      - name: Build the images
        if: matrix.system == 'linux'
        run: |
          image=portal:${GITHUB_REF_NAME#v}
          docker build -f deploy/image/Dockerfile -t "$image" .
          docker build -f deploy/image/Dockerfile -t "$image-root" --target root .
          docker run --rm "$image" portal version
          docker run --rm "$image-root" portal version
          docker save "$image" "$image-root" | gzip >"release/portal-image-${GITHUB_REF_NAME#v}-$ARCH.tar.gz"
      - uses: actions/upload-artifact@v5
        with:
          name: ${{ matrix.system }}-${{ matrix.arch }}
          path: release
          if-no-files-found: error

  # Only this job may write to the repository, and it runs no code from the project or its dependencies.
  draft:
    needs: native
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v6
        with:
          merge-multiple: true
      - run: sha256sum portal* >SHA256SUMS
      # A repeated run completes the draft of an interrupted one.
      - name: Attach the files to a draft
        run: |
          if ! is_draft=$(gh release view "$GITHUB_REF_NAME" --json isDraft --jq .isDraft); then
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --generate-notes
          elif [ "$is_draft" != true ]; then
            echo "::error::Cannot replace the files of $GITHUB_REF_NAME: it is already published. Release a new version."
            exit 1
          fi
          gh release upload "$GITHUB_REF_NAME" --clobber portal* SHA256SUMS
