# Run `make` to list the targets. All builds use scripts/cargo, which builds outside the checkout and links a cached
# RocksDB. See scripts/env for the variables that change these locations.

SHELL := /bin/bash
.DEFAULT_GOAL := help
.NOTPARALLEL:

cargo := scripts/cargo
prettier := node "$$(scripts/install-npm prettier)/bin/prettier.cjs" --print-width 130 --log-level warn \
	servers/console/page servers/console/*.{ts,mjs} tests/console/*.js

.PHONY: help
help: ## List the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: demo
demo: ## Run an example site on local nodes, and kill a database's node and the leader; stop with Ctrl-C (CI=1 exits when done, VERBOSE=1 shows more)
	@scripts/install-deps demo
	@CI=$(CI) scripts/demo

.PHONY: datacenter
datacenter: ## Start three racks with routers, servers and machines in network namespaces (requires root)
	@scripts/install-deps datacenter
	@scripts/datacenter up

.PHONY: test
test: ## Run the lints and the tests that need neither root nor third-party servers
	@scripts/install-deps test
	@$(MAKE) --no-print-directory fmt-check shellcheck ruff
	@scripts/test

.PHONY: test-integration
test-integration: ## Run the tests that need root or third-party servers; lists what it installs first
	@scripts/install-deps integration
	@scripts/test-integration

.PHONY: test-times
test-times: ## Schedule the tests by the times that the last `make test test-integration` measured
	@. scripts/env; scripts/schedule-tests --update "$$target"/results-{test,integration}.tsv

.PHONY: simulate
simulate: ## Simulate apps and their data under faults (SEED=N COUNT=M, or REPLAY=FILE; TRACE=1 prints every event)
	@scripts/install-deps test
	@scripts/simulate $(if $(REPLAY),--replay $(REPLAY),--seed $(or $(SEED),1) --count $(or $(COUNT),100)) $(if $(TRACE),--trace)

.PHONY: fuzz
fuzz: ## Fuzz the parsers of manifests, Compose projects, .env files, Git requests and archives (SEED=N COUNT=M)
	@scripts/install-deps test
	@ONWARD_FUZZ_SEED=$(or $(SEED),1) ONWARD_FUZZ_COUNT=$(or $(COUNT),10000) scripts/nextest --profile unprivileged --filterset 'package(onward-fuzz)'

.PHONY: site-test
site-test: ## Operate a whole site under faults (SEED=N MINUTES=M, or REPLAY=FILE; requires root)
	@scripts/install-deps integration
	@scripts/site-test $(if $(REPLAY),--replay $(REPLAY),--seed $(or $(SEED),1) --minutes $(or $(MINUTES),15))

.PHONY: metal
metal: ## Discover, install, update, rescue and wipe emulated machines (requires root; CI=1 exits when done)
	@scripts/install-deps integration
	@CI=$(CI) scripts/metal

.PHONY: upgrade-test
upgrade-test: ## Upgrade emulated machines from the last release, go back, and cut their power (requires root; CI=1 exits when done)
	@scripts/install-deps integration
	@CI=$(CI) scripts/upgrade-test

.PHONY: simulation
simulation: # The tests that need simulated nodes. `onward` is not built, so that no server gets that feature.
	@scripts/nextest --features onward-jepsen/simulation --bin onward-jepsen --test simulation \
		--filterset 'binary(simulation) | test(/^sim::/)'

.PHONY: nightly
nightly: ## Run a rotating share of the long tests, or all with ALL=1; continues where it stopped (LIST=1, ONLY=REGEX)
	@$(if $(LIST),true,scripts/install-deps nightly)
	@scripts/nightly

.PHONY: verify
verify: fmt-check shellcheck ruff clippy clippy-default-features deny ## Check formatting, lints and licenses without changing files

.PHONY: fmt-check
fmt-check:
	$(cargo) fmt --all --check
	$(prettier) --check

.PHONY: shellcheck
shellcheck:
	shellcheck --external-sources --source-path scripts scripts/* .ci/run packaging/debian/p* cli/src/machines/boot/image/*.sh node/installer/src/*.sh \
		appliers/deployments/hooks/* apps/apphost/src/network/*.sh libs/cloud/scripts/* examples/addon-hook/* tests/cloud/*.sh tests/etcd/*.sh tests/kubernetes/*.sh tests/support/*.sh

.PHONY: ruff
ruff:
	"$$(scripts/install-tool ruff)/ruff" check --no-cache --line-length 120 jepsen/site/programs tests/addons/bucket_client.py

.PHONY: clippy
clippy: # The features add the simulator and the planted bugs.
	$(cargo) clippy --workspace --features onward/mutants,onward-jepsen/mutants,onward-app-simulator/mutants --all-targets --locked -- -D warnings

.PHONY: clippy-default-features
clippy-default-features: # For the few lines that those features turn off. It checks many dependencies again, so `make nightly` runs it.
	$(cargo) clippy --package onward-raft --package onward-statemachine --locked -- -D warnings

.PHONY: doc
doc: # Crate docs link to private modules, which are documented too. For `--examples`, see scripts/env.
	RUSTDOCFLAGS='-D warnings -A rustdoc::private_intra_doc_links' $(cargo) doc --workspace --lib --bins --examples --no-deps \
		--document-private-items --locked

.PHONY: deny
deny:
	scripts/deny

.PHONY: fix
fix: ## Format the code and apply automatic lint fixes
	$(cargo) fmt --all
	$(cargo) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	$(cargo) fmt --all
	$(prettier) --write

.PHONY: build
build: ## Build the workspace for development
	@scripts/install-deps build
	$(cargo) build --workspace --all-targets --locked

.PHONY: release
release: ## Build the release binary and print its path
	@scripts/install-deps build
	@$(cargo) build --release --locked --package onward
	@. scripts/env; ls -l "$$target/release/onward"

.PHONY: quick
quick: ## Build an optimized binary that is fast to rebuild, and print its path
	@scripts/install-deps build
	@$(cargo) build --profile quick --locked --package onward --package onward-bench
	@. scripts/env; ls -l "$$target/quick/onward"

.PHONY: package
package: ## Build a Debian package, an RPM, a tarball and a release, and print their paths (see docs/guides/install.md)
	@scripts/install-deps package
	@scripts/package

bench_profile := $(if $(QUICK),quick,release)

.PHONY: bench
bench: ## Run the benchmarks and update their results in docs/ (ONLY=fleet: one part; QUICK=1: smoke test)
	@scripts/install-deps build
	@$(cargo) build --profile $(bench_profile) --locked --package onward --package onward-bench
	@. scripts/env; QUICK=$(QUICK) scripts/bench "$$target/$(bench_profile)" $$(tr , " " <<<"$(ONLY)")

.PHONY: reference
reference: ## Regenerate the pages in docs/reference, and pin new definitions in tests/contract
	@scripts/install-deps integration
	UPDATE_DOCS=1 $(cargo) test --workspace --locked --no-fail-fast --bin onward --test e2e reference_is_current

.PHONY: pictures
pictures: ## Regenerate the console screenshots in docs/pictures
	@scripts/install-deps integration
	ONWARD_PICTURES=docs/pictures $(cargo) test --workspace --locked --test e2e -- --ignored console::pictures

.PHONY: jepsen
jepsen: ## Run the fault tests that CI runs: three cluster runs and 40 simulator seeds
	@scripts/install-deps integration
	@scripts/nextest --root --filterset 'binary_id(onward-jepsen::smoke)'
	@$(MAKE) --no-print-directory simulation

.PHONY: jepsen-nightly
jepsen-nightly: ## Run the full fault matrix and 10,000 simulator seeds (takes hours)
	@scripts/install-deps integration
	@scripts/jepsen nightly

.PHONY: mutants
mutants: ## Inject known bugs one at a time and show which check catches each
	@scripts/install-deps integration
	@scripts/mutants

.PHONY: install-deps
install-deps: ## Install all that `make test` and `make test-integration` need
	@scripts/install-deps integration
