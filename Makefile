# CI runs only targets of this Makefile. Run make help for a list.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
MAKEFLAGS += --warn-undefined-variables --no-builtin-rules
.DELETE_ON_ERROR:
.DEFAULT_GOAL := help

GO    ?= go
CACHE := $(CURDIR)/.cache
TOOLS := $(CACHE)/tools/bin
comma := ,

# Without cgo the binary is static and no C compiler is needed. Build, lint and test use the same
# compiler flags so that they share the build cache. Only the race detector enables cgo.
export CGO_ENABLED := 0

# --- tools -------------------------------------------------------------------
# Pinned in tools/ and built into .cache on first use.

TOOL_buf                := github.com/bufbuild/buf/cmd/buf
TOOL_protoc-gen-go      := google.golang.org/protobuf/cmd/protoc-gen-go
TOOL_protoc-gen-go-grpc := google.golang.org/grpc/cmd/protoc-gen-go-grpc
TOOL_gofumpt            := mvdan.cc/gofumpt
TOOL_golangci-lint      := github.com/golangci/golangci-lint/v2/cmd/golangci-lint
TOOL_benchstat          := golang.org/x/perf/cmd/benchstat
TOOL_gotestsum          := gotest.tools/gotestsum

# nfpm has its own module because its dependencies conflict with the linters'.
$(TOOLS)/nfpm: tools/nfpm/go.mod tools/nfpm/go.sum
	@mkdir -p $(TOOLS)
	$(GO) -C tools/nfpm build -o $@ github.com/goreleaser/nfpm/v2/cmd/nfpm
	@touch $@

$(TOOLS)/goverter: tools/goverter/go.mod tools/goverter/go.sum
	@mkdir -p $(TOOLS)
	$(GO) -C tools/goverter build -o $@ github.com/jmattheis/goverter/cmd/goverter
	@touch $@

$(TOOLS)/protoc-gen-openapiv2: tools/openapi/go.mod tools/openapi/go.sum
	@mkdir -p $(TOOLS)
	$(GO) -C tools/openapi build -o $@ github.com/grpc-ecosystem/grpc-gateway/v2/protoc-gen-openapiv2
	@touch $@

$(TOOLS)/promtool:
	tools/install-promtool.sh $@

$(TOOLS)/%: tools/go.mod tools/go.sum
	@mkdir -p $(TOOLS)
	GOGC=400 $(GO) -C tools build -o $@ $(TOOL_$*)
	@touch $@

# $(call need,COMMANDS,PACKAGES) installs Debian packages if a command is missing.
# Without root it prints what to install.
need = hash $(1) 2>/dev/null || \
	if [ "$$(id -u)" = 0 ] && command -v apt-get >/dev/null; then \
		apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $(2); \
	else \
		echo "this needs $(1): install $(2)" >&2; false; \
	fi

PROTO_TOOLS := $(TOOLS)/buf $(TOOLS)/protoc-gen-go $(TOOLS)/protoc-gen-go-grpc $(TOOLS)/protoc-gen-openapiv2 $(TOOLS)/goverter $(TOOLS)/gofumpt
BUF := BUF_CACHE_DIR=$(CACHE)/buf $(TOOLS)/buf

.PHONY: help
help: ## Build: list the targets
	@for group in Build Develop Check Test Simulate End-to-end Benchmark; do \
		printf '\n%s:\n' $$group; \
		sed -nE "s/^([a-z0-9-]+):.*## $$group: /  \1\t/p" $(MAKEFILE_LIST) | expand -t 18; \
	done

# --- tests and checks ---------------------------------------------------------

# go test starts packages in this order, so the slowest come first. The tests in e2e need a build tag.
PACKAGES = ./test/testcluster ./workerd ./masterd ./raftnode ./...
# Only concurrent packages benefit from the race detector.
RACE ?= ./internal/... ./test/simnet ./test/leaktest ./config ./gossip ./rpc/... ./client ./raftnode/... ./executor ./driver/... ./cmd/internal/run ./masterd/... ./workerd/... ./web/... ./cmd/...

TEST_TIMEOUT ?= 20m
RACE_TIMEOUT ?= 20m
E2E_TIMEOUT  ?= 45m
E2E_SHORT_TIMEOUT ?= 15m
SIM_TIMEOUT  ?= 20m
SEEDS        ?= 2
FUZZTIME     ?= 10s
BENCH        ?= .
BENCHCOUNT   ?= 6
KILLS        ?= 100
STOPS        ?= 20
PAIRS        ?= 9
FAILOVER     ?= TestBootstrap_|TestFailover_(LeaderKilled|FrozenLeader|PartitionedLeader|Checker|None)
BREAK        ?=

.PHONY: build
build: ## Build: build the static binary bin/hearth
	$(GO) build -o bin/hearth ./cmd/hearth
	@if ldd bin/hearth 2>/dev/null | grep -F '.so' >&2; then \
		echo "bin/hearth must be statically linked: build it with CGO_ENABLED=0" >&2; exit 1; \
	fi

# STRICT_SKIPS=true fails on a skipped test that is not in test/skips/allowed.txt. make ci sets it.
STRICT_SKIPS ?= false

# $(call gotest,ARGS) runs go test, never from the result cache. It prints one line per package, the
# start of each failure and one line per reason to skip. It keeps the full report in .cache/TARGET.log.
# Vet runs in make lint.
gotest = $(TOOLS)/gotestsum --format pkgname --format-hide-empty-pkg --hide-summary skipped \
	--jsonfile $(CACHE)/$@.json -- -count=1 -vet=off $(1) 2>&1 | \
	tee $(CACHE)/$@.log | tools/short-report.sh || { echo "full output: $(CACHE)/$@.log" >&2; exit 1; }; \
	$(GO) run ./test/skips -strict=$(STRICT_SKIPS) $@ $(CACHE)/$@.json

# Many tests wait for timers or child processes, so run more of them than there are cores.
TEST_JOBS ?= $(shell echo $$(( $$(getconf _NPROCESSORS_ONLN) + 2 )))
TEST_FLAGS = -shuffle=on -p $(TEST_JOBS) -parallel $(TEST_JOBS)
TEST_ENV   = GOGC=400 HEARTH_SIM_SEEDS=1
SHORT_ENV  = $(TEST_ENV) HEARTH_SIM_SCHEDULES=20

.PHONY: test
test: $(TOOLS)/gotestsum ## Test: run the short unit, property and simulation tests (PACKAGES=./fsm)
	@$(SHORT_ENV) $(call gotest,-short $(TEST_FLAGS) -timeout $(TEST_TIMEOUT) $(PACKAGES))

.PHONY: test-long
test-long: $(TOOLS)/gotestsum ## Test: also run the long tests
	@$(TEST_ENV) HEARTH_SIM_SCHEDULES=60 $(call gotest,$(TEST_FLAGS) -timeout $(TEST_TIMEOUT) $(PACKAGES))

COUNT          ?= 100
RUN            ?=
BUDGET         ?= 0
RECENT_COMMITS ?= 100
RECENT_BUDGET  ?= 210s
repeat = rm -rf $(CACHE)/$@ && $(SHORT_ENV) $(GO) run ./test/repeat -jobs $(TEST_JOBS) -out .cache/$@ $(1) $(PACKAGES)

.PHONY: repeat
repeat: ## Test: run each short test many times; takes hours (COUNT=100, PACKAGES=./fsm, RUN=regexp, BUDGET=1h)
	@$(call repeat,-count $(COUNT) -run '$(value RUN)' -budget $(BUDGET))

# 29 runs catch a test that fails one time in ten with a probability of 95 %.
.PHONY: repeat-recent
repeat-recent: ## Test: repeat the short tests of recently changed files for about 4 minutes
	@$(call repeat,-count 29 -recent $(RECENT_COMMITS) -budget $(RECENT_BUDGET))

race sim-race: export GORACE := suppressions=$(CURDIR)/tools/race-suppressions.txt

# With -cpu 1, because all timers of a synctest bubble share one race detector context. In Go 1.26,
# two threads can use it concurrently, which crashes the test binary.
.PHONY: race
race: $(TOOLS)/gotestsum ## Test: test concurrent packages with the race detector (RACE=packages)
	@command -v gcc >/dev/null || command -v clang >/dev/null || $(MAKE) --no-print-directory cc
	@$(TEST_ENV) CGO_ENABLED=1 $(call gotest,-race -cpu 1 -shuffle=on -timeout $(RACE_TIMEOUT) $(RACE))

.PHONY: cc
cc: # the race detector needs a C compiler
	@$(call need,gcc,gcc libc6-dev)

.PHONY: sim
sim: ## Simulate: run all simulations (SEEDS=n)
	HEARTH_SIM_SEEDS=$(SEEDS) $(GO) test -run '^TestSim' -count=1 -timeout $(SIM_TIMEOUT) \
		$$(grep -rlE '^func TestSim' --include='*_test.go' . | xargs -r -n1 dirname | sort -u)

.PHONY: stats
stats: ## Test: check statistical claims over many samples
	GOGC=400 $(GO) test -vet=off -tags stats -run '^TestStats' -v -count=1 -timeout $(SIM_TIMEOUT) \
		$$(grep -rlE '^func TestStats' --include='*_test.go' . | xargs -n1 dirname | sort -u)

SIM_FULL_TIMEOUT ?= 3h

.PHONY: sim-full
sim-full: ## Simulate: run failover and gossip simulations at full scale
	HEARTH_SIM_FULL=1 HEARTH_SIM_SCHEDULES=10000 HEARTH_SIM_SEEDS=200 $(GO) test -run 'TestSimWorkers_(Duplicate|FollowLeader|SurviveMaster)|TestSimSessions_MessageFaults|TestSimSingleton_' \
		-count=1 -timeout $(SIM_FULL_TIMEOUT) ./test/testcluster
	HEARTH_SIM_FULL=1 $(GO) test -tags stats -run 'TestPool_|TestStatsPool_|TestGossip_RejoinOnNewPort|TestPdeathsig_SurvivesThreadChurn' -count=1 -timeout $(SIM_FULL_TIMEOUT) ./gossip ./workerd/supervisor

.PHONY: cases-full
cases-full: ## Simulate: run scheduling and accounting simulations at full scale
	GOGC=400 HEARTH_SIM_FULL=1 HEARTH_SIM_SEEDS=1 $(GO) test -run '^TestSim(Scheduling|Accounting|Processes)_' -v -count=1 -timeout $(SIM_FULL_TIMEOUT) ./test/testcluster

# $(call chaos_seeds,BINARY,SEEDS) runs seeds from FIRST_SEED in small batches, one single-threaded
# process per core. The race detector crashes after very long virtual time. It runs all batches and
# keeps the output of those that fail in .cache/TARGET.
FIRST_SEED        ?= 0
CHAOS_SEEDS       ?= 1000
RACE_SEEDS        ?= 200
SEED_BATCH        ?= 10
SIM_BATCH_TIMEOUT ?= 10m
chaos_seeds = rm -rf $(CACHE)/$@ && mkdir -p $(CACHE)/$@ && cd test/testcluster && \
	seq $(FIRST_SEED) $(SEED_BATCH) $$(( $(FIRST_SEED) + $(2) - 1 )) | xargs -P "$$(nproc)" -I{} \
	env GOMAXPROCS=1 GOGC=400 HEARTH_SIM_FIRST_SEED={} HEARTH_SIM_SEEDS=$(SEED_BATCH) \
	sh -c '$(1) -test.run "^TestSimChaos_RandomFaults$$" -test.timeout $(SIM_BATCH_TIMEOUT) >$(CACHE)/$@/{} 2>&1 && \
		rm $(CACHE)/$@/{} || { head -n 100 $(CACHE)/$@/{}; echo "full output: $(CACHE)/$@/{}"; exit 1; }'

.PHONY: sim-chaos
sim-chaos: ## Simulate: run random faults with many seeds (CHAOS_SEEDS=n, FIRST_SEED=n)
	$(GO) test -vet=off -c -o $(CACHE)/testcluster.test ./test/testcluster
	@$(call chaos_seeds,$(CACHE)/testcluster.test,$(CHAOS_SEEDS))
	@echo "$(CHAOS_SEEDS) seeds from $(FIRST_SEED): ok"

.PHONY: sim-race
sim-race: ## Simulate: run random faults with the race detector (RACE_SEEDS=n, FIRST_SEED=n)
	@command -v gcc >/dev/null || command -v clang >/dev/null || $(MAKE) --no-print-directory cc
	CGO_ENABLED=1 $(GO) test -race -vet=off -c -o $(CACHE)/testcluster.race ./test/testcluster
	@$(call chaos_seeds,$(CACHE)/testcluster.race,$(RACE_SEEDS))
	@echo "$(RACE_SEEDS) seeds under the race detector: ok"

.PHONY: fuzz
fuzz: ## Test: run each fuzz target (FUZZTIME=10s)
	@for dir in $$(grep -rlE '^func Fuzz' --include='*_test.go' . | xargs -r -n1 dirname | sort -u); do \
		for target in $$($(GO) test -list '^Fuzz' $$dir | grep '^Fuzz'); do \
			echo "--- $$dir $$target"; \
			$(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) $$dir; \
		done; \
	done

.PHONY: e2e
e2e: build curl parallel chromium netns-tools ## End-to-end: test with real processes
	$(GO) test -tags e2e -count=1 -timeout $(E2E_TIMEOUT) ./test/e2e/...

.PHONY: e2e-short
e2e-short: build curl parallel python chromium netns-tools $(TOOLS)/gotestsum ## End-to-end: run the short tests, with TLS and tokens
	@HEARTH_E2E_SECURE=1 $(call gotest,-tags e2e -short -timeout $(E2E_SHORT_TIMEOUT) ./test/e2e/...)

.PHONY: e2e-secure
e2e-secure: build curl parallel chromium netns-tools ## End-to-end: run all tests with TLS and tokens
	HEARTH_E2E_SECURE=1 $(GO) test -tags e2e -count=1 -timeout $(E2E_TIMEOUT) ./test/e2e/...

# The last commit of the previous feature level.
UPGRADE_FROM ?= 20f0ed104be6baad331059f058c367a2f956cb4c
PREVIOUS     := $(CACHE)/previous

.PHONY: upgrade-test
upgrade-test: ## End-to-end: upgrade from a previous version under load (UPGRADE_FROM=revision)
	@rm -rf $(PREVIOUS) && mkdir -p $(PREVIOUS)/src
	git archive '$(UPGRADE_FROM)' | tar -x -C $(PREVIOUS)/src
	$(GO) -C $(PREVIOUS)/src build -buildvcs=false -o $(PREVIOUS)/hearth ./cmd/hearth
	@rm -rf $(PREVIOUS)/src # other targets search the tree for tests
	for secure in '' 1; do \
		HEARTH_E2E_SECURE=$$secure HEARTH_E2E_PREVIOUS=$(PREVIOUS)/hearth \
			$(GO) test -tags e2e -count=1 -v -timeout $(E2E_TIMEOUT) -run '^TestUpgrade_' ./test/e2e/; \
	done

.PHONY: web-test
web-test: build chromium ## End-to-end: test the web UI in a browser (HEARTH_WEB_SHOTS=dir saves screenshots)
	$(GO) test -tags e2e -count=1 -v -timeout $(E2E_SHORT_TIMEOUT) -run '^TestWeb_Browser$$' ./test/e2e/

.PHONY: curl
curl: # the runbooks use curl and jq
	@$(call need,curl jq,curl jq)

.PHONY: parallel
parallel: # hearth run is compared with it
	@$(call need,parallel,parallel) || echo "the comparison with GNU parallel is skipped" >&2

.PHONY: python
python: # a cluster-mode driver is written in it
	@$(call need,python3,python3) || echo "the Python driver test is skipped" >&2

.PHONY: chromium
chromium: # the browser test needs Chromium
	@command -v google-chrome >/dev/null || $(call need,chromium,chromium) || echo "the browser test is skipped" >&2

# This asserts latency percentiles, so it needs an idle machine.
.PHONY: failover
failover: build netns-tools ## End-to-end: kill and freeze leaders under load (KILLS=n)
	HEARTH_FAILOVER_KILLS=$(KILLS) HEARTH_FAILOVER_STOPS=$(STOPS) HEARTH_FAILOVER_BUSY=60s \
		$(GO) test -tags e2e -count=1 -v -timeout $(E2E_TIMEOUT) -run '$(FAILOVER)' ./test/e2e/

.PHONY: bench-failover
bench-failover: build ## Benchmark: compare failover with etcd (PAIRS=n)
	@rm -f $(CACHE)/peers/etcd
	-$(GO) -C test/bench/peers build -o $(CACHE)/peers/etcd ./etcd
	HEARTH_BENCH_ETCD=$(CACHE)/peers/etcd HEARTH_BENCH_PAIRS=$(PAIRS) \
		$(GO) test -tags e2e -count=1 -v -timeout $(E2E_TIMEOUT) -run '^TestFailover_ComparedWithEtcd$$' ./test/e2e/

SOAK ?= 5m

.PHONY: soak
soak: build netns-tools ## End-to-end: check stability under packet loss and CPU load (SOAK=5m, needs root)
	HEARTH_SOAK=$(SOAK) $(GO) test -tags e2e -count=1 -v -timeout $(E2E_TIMEOUT) -run '^TestSoak_' ./test/e2e/

.PHONY: netns-tools
netns-tools: # network fault tests need ip and nft
	@$(call need,ip ss nft,iproute2 nftables) || echo "the tests with firewalls are skipped" >&2

.PHONY: lint
lint: $(TOOLS)/gofumpt $(TOOLS)/golangci-lint $(TOOLS)/buf ## Check: run the linters and architecture checks
	@bad="$$(git ls-files -co --exclude-standard '*.go' ':!*.pb.go' | xargs $(TOOLS)/gofumpt -l)"; \
		if [ -n "$$bad" ]; then echo "not formatted, run make fmt:" >&2; echo "$$bad" >&2; exit 1; fi
	GOLANGCI_LINT_CACHE=$(CACHE)/golangci-lint $(TOOLS)/golangci-lint run --allow-parallel-runners --timeout 15m ./...
	$(GO) test -count=1 ./test/archtest
	$(BUF) lint

.PHONY: alerts-check
alerts-check: $(TOOLS)/promtool ## Check: check and test the Prometheus alert rules
	$(TOOLS)/promtool check rules deploy/prometheus/alerts.yml
	$(TOOLS)/promtool test rules deploy/prometheus/alerts_test.yml

.PHONY: fmt
fmt: $(TOOLS)/gofumpt ## Develop: format Go files
	git ls-files -co --exclude-standard '*.go' ':!*.pb.go' | xargs $(TOOLS)/gofumpt -w

# --- Spark -------------------------------------------------------------------

# Oldest first. Most tests run only on the first and the last.
SPARK_VERSIONS ?= 3.5.10 4.0.5 4.3.0
SPARK_TESTS    ?= ^TestSpark
SPARK_TIMEOUT  ?= 2h
# The release for targets that use only one.
SPARK_VERSION  ?= $(lastword $(SPARK_VERSIONS))
SPARK_SHORT    := ^TestSpark(Deployment_Matrix|Deployment_Quickstart|Failover_DriversMasterKilled)$$
SPARK_GO_TEST   = HEARTH_E2E_BINARY=$(CURDIR)/bin/hearth \
	$(GO) test -tags e2e,spark -vet=off -count=1 -v -timeout $(SPARK_TIMEOUT) ./test/e2e/

.PHONY: spark-demo
spark-demo: build ## Build: run a PySpark job on a local cluster while killing the leader (SPARK_VERSION=x)
	@tools/install-spark.sh $(SPARK_VERSION)
	@tools/spark-demo.py bin/hearth $(CACHE)/spark/$(SPARK_VERSION)/pyspark

.PHONY: rig-tools
rig-tools: curl netns-tools # the rig's users cannot run a Python from root's home directory
	@PATH=/usr/sbin:/usr/bin:/sbin:/bin; $(call need,python3 useradd,python3 passwd)

.PHONY: spark-test
spark-test: build rig-tools ## End-to-end: test with real Spark (SPARK_VERSIONS=list, SPARK_TESTS=regexp)
	@for version in $(SPARK_VERSIONS); do tools/install-spark.sh $$version; done
	@HEARTH_E2E_SPARK='$(SPARK_VERSIONS)' $(SPARK_GO_TEST) -run '$(SPARK_TESTS)'

.PHONY: spark-short
spark-short: build rig-tools $(TOOLS)/gotestsum ## End-to-end: run two deployments, the install guide and a failover with one Spark release (needs root)
	@tools/install-spark.sh $(SPARK_VERSION)
	@HEARTH_E2E_SPARK=$(SPARK_VERSION) HEARTH_E2E_BINARY=$(CURDIR)/bin/hearth \
		$(call gotest,-tags e2e$(comma)spark -short -timeout $(SPARK_TIMEOUT) -run '$(SPARK_SHORT)' ./test/e2e/)

CHAOS      ?= 30m
CHAOS_SEED ?=

# Every wait in the test has its own limit. Logs of a failed run stay in .cache/chaos.
.PHONY: chaos
chaos: build netns-tools ## End-to-end: inject random faults under load (CHAOS=30m, CHAOS_SEED=n, needs root)
	@tools/install-spark.sh $(SPARK_VERSION)
	@HEARTH_CHAOS=$(CHAOS) HEARTH_CHAOS_SEED=$(CHAOS_SEED) HEARTH_CHAOS_SPARK=$(SPARK_VERSION) \
		$(SPARK_GO_TEST) -timeout 0 -exec $(CURDIR)/tools/isolate.sh -run '^TestChaos_'

# ONLY selects subtests, such as examples/wordcount or doctests/RDD.map for spark-compat, and hearth,
# sharing, standalone or tuned for bench-spark.
ONLY         ?=
SPARK_ROUNDS ?= 3
SPARK_ROWS   ?= 20000000

# Spark's machine learning examples need NumPy.
.PHONY: spark-compat
spark-compat: build ## End-to-end: compare Spark's examples and doctests with Standalone (ONLY=subtest)
	@tools/install-spark.sh $(SPARK_VERSION)
	@[ -d $(CACHE)/numpy ] || python3 -m pip install --quiet --target $(CACHE)/numpy numpy==2.2.6
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) $(SPARK_GO_TEST) -run '^TestStandalone_SameResults$$/$(ONLY)'

.PHONY: bench-spark
bench-spark: build netns-tools ## Benchmark: compare with Standalone and ZooKeeper (SPARK_ROUNDS=n, needs root)
	@tools/install-spark.sh $(SPARK_VERSION)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(SPARK_ROUNDS) HEARTH_BENCH_ROWS=$(SPARK_ROWS) \
		$(SPARK_GO_TEST) -run '^TestStandalone_Benchmark$$/$(ONLY)'

# --- generated ---------------------------------------------------------------

CONVERTER_PACKAGES = $$(git grep --untracked -lE '^// ?goverter:converter' -- '*.go' | xargs -n1 dirname | sort -u | sed 's|^|./|')
CONVERTER_OUTPUT   = $$(git grep --untracked -l '^// Code generated by github.com/jmattheis/goverter' -- '*.go')
GENERATE_CONVERTERS = $(TOOLS)/goverter gen $(CONVERTER_PACKAGES); $(TOOLS)/gofumpt -w $(CONVERTER_OUTPUT)

.PHONY: proto
proto: $(PROTO_TOOLS) ## Develop: generate protobuf code, the OpenAPI document and converters
	$(BUF) generate
	$(GENERATE_CONVERTERS)

.PHONY: proto-check
proto-check: $(PROTO_TOOLS) ## Check: check that generated code is current and compatible
	@rm -rf $(CACHE)/proto && mkdir -p $(CACHE)/proto
	$(BUF) generate -o $(CACHE)/proto
	@for f in $$({ (cd $(CACHE)/proto && find proto -type f); find proto -name '*.pb.go' -o -name '*.swagger.json'; } | sort -u); do \
		cmp -s $(CACHE)/proto/$$f $$f || { echo "$$f is not current: run make proto" >&2; exit 1; }; \
	done
	@before="$$(cksum $(CONVERTER_OUTPUT))"; $(GENERATE_CONVERTERS); \
		[ "$$before" = "$$(cksum $(CONVERTER_OUTPUT))" ] || { echo "converters were out of date and have been regenerated: commit them" >&2; exit 1; }
	$(BUF) breaking --against proto/image.binpb

.PHONY: proto-image
proto-image: $(TOOLS)/buf ## Develop: update the protobuf baseline (BREAK=1 allows breaking changes)
	@if [ -e proto/image.binpb ] && [ -z "$(BREAK)" ]; then $(BUF) breaking --against proto/image.binpb; fi
	$(BUF) build --exclude-source-info -o proto/image.binpb

.PHONY: tidy-check
tidy-check: ## Check: check that go.mod is tidy
	$(GO) mod tidy -diff
	@! grep -nE '^replace|^\s+.*=>' go.mod tools/go.mod

.PHONY: golden
golden: ## Develop: regenerate golden files and reference docs
	@for dir in $$(grep -rlE 'flag\.Bool\("update"|Getenv\("UPDATE"\)' --include='*_test.go' . | xargs -r -n1 dirname | sort -u); do \
		if grep -qE 'flag\.Bool\("update"' $$dir/*_test.go; then args=-update; else args=; fi; \
		if [ $$dir = ./test/e2e ]; then args="-tags e2e -run TestCLI_Transcripts"; fi; \
		UPDATE=1 $(GO) test -count=1 -timeout $(TEST_TIMEOUT) $$dir $$args; \
	done

# --- packages ----------------------------------------------------------------

# Timestamps come from the commit, which makes packages reproducible.
PACKAGES_FOR ?= amd64 arm64
PACKAGE_DIR  ?= $(CURDIR)/dist
export SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct)

.PHONY: package
package: $(TOOLS)/nfpm ## Build: build deb, rpm and OCI images in dist/ (PACKAGES_FOR=architectures)
	@rm -rf $(PACKAGE_DIR) $(CACHE)/package && mkdir -p $(PACKAGE_DIR) $(CACHE)/package
	@for arch in $(PACKAGES_FOR); do \
		echo "build for $$arch"; \
		CGO_ENABLED=0 GOOS=linux GOARCH=$$arch $(GO) build -trimpath -buildvcs=true -ldflags '-s -w' -o $(CACHE)/package/hearth-$$arch ./cmd/hearth; \
	done
	@$(GO) build -o $(CACHE)/package/dist ./cmd/internal/dist
	@version="$$($(GO) version -m $(CACHE)/package/hearth-$(firstword $(PACKAGES_FOR)) | awk '$$1 == "mod" { print $$3 }')"; \
	version="$${version#v}"; \
	$(CACHE)/package/dist manual -version "$$version" -configuration docs/configuration.md $(CACHE)/package; \
	for arch in $(PACKAGES_FOR); do \
		for kind in deb rpm; do \
			VERSION="$$version" ARCH=$$arch BINARY=$(CACHE)/package/hearth-$$arch GENERATED=$(CACHE)/package \
				$(TOOLS)/nfpm package --config deploy/package/nfpm.yaml --packager $$kind --target $(PACKAGE_DIR)/; \
		done; \
		$(CACHE)/package/dist image -version "$$version" -arch $$arch -binary $(CACHE)/package/hearth-$$arch $(PACKAGE_DIR)/image-$$arch; \
		mv $(PACKAGE_DIR)/image-$$arch/image.tar "$(PACKAGE_DIR)/hearth_$${version//+/-}_$$arch.oci.tar"; \
	done
	@$(CACHE)/package/dist sums $(PACKAGE_DIR)
	@cat $(PACKAGE_DIR)/SHA256SUMS

.PHONY: package-check
package-check: package ## End-to-end: check that packages are reproducible and installable
	umask 077; $(MAKE) --no-print-directory package PACKAGE_DIR=$(CACHE)/package-again
	cmp $(PACKAGE_DIR)/SHA256SUMS $(CACHE)/package-again/SHA256SUMS
	HEARTH_PACKAGES=$(PACKAGE_DIR) $(GO) test -tags packages -count=1 ./cmd/internal/dist

VM       := $(CACHE)/vm
VM_TESTS ?= ^TestSystemd

$(VM)/root.ext4: test/e2e/vm/image.sh | vm-tools
	test/e2e/vm/image.sh $(VM)

.PHONY: vm-tools
vm-tools:
	@$(call need,qemu-system-x86_64 mmdebstrap mkfs.ext4,qemu-system-x86 mmdebstrap e2fsprogs)

.PHONY: vm-test
vm-test: $(VM)/root.ext4 ## End-to-end: test the deb under systemd in QEMU (needs root)
	@$(MAKE) --no-print-directory package PACKAGES_FOR=amd64 PACKAGE_DIR=$(VM)/dist >/dev/null
	@mkdir -p $(VM)/payload && cp $(VM)/dist/*.deb $(VM)/payload/hearth.deb
	CGO_ENABLED=0 GOARCH=amd64 $(GO) test -c -trimpath -tags e2e -o $(VM)/payload/e2e.test ./test/e2e
	@echo "HEARTH_E2E_BINARY=/usr/bin/hearth ./e2e.test -test.v -test.run '$(VM_TESTS)'" >$(VM)/payload/main
	test/e2e/vm/boot.sh $(VM) $(VM)/payload

# --- reports -----------------------------------------------------------------

.PHONY: cover
cover: ## Develop: report test coverage
	@mkdir -p $(CACHE)
	$(GO) test -timeout $(TEST_TIMEOUT) -coverprofile=$(CACHE)/cover.out $(PACKAGES)
	$(GO) tool cover -func=$(CACHE)/cover.out | tail -1

.PHONY: bench
bench: $(TOOLS)/benchstat ## Benchmark: run Go benchmarks (BENCH=regexp)
	@mkdir -p $(CACHE)
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchmem -count $(BENCHCOUNT) $(PACKAGES) | tee $(CACHE)/bench.txt
	$(TOOLS)/benchstat $(CACHE)/bench.txt

.PHONY: vuln
vuln: ## Check: report known vulnerabilities (needs network access)
	-$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.9.0 ./...

.PHONY: demo
demo: build ## Build: run a job on a local cluster while killing the leader and a worker
	bin/hearth demo

.PHONY: ci
ci: export STRICT_SKIPS = true
ci: ## Check: run everything that a change must pass
	@$(MAKE) --no-print-directory lint
	@$(MAKE) --no-print-directory test-long
	@$(MAKE) --no-print-directory repeat-recent
	@$(MAKE) --no-print-directory race
	@$(MAKE) --no-print-directory proto-check
	@$(MAKE) --no-print-directory tidy-check
	@$(MAKE) --no-print-directory alerts-check
	@$(MAKE) --no-print-directory sim-race RACE_SEEDS=20
	@$(MAKE) --no-print-directory e2e-short
	@$(MAKE) --no-print-directory spark-short

.PHONY: check-all
check-all: ## Check: also run the slow suites (over an hour)
	@$(MAKE) --no-print-directory ci
	@$(MAKE) --no-print-directory sim
	@$(MAKE) --no-print-directory sim-race
	@$(MAKE) --no-print-directory stats
	@$(MAKE) --no-print-directory e2e
	@$(MAKE) --no-print-directory e2e-secure
	@$(MAKE) --no-print-directory upgrade-test
	@$(MAKE) --no-print-directory spark-test
	@$(MAKE) --no-print-directory spark-compat
	@$(MAKE) --no-print-directory soak
	@$(MAKE) --no-print-directory chaos
	@$(MAKE) --no-print-directory package-check
	@$(MAKE) --no-print-directory vm-test

# --- comparative benchmarks ---------------------------------------------------

BENCH_DIR ?= /var/tmp

.PHONY: bench-peers
bench-peers: # etcd, at .cache/peers
	@mkdir -p $(CACHE)/peers && rm -f $(CACHE)/peers/etcd
	-$(GO) -C test/bench/peers build -o $(CACHE)/peers/ ./etcd

.PHONY: bench-place
bench-place: build bench-peers ## Benchmark: compare placements with etcd puts (PAIRS=n, BENCH_DIR=dir)
	$(GO) run ./test/bench/hearth-bench place --dir $(BENCH_DIR) --pairs $(PAIRS) \
		--etcd "$$(ls $(CACHE)/peers/etcd 2>/dev/null)"

.PHONY: bench-tasks
bench-tasks: build ## Benchmark: compare SDK tasks with a gRPC echo
	$(GO) run ./test/bench/hearth-bench tasks --dir $(BENCH_DIR) --pairs $(PAIRS)

.PHONY: bench-run
bench-run: build ## Benchmark: compare hearth run with GNU parallel and xargs
	$(GO) run ./test/bench/hearth-bench run --dir $(BENCH_DIR) --pairs $(PAIRS)

# Slurm has fixed ports, so this runs in its own network namespace.
.PHONY: bench-array
bench-array: build netns-tools ## Benchmark: compare a job array with Slurm (PAIRS=n, needs root)
	@$(call need,slurmctld slurmd sbatch munged,slurmctld slurmd slurm-client munge)
	$(GO) run -exec $(CURDIR)/tools/isolate.sh ./test/bench/hearth-bench array --dir $(BENCH_DIR) --pairs $(PAIRS)

.PHONY: bench-scale
bench-scale: build ## Benchmark: run 100 real and up to 5,000 simulated workers; redraws docs/images/scale.svg
	$(GO) run ./test/bench/hearth-bench scale --dir $(BENCH_DIR) --plot docs/images/scale.svg

# --- property tests -------------------------------------------

STATES ?= 100000
# 20,500 random histories apply over a million FSM commands.
ENTRIES ?= 20500

.PHONY: property
property: ## Test: run scheduler and FSM property tests at scale (STATES=n)
	$(GO) test -count=1 -timeout $(SIM_TIMEOUT) -run '^(TestPlan_MatchesReference|TestIndex_IncrementalMatchesReference|TestDrivers_MatchReference)$$' ./scheduler -rapid.checks=$(STATES)
	$(GO) test -count=1 -timeout $(SIM_TIMEOUT) -run '^(TestScheduler_PlansAreAccepted|TestScheduler_DoesNotRepeatRejectedPlacement)$$' ./fsm -rapid.checks=1000
	$(GO) test -count=1 -v -timeout $(SIM_TIMEOUT) -run '^TestApply_RandomCommands$$' ./fsm -rapid.checks=$(ENTRIES)
