# What there is to do. `make` alone lists it. Every build goes through scripts/cargo: outside the checkout, against a
# RocksDB that is compiled once (scripts/env names the variables that move things).

SHELL := /bin/bash
.DEFAULT_GOAL := help
.NOTPARALLEL:

cargo := scripts/cargo
prettier := node "$$(scripts/install-npm prettier)/bin/prettier.cjs" --print-width 130 --log-level warn servers/console/page

.PHONY: help
help: ## This list.
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: demo
demo: ## Three nodes on loopback, a real site, a killed leader; runs until Ctrl-C. CI=1: exits by itself.
	@scripts/install-deps demo
	@CI=$(CI) scripts/demo

.PHONY: test
test: ## Everything that CI runs: install what the tests lack, verify, all tests.
	@scripts/install-deps test
	@$(MAKE) --no-print-directory verify
	@scripts/test

.PHONY: nightly
nightly: ## A share of the long tests and of the fault matrix that rotates daily; at most 60 minutes.
	@scripts/install-deps test
	@scripts/nightly

.PHONY: long-tests
long-tests: ## All tests that are too long for `make test`.
	@scripts/install-deps test
	@scripts/long-tests

.PHONY: verify
verify: fmt-check shellcheck clippy deny ## Format, lints, licenses. Never writes.

.PHONY: fmt-check
fmt-check:
	$(cargo) fmt --all --check
	$(prettier) --check

.PHONY: shellcheck
shellcheck:
	shellcheck --external-sources --source-path scripts scripts/* .ci/run packaging/debian/p*

.PHONY: clippy
clippy: # The features add the simulator and the planted bugs. Only two libraries have code that they turn off.
	$(cargo) clippy --package onward-raft --package onward-statemachine --locked -- -D warnings
	$(cargo) clippy --workspace --features onward/mutants,onward-jepsen/mutants --all-targets --locked -- -D warnings

.PHONY: doc
doc: # Crate docs link to private modules, which are documented too. For `--examples`, see scripts/env.
	RUSTDOCFLAGS='-D warnings -A rustdoc::private_intra_doc_links' $(cargo) doc --workspace --lib --bins --examples --no-deps \
		--document-private-items --locked

.PHONY: deny
deny:
	scripts/deny

.PHONY: fix
fix: ## What verify asks for, done: formats, and applies the lints that apply themselves.
	$(cargo) fmt --all
	$(cargo) clippy --workspace --all-targets --fix --allow-dirty --allow-staged
	$(cargo) fmt --all
	$(prettier) --write

.PHONY: build
build: ## The workspace, for development.
	@scripts/install-deps build
	$(cargo) build --workspace --all-targets --locked

.PHONY: release
release: ## The one binary, as it ships. Prints where it is.
	@scripts/install-deps build
	@$(cargo) build --release --locked --package onward
	@. scripts/env; ls -l "$$target/release/onward"

.PHONY: quick
quick: ## An optimized binary that is fast to rebuild, for trials. Prints where it is.
	@scripts/install-deps build
	@$(cargo) build --profile quick --locked --package onward --package onward-bench
	@. scripts/env; ls -l "$$target/quick/onward"

.PHONY: package
package: ## A Debian package and a tarball of it: docs/install.md. Prints where they are.
	@scripts/install-deps package
	@scripts/package

bench_profile := $(if $(QUICK),quick,release)

.PHONY: bench
bench: ## Speed beside etcd, growth, restart, rest; into docs/benchmarks.md. ONLY=growth: a part. QUICK=1: a short run of `make quick`.
	@scripts/install-deps build
	@$(cargo) build --profile $(bench_profile) --locked --package onward --package onward-bench
	@. scripts/env; etcd=$$(scripts/install-etcd || true); \
		"$$target/$(bench_profile)/onward-bench" --onward "$$target/$(bench_profile)/onward" $${etcd:+--etcd "$$etcd"} \
		--python "$$(scripts/install-test-zodb)" \
		$(if $(QUICK),--quick,--write docs/benchmarks.md) $(if $(ONLY),--only $(ONLY))

.PHONY: pictures
pictures: ## The pictures of the console in the README, taken anew.
	@scripts/install-deps test
	ONWARD_PICTURES=docs/pictures $(cargo) test --workspace --locked --test e2e -- --ignored console::pictures

.PHONY: jepsen
jepsen: ## Fault testing, the part that CI runs: three runs under faults, 120 seeds of the simulator.
	@scripts/install-deps test
	@scripts/jepsen smoke

.PHONY: jepsen-nightly
jepsen-nightly: ## Every workload under every composition of faults, 10,000 seeds: hours.
	@scripts/install-deps test
	@scripts/jepsen nightly

.PHONY: mutants
mutants: ## Plants bugs, one by one, and shows which check finds each.
	@scripts/install-deps test
	@scripts/mutants

.PHONY: install-deps
install-deps: ## Packages and Rust, where they are missing. Says what and why.
	@scripts/install-deps test
