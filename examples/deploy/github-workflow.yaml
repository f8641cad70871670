# Plans the folder `config` on each pull request, and applies it after the merge.
# Copy this file to .github/workflows/config.yaml. "Deploy from CI" in docs/manage/deploy.md describes the users and variables.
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
          fetch-depth: 0 # The history shows that this commit follows the deployed one.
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
        # For encrypted files, install sops, and set SOPS_AGE_KEY from a secret of the environment.
        # GitHub's token expires within minutes, so it is exchanged for one that outlasts the checks.
        # With `exec`, the signal of a cancelled job reaches kvs, which then undoes the rollout.
        # kvs reads the subject of the commit from Git, so no text of a commit becomes a part of this script.
        run: |
          KVS_TOKEN=$(kvs token create --ttl 1h --token-file "$RUNNER_TEMP/identity")
          export KVS_TOKEN
          exec kvs apply config --yes --check ./healthy --for 10m
