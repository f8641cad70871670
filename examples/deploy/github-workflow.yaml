# Plans the folder `config` on each pull request, and applies it after the merge.
# Copy this file to .github/workflows/config.yaml. docs/manage/ci.md describes the users and variables that it needs.
name: Configuration

on:
  pull_request:
    paths: [config/**]
  push:
    branches: [main]
    paths: [config/**]

permissions:
  contents: read
  id-token: write

defaults:
  run:
    shell: bash

env:
  KVS_SERVER: ${{ vars.KVS_SERVER }}

jobs:
  plan:
    # Pull requests from forks get no identity token.
    if: github.event_name == 'pull_request' && github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ubuntu-latest
    steps:
      - &checkout
        uses: actions/checkout@v5
        with:
          fetch-depth: 0 # kvs needs the history to verify that this commit descends from the deployed one.
          submodules: recursive
      - &install
        name: Install kvs
        env:
          KVS_ARCHIVE: ${{ vars.KVS_ARCHIVE }}
          KVS_CA_PEM: ${{ vars.KVS_CA_PEM }}
        run: |
          mkdir "$RUNNER_TEMP/kvs"
          curl -fsSL "$KVS_ARCHIVE" | tar -xz --strip-components=1 -C "$RUNNER_TEMP/kvs"
          echo "$RUNNER_TEMP/kvs" >>"$GITHUB_PATH"
          if [ -n "$KVS_CA_PEM" ]; then
            echo "$KVS_CA_PEM" >"$RUNNER_TEMP/kvs/ca.crt"
            echo "KVS_CA=$RUNNER_TEMP/kvs/ca.crt" >>"$GITHUB_ENV"
          fi
      - run: kvs login --github
      - name: Plan
        # The summary has room for 1 MB. The log has all of a longer plan.
        run: |
          kvs plan config --skip-secrets --full --markdown >>"$GITHUB_STEP_SUMMARY" || failure=$?
          kvs plan config --skip-secrets --full
          exit "${failure:-0}"

  apply:
    if: github.event_name == 'push'
    runs-on: ubuntu-latest
    environment: production
    # One rollout runs at a time, and a newer commit waits for it.
    concurrency:
      group: kvs-apply
      cancel-in-progress: false
    timeout-minutes: 50
    steps:
      - *checkout
      - *install
      - name: Install sops
        env:
          SOPS_PROGRAM: ${{ vars.SOPS_PROGRAM }}
        run: |
          if [ -n "$SOPS_PROGRAM" ]; then
            curl -fsSL "$SOPS_PROGRAM" -o "$RUNNER_TEMP/kvs/sops"
            chmod +x "$RUNNER_TEMP/kvs/sops"
          fi
      # GitHub's token expires within minutes, so it is exchanged for a KVS token that outlasts the checks.
      - run: kvs login --github --ttl 1h
      - name: Apply
        env:
          SOPS_AGE_KEY: ${{ secrets.SOPS_AGE_KEY }}
        # With `exec`, the signal of a cancelled job reaches kvs, which then undoes the rollout.
        # kvs reads the commit message from Git. Do not interpolate it here, where the shell could run it as code.
        run: exec kvs apply config --yes --wait
