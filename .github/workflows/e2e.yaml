# The scenarios on kind, on each supported release of Kubernetes.
name: e2e
on:
  push: { branches: [main] }
  pull_request:
jobs:
  # `make image` takes the last stages alone, with programs that were built beside it. This is the whole of it.
  dockerfile:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - name: every target builds from nothing, and its image has in it what it should
        run: |
          for target in node:kvs operator:kvs-operator e2e:kvs-e2e; do
            docker build --target "${target%:*}" --build-arg VERSION=ci --build-arg REVISION="$GITHUB_SHA" -t "${target#*:}:ci" .
            docker save -o "${target#*:}.tar" "${target#*:}:ci"
          done
          scripts/image-check kvs.tar kvs-operator.tar kvs-e2e.tar
  scenarios:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        kubernetes: [v1.33.7, v1.34.3, v1.35.1, v1.36.1]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/cache@v4
        with:
          path: ~/.cache/kvs
          key: kvs-${{ hashFiles('Cargo.lock') }}
      - uses: helm/kind-action@v1
        # Earlier versions cannot load images into a node of Kubernetes 1.36.
        with: { install_only: true, version: v0.32.0 }
      - name: scenarios
        run: |
          sed -i 's#^- role: control-plane#&\n  image: kindest/node:${{ matrix.kubernetes }}#; s#^- {role: worker,#& image: "kindest/node:${{ matrix.kubernetes }}",#' e2e/kubernetes/kind.yaml
          scripts/setup image
          make e2e
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: e2e-${{ matrix.kubernetes }}
          path: |
            docs/contributing/e2e.md
            ~/.cache/kvs/target/e2e
