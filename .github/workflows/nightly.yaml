# The long runs.
name: nightly
on:
  schedule: [{ cron: "17 2 * * *" }]
  workflow_dispatch:
permissions: { contents: read }
jobs:
  make:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        target: [soak MINUTES=120, fuzz SECONDS=600, soak-clients, e2e PROFILE=release, e2e-install]
    steps:
      - uses: actions/checkout@v5
        with: { fetch-depth: 0 }
      - uses: ./.github/actions/make
        with: { target: "${{ matrix.target }}", root: true }
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: EmbarkStudios/cargo-deny-action@v2
        with: { command: check advisories }
  # `make image` uses only the last stages of the Dockerfile, so this job builds all of it.
  dockerfile:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - name: build each image and check its files
        run: |
          for target in node:kvs operator:kvs-operator e2e:kvs-e2e; do
            docker build --target "${target%:*}" --build-arg VERSION=ci --build-arg REVISION="$GITHUB_SHA" -t "${target#*:}:ci" .
            docker save -o "${target#*:}.tar" "${target#*:}:ci"
          done
          scripts/image-check kvs.tar kvs-operator.tar kvs-e2e.tar
  # The other tests of `make kubernetes` imitate Docker, or bring their own programs.
  quickstart:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - run: |
          make kubernetes
          export KUBECONFIG=~/.cache/kvs/trial/kubeconfig PATH=~/.cache/kvs/trial/bin:$PATH
          kvs --version
          kubectl kvs status db
  # All scenarios, on each supported release of Kubernetes.
  scenarios:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        kubernetes: [v1.33.7, v1.34.3, v1.35.1, v1.36.1]
    steps:
      - uses: actions/checkout@v5
        with: { fetch-depth: 0 }
      - name: choose the release of Kubernetes
        run: |
          sed -i 's#^- role: control-plane#&\n  image: kindest/node:${{ matrix.kubernetes }}#; s#^- {role: worker,#& image: "kindest/node:${{ matrix.kubernetes }}",#' e2e/kubernetes/kind.yaml
          scripts/setup image
      - uses: ./.github/actions/make
        with: { target: e2e PROFILE=release }
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: e2e-${{ matrix.kubernetes }}
          path: ~/.cache/kvs/target/e2e
