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
  KVS_ARCHIVE: ${{ vars.KVS_ARCHIVE }}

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
        run: |
          curl -fsSL "$KVS_ARCHIVE" | tar -xz -C "$RUNNER_TEMP"
          dirname "$RUNNER_TEMP"/kvs-*/kvs >>"$GITHUB_PATH"
      - &sign-in
        name: Sign in
        run: |
          curl -fsS -H "Authorization: Bearer $ACTIONS_ID_TOKEN_REQUEST_TOKEN" \
            "$ACTIONS_ID_TOKEN_REQUEST_URL&audience=kvs" | jq -er .value >"$RUNNER_TEMP/identity"
      - name: Plan
        run: kvs plan config --skip-secrets --markdown --token-file "$RUNNER_TEMP/identity" | tee -a "$GITHUB_STEP_SUMMARY"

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
      - *sign-in
      - name: Apply
        # For encrypted files, install sops, and set SOPS_AGE_KEY from a secret of the production environment.
        # GitHub's token expires within minutes, so it is exchanged for a KVS token that outlasts the checks.
        # --for is the time for which the `instances` of each stage in kvs-apply.yaml must keep running.
        # With `exec`, the signal of a cancelled job reaches kvs, which then undoes the rollout.
        # kvs reads the commit message from Git. Do not interpolate it here, where the shell could run it as code.
        run: |
          KVS_TOKEN=$(kvs token create --ttl 1h --token-file "$RUNNER_TEMP/identity")
          export KVS_TOKEN
          exec kvs apply config --yes --for 10m
