# Publishes a release for a tag such as v0.6.0: the files of `make release` for x86-64 and ARM, the clients for macOS,
# and the images and charts in the registry of this repository, signed by this workflow's identity.
name: release
on:
  push: { tags: ["v*"] }
permissions: { contents: read }
env:
  # scripts/lib.bash turns it into lower case, so use it only through the scripts.
  REGISTRY: ghcr.io/${{ github.repository_owner }}
jobs:
  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
      - name: the tag is the version
        run: test "$GITHUB_REF_NAME" = "v$(source scripts/lib.bash && version)"
      - uses: ./.github/actions/languages
      - run: make release
      - run: sudo --preserve-env=HOME,PATH e2e/interop/package
      - uses: actions/upload-artifact@v4
        with: { name: "${{ matrix.runner }}", path: dist/release }
  macos:
    strategy:
      matrix:
        include: [{ runner: macos-15, processor: arm64 }, { runner: macos-15-intel, processor: amd64 }]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - run: cargo build --locked --release -p kvs-node --bin kvs -p kvs-operator --bin kubectl-kvs
      - name: pack each program with the licences
        run: |
          mkdir archives
          for program in kvs kubectl-kvs; do
            name=$program-${GITHUB_REF_NAME#v}-macos-${{ matrix.processor }}
            mkdir "$name"
            cp "target/release/$program" LICENSE-APACHE LICENSE-MIT "$name/"
            "$name/$program" --version
            tar -czf "archives/$name.tar.gz" "$name"
          done
      - uses: actions/upload-artifact@v4
        with: { name: "${{ matrix.runner }}", path: archives }
  publish:
    needs: [build, macos]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions: { contents: write, packages: write, id-token: write }
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v5
        with: { path: built }
      - uses: sigstore/cosign-installer@v3
      - name: log in to the registry
        env: { TOKEN: "${{ github.token }}" }
        run: |
          scripts/setup image
          for tool in "buildah login" "helm registry login" "cosign login"; do
            $tool ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          done
      - name: publish and sign
        run: |
          cp built/macos-*/* built/ubuntu-24.04/
          scripts/publish built/ubuntu-* >pushed
          xargs -n 1 cosign sign --yes <pushed
          cosign sign-blob --yes --bundle dist/publish/SHA256SUMS.sigstore.json dist/publish/SHA256SUMS
      - env: { GH_TOKEN: "${{ github.token }}" }
        run: |
          awk -v version="${GITHUB_REF_NAME#v}" '/^## /{on = index($0, version)} on' CHANGELOG.md >notes
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes dist/publish/*
