# Entry point for people and CI: `make` lists the targets. The scripts are in scripts/.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

# One target folder for all clones on this machine, outside of them.
KVS_CACHE ?= $(HOME)/.cache/kvs
CARGO_TARGET_DIR ?= $(KVS_CACHE)/target
export KVS_CACHE CARGO_TARGET_DIR

# cargo with this machine's RocksDB library, which is built if it is missing.
CARGO := scripts/cargo

MINUTES ?= 60
SECONDS ?= 600
BAR ?=

.PHONY: help run cluster cluster-stop cluster-wipe build test fmt lint clippy check-generated demo \
  release walkthrough bench prove evidence soak fuzz schemathesis deny setup rocksdb install-tools \
  image manifests charts e2e e2e-gate released

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' Makefile

run: ## install missing packages, build a node and run it here in the foreground
	@cargo fetch --locked --quiet & $(MAKE) setup && wait # Downloads crates while packages are installed.
	@echo "Building the node: minutes the first time on a machine, seconds after that" >&2
	@KVS_TRIAL=1 $(CARGO) build --locked --profile trial -p kvs-node --bin kvs
	@exec "$(CARGO_TARGET_DIR)/trial/kvs" run config.yaml

cluster: ## start a cluster of three nodes on this machine
	@scripts/cluster

cluster-stop: ## stop that cluster and keep its data
	@scripts/cluster stop

cluster-wipe: ## stop that cluster and delete its files
	@scripts/cluster wipe

build: setup ## build static release binaries into dist/
	@scripts/dist

release: ## build all files of a release into dist/release/, without a registry
	@scripts/release

test: ## install dependencies of the tests and run all tests
	@scripts/test

image: ## build images of node, operator and e2e into dist/images/, without a registry
	@scripts/setup image
	@scripts/dist kvs kvs-operator kubectl-kvs kvs-e2e
	@scripts/image

manifests: setup ## generate crds/, install.yaml and parts of the charts from the code
	@KVS_UPDATE=1 $(CARGO) test --locked -q -p kvs-operator-core generated

charts: ## check charts and alerts with Helm, promtool, kube-linter and kube-score
	@scripts/charts

e2e: ## run all scenarios on a real Kubernetes cluster and write docs/contributing/e2e.md
	@scripts/e2e

e2e-gate: ## run the short scenarios, which `make test` includes
	@scripts/e2e --gate

fmt: ## format all code
	@cargo fmt --all
	@for dir in fuzz bench; do test ! -f $$dir/Cargo.toml || cargo fmt --manifest-path $$dir/Cargo.toml; done

lint: ## check the formatting of Rust, and run clippy and scripts/lint
	@scripts/setup test
	@cargo fmt --all --check
	@$(MAKE) clippy
	@scripts/lint

clippy: setup ## check only Rust, with clippy
	@$(CARGO) clippy --locked --workspace --all-targets -- -D warnings

check-generated: setup ## check that generated files such as docs/openapi.json match the code
	@$(CARGO) test --locked --workspace generated

demo: ## import, list, export and compare every record of Debian's iso-codes
	@scripts/setup test
	@scripts/demo

walkthrough: ## run the commands in the docs and compare their output
	@scripts/setup test
	@scripts/walkthrough

bench: ## benchmark KVS, etcd, Redis and NATS, and write docs/contributing/benchmarks.md
	@scripts/setup bench
	@bench/peers/install.sh
	@scripts/bench run --baseline "$$(scripts/released-program)"

prove: ## measure one bar and write evidence/BAR.json: make prove BAR=crash
	@scripts/setup test
	@scripts/evidence prove "$(BAR)"

evidence: ## list evidence, and how much of its code has changed since
	@scripts/evidence status

released: setup ## save data and interfaces of the current version, for tests of later ones
	@KVS_TRIAL=1 $(CARGO) build --locked --profile trial -p kvs-node --bin kvs
	@scripts/released

soak: ## run crash tests and fuzzing for some time: make soak MINUTES=60
	@scripts/setup test
	@scripts/soak $(MINUTES)

fuzz: setup ## fuzz the codecs and parsers: make fuzz SECONDS=600 (per target)
	@scripts/fuzz $(SECONDS)

schemathesis: ## fuzz a running node with its OpenAPI document
	@scripts/setup test
	@scripts/schemathesis

deny: ## check licences and dependencies with cargo-deny, if it is installed
	@if command -v cargo-deny >/dev/null; then cargo deny check; \
	else echo "cargo-deny is not installed (make install-tools takes about 5 minutes)"; fi

setup: ## install the Debian packages that builds require
	@scripts/setup build

rocksdb: setup ## build this machine's RocksDB library and print its folder
	@scripts/rocksdb

install-tools: ## install optional tools for developers: cargo-deny
	cargo install --locked cargo-deny
