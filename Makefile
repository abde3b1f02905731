# Everything that a developer types. "make" alone lists the targets.

# The version of Kafka that "make demo" and "make setup" make ready, and those that "make conformance" runs against.
KAFKA ?= 4.3.0
KAFKA_TEST_VERSIONS ?= 3.9.2 4.0.2 4.3.0 4.4.0
# More for the comparison of clients, such as --plans plans/broker-kill.toml --kafka 4.3.0 --repeat 1.
CONFORMANCE_FLAGS ?=
# What "make demo" runs. At the plan's own rate, an unoptimised generator and the JIT compilers of three brokers overload two slow cores.
PLAN ?= plans/rolling-restart.toml --set producers.steady.rate=5/s --set cluster.config.opts=-XX:TieredStopAtLevel=1
CARGO_TEST_FLAGS ?=
# Selects tests by name, e.g. make it ONLY=guards or make test-live ONLY=security.
ONLY ?=
# The folder in crates/ whose unit tests "make unit" runs, e.g. make unit CRATE=analysis ONLY=incident.
CRATE ?=
# The browser that the tests of report.html drive: 1 finds one, 0 leaves them out, else the program.
CHAOS_TEST_BROWSER ?= 1
# Where "make bench" writes, and what its paired runs, its sink and its many producers get beside their defaults, e.g. --rounds 1.
BENCH_OUT ?= results/bench
BENCH_PAIRED_FLAGS ?=
BENCH_SINK_FLAGS ?=
BENCH_MANY_FLAGS ?=
# More for the rounds of "make torture", such as --seed 7 --rounds 200.
TORTURE_FLAGS ?=
# Shorter than criterion's own: medians of these benchmarks change little after a second.
CRITERION_FLAGS ?= --warm-up-time 1 --measurement-time 3 --sample-size 50 --noplot
# For "make demo", "make build" and the tests without Docker. CARGO_FEATURES= leaves out librdkafka and zstd, and with them the need for
# a C++ compiler and OpenSSL.
CARGO_FEATURES ?= default
FEATURES := --no-default-features --features '$(CARGO_FEATURES)'
FUZZ_SECONDS ?= 60
# More for the "cargo install" of "make install-packages", such as --root DIRECTORY.
INSTALL_FLAGS ?=
# The default of --worker-image in the binary of "make dist".
WORKER_IMAGE ?=

# A fresh shell may not have the toolchain on its path yet.
export PATH := $(PATH):$(or $(CARGO_HOME),$(HOME)/.cargo)/bin
# On a build machine the lock file must be right as committed.
LOCKED := $(if $(CI),--locked)
# Property tests draw the same cases in every CI run, and new ones elsewhere.
ifdef CI
export PROPTEST_RNG_SEED ?= 1
endif
# Tests named as_root_* need mounts, namespaces or other user IDs. CI always runs them; elsewhere only root does.
SKIP_ROOT := $(if $(or $(CI),$(filter 0,$(shell id -u))),,--skip as_root_)
# The demo and the tests share their dependencies. Without these flags, librdkafka is optimised in every profile.
# A build machine compiles once, so incremental compilation would only cost it time and memory.
DEV := CFLAGS='$(or $(CFLAGS),-O0 -g0)' CXXFLAGS='$(or $(CXXFLAGS),-O0 -g0)' CARGO_INCREMENTAL=$(or $(CARGO_INCREMENTAL),$(if $(CI),0,1))
# With CLIPPY=1, clippy compiles the tests. "cargo clippy" would compile every dependency a second time.
TEST_BUILD := $(DEV) $(if $(CLIPPY),RUSTC_WORKSPACE_WRAPPER=clippy-driver CLIPPY_ARGS=-Dwarnings)
# Many tests wait for timeouts, so one thread per core would leave it idle.
CARGO_TEST := RUST_TEST_THREADS=$${RUST_TEST_THREADS:-$$(($$(nproc) + 3))} $(TEST_BUILD) cargo test $(LOCKED)
TEST := $(CARGO_TEST) $(FEATURES)
# A thread for each test: live tests queue for the machine themselves.
LIVE := $(TEST_BUILD) cargo test $(LOCKED) --test live -- --test-threads 64 $(SKIP_ROOT)
# Live tests that "make test" leaves to "make test-long", beside those in tests/live/full: fakes and recordings cover the same features.
LONG := compare::a_comparison trace::every_layer losses::records workers::workers_send kill::a_kill groups::transactions \
  operations::a_revoked operations::an_upgraded runs::a_client_link security::mutual_tls delete_and_recover:: refresh::refreshes \
  operations::changes_in_zookeeper tail::a_log runs::a_kept_cluster every_step:: bench::the_load_stays_on apps::protocol_faults
# The slowest tests without Docker, which "make test-slow" runs.
LONG_IT := guards::a_fenced_broker_without_replicas guards::a_reassignment_that_cannot_be_listed guards::lease::a_topic_policy \
  guards::load::an_unread_pipe figures::the_recordings_of_other_tests figures::the_runs_of_the_releases proofs:: \
  guards::load::a_stalled_terminal plan_command::oversized_plans_are_rejected \
  guards::a_running_reassignment guards::a_small_disk guards::lease::another_machine_overcomes_a_lease \
  released::reports::a_benchmark_and_a_hunt histories::referee:: page::reading:: page::the_page_of_a_big_run page::overview::hundreds_of_incidents
TARGET := $(or $(CARGO_TARGET_DIR),target)
CHAOS := $(TARGET)/release/chaos
# Where the programs of a private Kubernetes are installed, unless they are on the path.
KUBERNETES := $(abspath $(TARGET))/kubernetes
# The same for Docker Compose.
COMPOSE := $(abspath $(TARGET))/compose
BENCH := $(TARGET)/release/examples/bench
# Runs of "make results-roll" per setting, and where runs are kept: the same command goes on there after an interruption.
RESULTS_REPEAT ?= 6
RESULTS_WORK ?= $(TARGET)/results

BASH_SCRIPTS := .ci/run scripts/setup scripts/kubernetes \
  scripts/action scripts/build-estimate scripts/dist scripts/install-packages scripts/same-features \
  images/kafka/build clients/java/build examples/build
SH_SCRIPTS := clients/java/run $(addprefix images/kafka/root/, etc/kafka/docker/run \
  $(addprefix opt/kafka/bin/, kafka-run-class.sh log-options make-class-archive tool))

# "make help" lists these first.
EVERYDAY := setup demo build unit it quick lint test test-full clean

.PHONY: help
help:
	@awk -F ':.*## ' -v everyday='$(EVERYDAY)' ' \
	  /^[a-z-]+:.*## / { names[++count] = $$1; about[$$1] = $$2 } \
	  function show(name) { printf "  %-16s %s\n", name, about[name]; delete about[name] } \
	  END { \
	    first = split(everyday, listed, " "); for (i = 1; i <= first; i++) show(listed[i]); \
	    print "\nLess often:"; for (i = 1; i <= count; i++) if (names[i] in about) show(names[i]) \
	  }' $(firstword $(MAKEFILE_LIST))
	@printf '\n  KAFKA=%s  KAFKA_TEST_VERSIONS="%s"  PLAN="%s"\n' '$(KAFKA)' '$(KAFKA_TEST_VERSIONS)' '$(PLAN)'

.PHONY: demo
demo: setup ## set up, build without optimisation, and run a plan on a real cluster
	@jobs=default; [ -x $(TARGET)/debug/chaos ] || jobs=$$(scripts/build-estimate) || exit; \
	  $(DEV) CARGO_INCREMENTAL=0 CARGO_BUILD_JOBS=$${CARGO_BUILD_JOBS:-$$jobs} cargo build $(LOCKED) $(FEATURES) --bin chaos
	@$(if $(filter file,$(origin PLAN)),,echo 'demo: this build is not optimised, so a high rate can end UNKNOWN; "make build" gives a fast one')
	$(TARGET)/debug/chaos run $(PLAN) --kafka $(KAFKA)

.PHONY: test
test: ## test every feature, and the main ones on real brokers (about 14 minutes after the build)
	scripts/setup test-tools
	$(if $(filter-out 0,$(CHAOS_TEST_BROWSER)),CHAOS_TEST_BROWSER='$(CHAOS_TEST_BROWSER)' scripts/setup browser)
	CHAOS_TEST_BROWSER='$(CHAOS_TEST_BROWSER)' $(MAKE) --no-print-directory quick
	$(MAKE) --no-print-directory test-live

.PHONY: test-live
test-live: live-setup ## run the part of "make test" that starts brokers
	$(LIVE) --skip full:: --skip kubernetes:: $(or $(ONLY),$(addprefix --skip ,$(LONG)))

.PHONY: test-slow
test-slow: c-toolchain ## run the slowest tests that need no broker, which "make test" leaves out
	scripts/setup test-tools
	$(if $(filter-out 0,$(CHAOS_TEST_BROWSER)),CHAOS_TEST_BROWSER='$(CHAOS_TEST_BROWSER)' scripts/setup browser)
	CHAOS_TEST_ALL=1 CHAOS_TEST_BROWSER='$(CHAOS_TEST_BROWSER)' $(TEST) $(CARGO_TEST_FLAGS) --test it -- $(LONG_IT)

.PHONY: test-full
test-full: lint test ## run "make lint", "make test", "make test-slow", "make test-kubernetes" and "make test-long"
	$(MAKE) --no-print-directory test-slow
	$(MAKE) --no-print-directory test-kubernetes
	$(MAKE) --no-print-directory test-long

.PHONY: test-kubernetes
test-kubernetes: live-setup test-build ## test workers and brokers in pods, on a private Kubernetes or on CHAOS_TEST_CONTEXT
	scripts/setup clock
	scripts/setup kubernetes $(KUBERNETES)
	PATH='$(KUBERNETES)/bin':"$$PATH" scripts/kubernetes $(TARGET)/debug/chaos env $(LIVE) kubernetes::

.PHONY: test-long
test-long: live-setup ## test every shipped plan and older Kafka versions; run the torture and blind tests (several hours)
	scripts/setup image 4.0.2
	scripts/setup image 4.4.0
	scripts/setup java 3.9.2 4.0.2 4.4.0
	scripts/setup clock
	scripts/setup examples
	scripts/setup flows $(COMPOSE)
	examples/build confluent-kafka avro schemas spring streams connect java kafkajs settings
	$(if $(SKIP_ROOT),@echo 'not root: leaving out the tests named as_root_*')
	PATH='$(COMPOSE)/bin':"$$PATH" $(LIVE) $(or $(ONLY),full:: $(LONG))

.PHONY: test-build
test-build: c-toolchain
	$(TEST_BUILD) cargo test $(LOCKED) --no-run --lib --bins --test '*' --bench '*' --examples

.PHONY: live-setup
live-setup:
	scripts/setup librdkafka
	scripts/setup all 4.3.0 3.9.2
	scripts/setup java 4.3.0

.PHONY: torture
torture: setup ## kill, interrupt, suspend and starve chaos during runs; rewrites results/torture (15 minutes)
	cargo build --release $(LOCKED) --bin chaos --example torture
	$(TARGET)/release/examples/torture --chaos $(CHAOS) --kafka $(KAFKA) --out results/torture $(TORTURE_FLAGS)

.PHONY: quick
quick: c-toolchain ## run the tests that do not need Docker, apart from the slowest
	$(TEST) $(CARGO_TEST_FLAGS) --lib --bins --test hostile --bench '*' --examples
	$(TEST) $(CARGO_TEST_FLAGS) --test it -- $(addprefix --skip ,$(LONG_IT)) $(SKIP_ROOT)

.PHONY: unit
unit: c-toolchain ## run the unit tests of all crates or of one, e.g. make unit CRATE=analysis ONLY=incident
	$(if $(CRATE),$(CARGO_TEST) --profile dev --package kafka-chaos-$(CRATE) $(if $(CARGO_FEATURES),--all-features),$(TEST)) --lib -- $(ONLY)

.PHONY: it
it: c-toolchain ## run the integration tests that do not need Docker, e.g. make it ONLY=guards
	$(TEST) --test it -- $(ONLY) $(SKIP_ROOT)

.PHONY: build
build: c-toolchain ## build the release binary
	cargo build --release $(LOCKED) $(FEATURES) --bin chaos

.PHONY: install-packages
install-packages: c-toolchain ## install chaos from the packages that "cargo package --workspace" writes
	scripts/install-packages $(TARGET) $(INSTALL_FLAGS)

.PHONY: dist
dist: c-toolchain ## pack a static binary and its licences into target/dist; needs musl-gcc
	CHAOS_DEFAULT_WORKER_IMAGE='$(WORKER_IMAGE)' scripts/dist $(TARGET)

.PHONY: bench
bench: setup c-toolchain java ## run all benchmarks, including Java, librdkafka and franz-go; rewrites results/bench (about two hours)
	scripts/setup examples
	examples/build franz-go-bench java
	cargo build --release $(LOCKED) --bin chaos --example bench
	$(BENCH) about --command '$(strip make bench $(MAKEOVERRIDES))' --out $(BENCH_OUT)
	$(BENCH) paired --kafka $(KAFKA) --out $(BENCH_OUT) $(BENCH_PAIRED_FLAGS)
	$(BENCH) sink --kafka $(KAFKA) --out $(BENCH_OUT) $(BENCH_SINK_FLAGS)
	$(BENCH) many --kafka $(KAFKA) --out $(BENCH_OUT) $(BENCH_MANY_FLAGS)
	$(BENCH) scale --kafka $(KAFKA) --out $(BENCH_OUT)
	$(BENCH) commands --kafka $(KAFKA) --out $(BENCH_OUT)
	rm -rf $(TARGET)/criterion
	cargo bench $(LOCKED) --bench snapshot_swap -- --out $(abspath $(BENCH_OUT))
	cargo bench $(LOCKED) --bench send_path --bench record_batch --bench metadata_merge --bench recorder -- \
	  $(CRITERION_FLAGS)
	$(BENCH) micro --criterion $(TARGET)/criterion --out $(BENCH_OUT)
	$(BENCH) page --out $(BENCH_OUT)

.PHONY: bench-sink
bench-sink: setup ## benchmark the generator, the other clients and the floor against a sink; rewrites results/bench/sink.csv (about an hour)
	scripts/setup examples
	examples/build franz-go-bench java
	cargo build --release $(LOCKED) --bin chaos --example bench
	$(BENCH) about --command '$(strip make bench-sink $(MAKEOVERRIDES))' --part sink --out $(BENCH_OUT)
	$(BENCH) sink --kafka $(KAFKA) --out $(BENCH_OUT) $(BENCH_SINK_FLAGS)

.PHONY: bench-commands
bench-commands: setup ## time five commands at the usual size and at ten times that; rewrites results/bench/commands.csv (5 minutes)
	cargo build --release $(LOCKED) --bin chaos --example bench
	$(BENCH) about --command '$(strip make bench-commands $(MAKEOVERRIDES))' --part commands --out $(BENCH_OUT)
	$(BENCH) commands --kafka $(KAFKA) --out $(BENCH_OUT)
	$(BENCH) page --out $(BENCH_OUT)

.PHONY: scorecard
scorecard: setup build ## run "chaos suite" three times on the example clients; rewrites results/clients (12 minutes after the build)
	scripts/setup examples
	examples/build
	rm -rf $(TARGET)/scorecard
# Exit code 1 is a result: a client has failed.
	$(CHAOS) suite --apps examples/apps.toml --faults cluster,addresses --strict --allow-exec --kafka $(KAFKA) --repeat 3 --out $(TARGET)/scorecard || [ $$? = 1 ]
	{ cat examples/scorecard-introduction.md; echo; cat $(TARGET)/scorecard/scorecard.md; } >results/clients/README.md
	cp $(TARGET)/scorecard/scorecard.json results/clients/

.PHONY: conformance
conformance: c-toolchain ## compare the native producer's behaviour with Java and librdkafka (40 minutes per version)
	scripts/setup all $(KAFKA_TEST_VERSIONS)
	scripts/setup java $(KAFKA_TEST_VERSIONS)
	cargo build --release $(LOCKED) --bin chaos --example conformance
	$(dir $(CHAOS))examples/conformance --chaos $(CHAOS) $(CONFORMANCE_FLAGS)

RESULTS := $(TARGET)/release/examples/results

.PHONY: results results-build
results: results-max-age results-roll results-report ## the next three targets
results-build: setup
	cargo build --release $(LOCKED) --bin chaos --example results

.PHONY: results-max-age
results-max-age: results-build ## measure six values of metadata.max.age.ms; rewrites results/max-age (35 minutes)
	for seed in 1 2 3; do run=$(RESULTS_WORK)/max-age/$$seed; \
	  [ -d $$run ] || $(CHAOS) run tools/results/max-age.toml --kafka $(KAFKA) --set seed=$$seed --out $$run || exit; done
	$(RESULTS) max-age $(RESULTS_WORK)/max-age/*

.PHONY: results-roll
results-roll: results-build ## compare two of them in a rolling restart; rewrites results/rolling-restart (30 minutes)
	$(CHAOS) compare plans/rolling-restart.toml --kafka $(KAFKA) --repeat $(RESULTS_REPEAT) --out $(RESULTS_WORK)/roll \
	  --vary metadata.max.age.ms=5s,600s
# What the machine was too busy for, once more.
	$(CHAOS) compare --resume $(RESULTS_WORK)/roll --again
	$(RESULTS) rolling-restart --compared $(RESULTS_WORK)/roll

.PHONY: results-report
results-report: results-build browser ## record the sample report and its picture (2 minutes)
	rm -rf $(RESULTS_WORK)/report
	$(CHAOS) run plans/rolling-restart.toml --kafka $(KAFKA) --out $(RESULTS_WORK)/report
	$(RESULTS) report $(RESULTS_WORK)/report
	CHAOS_TEST_BROWSER='$(or $(filter-out 0,$(CHAOS_TEST_BROWSER)),1)' $(RESULTS) \
	  picture results/rolling-restart/report.html results/rolling-restart/report.png

.PHONY: results-settings
results-settings: setup build ## test the fixes for eight client libraries and Spring Kafka; rewrites docs/client-settings.md and its data (25 minutes)
	scripts/setup examples
	examples/build java spring kafkajs settings
	python3 -B examples/settings/experiment.py --chaos $(CHAOS) --work $(RESULTS_WORK)/settings --out results/client-settings \
	  --recordings tests/data/apps/histories/settings
	python3 -B examples/settings/page.py >docs/client-settings.md

.PHONY: pages
pages: c-toolchain ## generate the pages in results/ again from the data beside them, without measuring
	CHAOS_WRITE_PAGES=1 $(TEST_BUILD) cargo test $(LOCKED) --lib --examples the_published_
	python3 -B examples/settings/page.py >docs/client-settings.md

# As cargo-fuzz does it, with the stable compiler; --target keeps build scripts as they are.
FUZZ_FLAGS := -Cpasses=sancov-module $(addprefix -Cllvm-args=-sanitizer-coverage-, level=4 inline-8bit-counters pc-table trace-compares) \
  -Cdebug-assertions -Coverflow-checks --cfg fuzzing

.PHONY: fuzz
fuzz: c-toolchain ## fuzz the response decoders, the proxy, the readers of records and logs, and the masking, each for FUZZ_SECONDS
	for target in wire proxy content logs; do \
	  RUSTFLAGS='$(FUZZ_FLAGS)' cargo run --release $(LOCKED) --manifest-path fuzz/Cargo.toml --target-dir $(TARGET)/fuzz \
	    --target $$(rustc -vV | sed -n 's/^host: //p') --bin $$target -- \
	    $$(case $$target in (content | logs) echo -seed_inputs=$$(ls -m fuzz/seeds/* | tr -d ' \n') ;; esac) \
	    -max_total_time=$(FUZZ_SECONDS) -rss_limit_mb=1024 -malloc_limit_mb=256 || exit; \
	done

.PHONY: lint
lint: lint-format c-toolchain ## run rustfmt, shellcheck, clippy with and without features, and rustdoc
	$(DEV) cargo clippy $(LOCKED) --all-targets -- -D warnings
	$(DEV) cargo clippy $(LOCKED) --test live -- -D warnings
	$(DEV) cargo clippy $(LOCKED) --no-default-features --examples -- -D warnings
# Only a build without tests and examples leaves out the crates' fixtures.
	$(DEV) cargo clippy $(LOCKED) --bin chaos -- -D warnings
	RUSTDOCFLAGS='-D warnings' $(DEV) cargo doc $(LOCKED) --lib --no-deps --quiet

.PHONY: lint-format
lint-format:
	cargo fmt --all --check
	scripts/same-features
	rustfmt --check --edition 2024 fuzz/fuzz_targets/*.rs
	@for script in $(BASH_SCRIPTS); do bash -n $$script || exit 1; done
	@for script in $(SH_SCRIPTS); do sh -n $$script || exit 1; done
	@if command -v shellcheck >/dev/null; then shellcheck $(BASH_SCRIPTS) $(SH_SCRIPTS); \
	  else echo 'lint: shellcheck is not installed; checked script syntax only'; fi

.PHONY: lint-examples
lint-examples: ## run the linters and type checkers of the example applications and the Java tool
	scripts/setup examples
	javac -Xlint:all -Werror -d $(TARGET)/catalog tools/catalog/Catalog.java
	examples/build lint

.PHONY: browser
browser:
	@scripts/setup browser

# Only asked for where librdkafka is built.
.PHONY: c-toolchain
c-toolchain:
	@$(if $(or $(CARGO_FEATURES),$(filter bench conformance fuzz,$(MAKECMDGOALS))),scripts/setup librdkafka)

.PHONY: setup
setup: c-toolchain ## check Rust and the C toolchain, set up Docker, and pull or build the image for KAFKA
	@scripts/setup all $(KAFKA)

.PHONY: image
image: ## build the image of KAFKA, e.g. make image KAFKA=4.3.0
	@scripts/setup engine
	@images/kafka/build $(KAFKA)

.PHONY: java
java: ## build the Java driver for KAFKA, e.g. make java KAFKA=4.3.0
	@scripts/setup java $(KAFKA)

.PHONY: clean
clean: ## remove the containers and networks left by killed runs, with a chaos that is already built or installed
	$(firstword $(wildcard $(CHAOS) $(TARGET)/debug/chaos) chaos) clean
