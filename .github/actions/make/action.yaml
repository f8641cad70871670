name: make
description: Runs a target of the Makefile, with a cache of its builds and the tools that no script installs.
inputs:
  target: { description: The target and its variables, required: true }
  root: { description: Whether it runs as root, default: "false" }
runs:
  using: composite
  steps:
    - uses: actions/cache@v4
      with:
        path: ~/.cache/kvs
        key: ${{ inputs.target }}-${{ runner.arch }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'rust-toolchain.toml', 'clients/java/**/pom.xml') }}
    - if: inputs.target != 'test'
      uses: ./.github/actions/languages
    # Many targets install tools with micromamba. `make test` must work without it, and then compiles RocksDB.
    - if: inputs.target != 'test'
      uses: mamba-org/setup-micromamba@v2
    - if: startsWith(inputs.target, 'e2e')
      uses: helm/kind-action@v1
      # Earlier versions cannot load images into a node of Kubernetes 1.36.
      with: { install_only: true, version: v0.32.0 }
    # Without root, the tests keep Chromium's sandbox, which needs user namespaces. Ubuntu allows those only to programs with an
    # AppArmor profile, and the runner's Chromium has none.
    - if: inputs.target != 'test' && inputs.root != 'true'
      shell: bash
      run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
    - shell: bash
      env:
        TARGET: ${{ inputs.target }}
        ROOT: ${{ inputs.root }}
      run: |
        export MAVEN_OPTS=-Dmaven.repo.local=$HOME/.cache/kvs/maven
        read -ra command <<<"make $TARGET"
        if [[ $ROOT == true ]]; then
          # The cache is saved without root.
          trap 'sudo chown -R "$USER" ~/.cache/kvs' EXIT
          sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" "${command[@]}"
        else
          # Without root, the scenarios run on kind, which does not offer them everything.
          ALLOW_MISSING=audit-log,machines,volume-expansion,other-versions,admission-policies "${command[@]}"
        fi
