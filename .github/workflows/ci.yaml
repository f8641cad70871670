# Runs the targets of `make test-all` as parallel jobs.
name: ci
on:
  push: { branches: [main] }
  pull_request:
permissions: { contents: read }
concurrency: { group: "ci-${{ github.ref }}", cancel-in-progress: true }
jobs:
  targets:
    runs-on: ubuntu-24.04
    outputs: { list: "${{ steps.read.outputs.list }}" }
    steps:
      - uses: actions/checkout@v5
      - id: read
        run: |
          jq -Rnr '"list=\([inputs | select(test("^[a-z]")) | [splits(" +")] | {target: .[0], root: (.[1] == "root")}])"' \
            scripts/targets.txt >>"$GITHUB_OUTPUT"
  make:
    needs: targets
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.targets.outputs.list) }}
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
