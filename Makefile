# The entry point for people and CI. `make` lists the main targets, and `make help-all` lists all.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory
# Targets share the build folder, ports and the processor, and tests have deadlines.
.NOTPARALLEL:

# One target folder for all clones on this machine, outside of them.
KVS_CACHE ?= $(HOME)/.cache/kvs
CARGO_TARGET_DIR ?= $(KVS_CACHE)/target
export KVS_CACHE CARGO_TARGET_DIR

# cargo with this machine's RocksDB library, which is built if it is missing.
CARGO := scripts/cargo
# Most tests of real processes wait for them, so more tests run at a time than there are cores.
THREADS := $(or $(RUST_TEST_THREADS),$(shell echo $$(($$(getconf _NPROCESSORS_ONLN) + 2))))
# No test may find the Kubernetes cluster of the person who runs it.
TEST := env KUBECONFIG=/dev/null RUST_TEST_THREADS=$(THREADS) $(CARGO) test --locked

MINUTES ?= 60
SECONDS ?= 600
# What the Kubernetes cluster may lack in CI, see e2e/README.md.
ALLOW_MISSING ?=
E2E := e2e/kubernetes/run $(if $(ALLOW_MISSING),--allow-missing $(ALLOW_MISSING))

.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' Makefile)

MAIN := run|kubernetes|shop|test|test-cluster|lint|fmt|manifests|test-all|e2e-gate

help:
	@$(MAKE) help-all | grep -E '^  make ($(MAIN)) '
	@printf '\n`make help-all` lists the other targets, and CONTRIBUTING.md shows how to run one test.\n'

help-all:
	@awk -F ':.*## ' '/^##@/ { print "\n" substr($$0, 5) } /^[a-z0-9-]+:.*## / { printf "  make %-15s %s\n", $$1, $$2 }' Makefile

##@ Try it

run: setup ## build a node and run it here in the foreground
	@program=$$(scripts/trial-program); exec "$$program" run config.yaml

kubernetes: ## start Kubernetes on this machine, with the operator and a cluster of three nodes
	@scripts/kubernetes

kubernetes-wipe: ## delete that Kubernetes with all its data
	@scripts/kubernetes wipe

cluster: ## start a cluster of three nodes on this machine
	@scripts/cluster

cluster-stop: ## stop that cluster and keep its data
	@scripts/cluster stop

cluster-wipe: ## stop that cluster and delete its files
	@scripts/cluster wipe

sites: ## start two sites of three nodes on this machine, with a link between them
	@scripts/sites

sites-cut: ## cut that link
	@scripts/sites cut

sites-repair: ## repair that link
	@scripts/sites repair

sites-stop: ## stop both sites and keep their data
	@scripts/sites stop

sites-wipe: ## stop both sites and delete their files
	@scripts/sites wipe

shop: ## start the example shop on two sites and an edge, for the tutorial docs/start/shop.md
	@scripts/shop

shop-cut: ## cut the link between its sites
	@scripts/shop cut

shop-repair: ## repair that link
	@scripts/shop repair

shop-stop: ## stop the shop and keep its data
	@scripts/shop stop

shop-wipe: ## stop the shop and delete its files
	@scripts/shop wipe

##@ Change it

setup: ## install the compilers, if they are missing
	@scripts/setup build

test: setup ## test the units, the API, the commands, the simulations, and each main feature of a cluster
	@scripts/test

test-cluster: setup ## run the other tests of real clusters, sites, edges and faults
	@scripts/test cluster

lint: ## run the linters and type checkers of all languages
	@scripts/setup lint
	@scripts/lint

fmt: ## format all Rust code
	@cargo fmt --all

manual: ## build the manual as a site with search, and print the path of its first page
	@scripts/setup manual
	@scripts/manual

manifests: setup ## write the generated files: the OpenAPI document, reference pages, crds/, install.yaml and charts
	@KVS_UPDATE=1 $(TEST) --quiet --tests generated

##@ Test more (these install what they need, and most need root)

test-all: ## run the linters and all tests except the long runs, which needs root
	@scripts/test-all

test-system: ## run the tests that need root or a server: partitions, full disks, S3, SOPS, Helm, Kustomize, Lua
	@scripts/setup system
	@node/tests/power/selftest
	@e2e/kubernetes/docker-test
	@e2e/interop/readers/run --quick
	@source scripts/lib.bash; use_sops; use_helm4; use_kubectl; \
	  e2e/interop/with-s3 moto $(TEST) --no-fail-fast --tests -- --ignored --skip last_release --skip memory_limit:: --skip slow_test

test-upgrade: ## build the last release, upgrade its clusters and edges under load, and return to it
	@scripts/setup system
	@source scripts/lib.bash; use_sops; program=$$(scripts/released-program); \
	  KVS_RELEASED=$$program $(TEST) --test processes -- --ignored last_release

test-memory: setup ## send 200 of the largest batches at once to a node in a control group of 256 MiB
	@$(TEST) --test processes -- --ignored --nocapture memory_limit::

test-slow: setup ## run the tests that wait for a long timeout, and the simulations with more seeds
	@$(TEST) --test processes -- --ignored slow_test
	@KVS_ROUNDS=6 $(TEST) --test simulation --test operator_simulation
	@KVS_ROUNDS=100 $(TEST) --test edge_simulation

test-linking: setup ## link the node statically with GNU ld, and with only one allocator
	@e2e/interop/gnu-ld
	@e2e/interop/one-allocator

test-docs: ## build the manual's site, and run its commands and example programs
	@scripts/setup clients manual browser
	@scripts/manual test
	@source scripts/lib.bash; use_sops; e2e/interop/walkthrough
	@e2e/interop/clients

test-clients: setup ## test the client libraries against real nodes, through a proxy that injects faults
	@scripts/clients test

test-packages: ## install the client libraries from their packages and from Git, and run the libraries and the manual of the last release
	@scripts/setup browser
	@scripts/clients install
	@scripts/clients last-release
	@scripts/released-manual
	@scripts/clients httpx

test-console: ## test the web console in a browser
	@scripts/setup browser
	@scripts/console test

demo: ## import, list, export and compare every record of Debian's iso-codes
	@scripts/setup interop
	@e2e/interop/iso-codes/run

test-interop: demo ## test with Consul's clients, Spring Boot, five readers of files, four proxies, a second S3 server, systemd and Schemathesis
	@e2e/interop/consul/run
	@e2e/interop/walkthrough examples/spring/README.md examples/spring-consul/README.md
	@scripts/clients spring
	@e2e/interop/readers/run
	@e2e/interop/proxy
	@scripts/clients proxies
	@e2e/interop/with-s3 versitygw $(TEST) --tests backup_s3 -- --ignored
	@e2e/interop/systemd
	@e2e/interop/schemathesis/run

fuzzers: setup
	@node/fuzz/run build

test-fuzz: setup ## run each fuzz target on its corpus, and for 10 seconds on new inputs
	@node/fuzz/run 10
	@scripts/clients fuzz 10

test-bench: ## test the benchmark's own code
	@scripts/setup bench
	@bench/run test
	@program=$$(scripts/debug-program); KVS_BIN=$$program bench/run smoke

charts: ## check charts and alerts with Helm, promtool, kube-linter and kube-score
	@scripts/setup charts
	@scripts/charts

deny: ## check the licences, sources and duplicates of dependencies
	@source scripts/lib.bash; "$$(packaged_cargo_tool cargo-deny 0.19.0)" check bans licenses sources

e2e-gate: ## run the short scenarios on a real Kubernetes cluster
	@$(E2E) --gate

test-release quick-programs: export DIST := $(CURDIR)/dist/quick
test-release quick-programs: export PROFILE := quick

# The scenarios with PROFILE=quick build the same four programs. With fewer, cargo would select other features and build them again.
quick-programs:
	@scripts/dist kvs kvs-operator kubectl-kvs kvs-e2e

# The registry has a capital letter, as in the release workflow of an owner with such a name.
test-release: quick-programs ## build a release, install it on a bare Debian, and publish it to a local registry
	@BUILT=1 REGISTRY=localhost/Kalzu scripts/release
	@e2e/interop/package
	@scripts/publish --try

##@ Long runs

e2e: ## run all scenarios on a real Kubernetes cluster
	@$(E2E)

e2e-install: release ## install on a bare Debian from source, and with the charts over the last release
	@scripts/setup systemd e2e
	@e2e/interop/bare-debian
	@e2e/kubernetes/chart-test

soak: ## run simulations, property tests, crash tests and fuzzing with new seeds: make soak MINUTES=60
	@scripts/setup system
	@scripts/soak $(MINUTES)

soak-clients: setup ## run the client libraries for 10 minutes while three nodes are killed and frozen in turn, then 100 rollouts
	@scripts/clients soak 10
	@scripts/clients rollouts 100

year: setup ## run two sites and their edges for more than a year of accelerated time, which takes up to an hour
	@e2e/interop/year/run

fuzz: setup ## fuzz the codecs and parsers: make fuzz SECONDS=600 (per target)
	@node/fuzz/run $(SECONDS)
	@scripts/clients fuzz $(SECONDS)

bench: ## compare KVS with etcd, Consul, Redis and NATS, and write docs/reference/benchmarks.md
	@scripts/setup bench peers
	@bench/peers/install.sh
	@bench/run

##@ Release it

build: setup ## build static release binaries into dist/
	@scripts/dist

image: ## build the images of node, operator and scenarios into dist/images/, without a registry
	@scripts/setup image
	@scripts/dist kvs kvs-operator kubectl-kvs kvs-e2e
	@scripts/image

release: ## build all files of a release into dist/release/, without a registry
	@scripts/release

released: setup ## save the data and interfaces of this version, for tests of later ones
	@program=$$(scripts/debug-program); KVS_BIN=$$program scripts/released
	@scripts/clients record-caches
