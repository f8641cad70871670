# Runs the targets of `make test-all` as parallel jobs.
name: ci
on:
  push: { branches: [main] }
  pull_request:
permissions: { contents: read }
concurrency: { group: "ci-${{ github.ref }}", cancel-in-progress: true }
jobs:
  make:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        target: [test, test-cluster, lint, test-docs, test-interfaces, test-linking, test-fuzz, charts, deny, e2e-gate]
        include:
          - { target: test-system, root: true }
          - { target: test-older, root: true }
          - { target: test-bench, root: true }
          - { target: test-clients, root: true }
          - { target: test-console, root: true }
          - { target: test-packages, root: true }
          - { target: test-interop, root: true }
          - { target: test-release, root: true }
    steps:
      - uses: actions/checkout@v5
        # Tests of upgrades build the last release from its commit.
        with: { fetch-depth: 0 }
      - uses: ./.github/actions/make
        with: { target: "${{ matrix.target }}", root: "${{ matrix.root }}" }
  macos:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - run: cargo check --locked -p kvs-node --bin kvs -p kvs-operator --bin kubectl-kvs
