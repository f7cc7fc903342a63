# CI runs only targets of this Makefile. Run make help for a list.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
MAKEFLAGS += --warn-undefined-variables --no-builtin-rules --no-print-directory
.DELETE_ON_ERROR:
.DEFAULT_GOAL := help

GO    ?= go
CACHE := $(CURDIR)/.cache
TOOLS := $(CACHE)/tools/bin
comma := ,
# A filter that turns file names into package arguments.
DIRECTORIES := xargs dirname | sort -u | sed 's|^|./|'

# Without cgo the binary is static and no C compiler is needed. Build, lint and test use the same
# compiler flags so that they share the build cache. Only the race detector enables cgo.
export CGO_ENABLED := 0

# --- parameters --------------------------------------------------------------

# If a parameter is empty, each target uses its own default.
SUITE   ?=
RUN     ?=
COUNT   ?=
SEEDS   ?=
PAIRS   ?=
TIMEOUT ?=
# go test starts packages in this order, so the slowest come first. The tests in e2e need a build tag.
PACKAGES ?= ./test/testcluster ./workerd ./masterd/... ./raftnode ./...

# $(call suites,TARGET,NAMES) makes TARGET run the rule TARGET.$(SUITE). The first name is the default.
suites = $(eval $(suite_rules))
define suite_rules
.PHONY: $(1) $(addprefix $(1).,$(2))
$(1): $(1).$(or $(SUITE),$(firstword $(2)))
$(1).%: ; $$(error SUITE=$$*: make $(1) takes one of: $(2))
SUITES_$(1) := $(2)
endef

# $(call run,DEFAULT) and $(call timeout,DEFAULT) are flags of go test.
run     = -run '$(or $(value RUN),$(1))'
timeout = -timeout $(or $(TIMEOUT),$(1))

.PHONY: help
help:
	@for group in Build Develop Check Test End-to-end; do \
		printf '\n%s:\n' $$group; \
		sed -nE "s/^([a-z0-9-]+):.*## $$group: /  \1\t/p" $(MAKEFILE_LIST) | expand -t 16; \
	done
	@printf '\nSuites, as in make test SUITE=long. The first is the default:\n'
	@printf '  %-14s%s\n' $(foreach v,$(sort $(filter SUITES_%,$(.VARIABLES))),$(v:SUITES_%=%) '$($(v))')

# --- tools -------------------------------------------------------------------
# Pinned in tools/ and built into .cache on first use.

TOOL_buf                := github.com/bufbuild/buf/cmd/buf
TOOL_protoc-gen-go      := google.golang.org/protobuf/cmd/protoc-gen-go
TOOL_protoc-gen-go-grpc := google.golang.org/grpc/cmd/protoc-gen-go-grpc
TOOL_gofumpt            := mvdan.cc/gofumpt
TOOL_golangci-lint      := github.com/golangci/golangci-lint/v2/cmd/golangci-lint
TOOL_deadcode           := golang.org/x/tools/cmd/deadcode
TOOL_benchstat          := golang.org/x/perf/cmd/benchstat
TOOL_gotestsum          := gotest.tools/gotestsum

# Tools compile 40 % faster without inlining and DWARF. The standard library keeps the default flags
# to share the build cache with Hearth, and the linters' analysis packages because lint spends its time there.
TOOL_BUILD := build -ldflags=-w -gcflags='all=-l -dwarf=false' -gcflags=std= \
	-gcflags=golang.org/x/tools/...=-dwarf=false -gcflags=honnef.co/go/tools/...=-dwarf=false

# nfpm has its own module because its dependencies conflict with the linters'.
$(TOOLS)/nfpm: tools/nfpm/go.mod tools/nfpm/go.sum
	@mkdir -p $(TOOLS)
	GOGC=400 $(GO) -C tools/nfpm $(TOOL_BUILD) -o $@ github.com/goreleaser/nfpm/v2/cmd/nfpm
	@touch $@

$(TOOLS)/goverter: tools/goverter/go.mod tools/goverter/go.sum
	@mkdir -p $(TOOLS)
	GOGC=400 $(GO) -C tools/goverter $(TOOL_BUILD) -o $@ github.com/jmattheis/goverter/cmd/goverter
	@touch $@

$(TOOLS)/protoc-gen-openapiv2: tools/openapi/go.mod tools/openapi/go.sum
	@mkdir -p $(TOOLS)
	GOGC=400 $(GO) -C tools/openapi $(TOOL_BUILD) -o $@ github.com/grpc-ecosystem/grpc-gateway/v2/protoc-gen-openapiv2
	@touch $@

$(TOOLS)/promtool:
	tools/install-promtool.sh $@

$(TOOLS)/%: tools/go.mod tools/go.sum
	@mkdir -p $(TOOLS)
	GOGC=400 $(GO) -C tools $(TOOL_BUILD) -o $@ $(TOOL_$*)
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

# $(call want,COMMANDS,PACKAGES) is need for tools without which some tests skip.
want = { $(need); } || echo "the tests that need $(1) are skipped" >&2

.PHONY: cc netns-tools e2e-tools rig-tools
cc: # for the race detector
	@command -v clang >/dev/null || { $(call need,gcc,gcc libc6-dev); }

netns-tools:
	@$(call want,ip ss nft,iproute2 nftables)

e2e-tools: netns-tools
	@$(call need,curl jq,curl jq)
	@$(call want,parallel,parallel)
	@$(call want,python3,python3)
	@command -v google-chrome >/dev/null || $(call want,chromium,chromium)

rig-tools: e2e-tools # the rig's users cannot run a Python from root's home directory
	@PATH=/usr/sbin:/usr/bin:/sbin:/bin; $(call need,python3 useradd setfacl,python3 passwd acl)
	@/usr/bin/python3 -c 'import ensurepip' 2>/dev/null || { $(call need,ensurepip,python3-venv); }

# Oldest first. Most tests run only on the first and the last.
SPARK_VERSIONS ?= 3.5.10 4.0.5 4.3.0
# These get only a smoke test, on one worker and in this order.
SPARK_SMOKE    ?= 3.4.4 4.2.1 4.1.4
# The release for targets that use only one.
SPARK_VERSION  ?= $(lastword $(SPARK_VERSIONS))

.PHONY: install-spark
install-spark:
	@tools/install-spark.sh $(SPARK_VERSION)

# --- build -------------------------------------------------------------------

.PHONY: build
build: ## Build: build the static binary bin/hearth
	$(GO) build -o bin/hearth ./cmd/hearth
	@if ldd bin/hearth 2>/dev/null | grep -F '.so' >&2; then \
		echo "bin/hearth must be statically linked: build it with CGO_ENABLED=0" >&2; exit 1; \
	fi

.PHONY: demo
demo: build ## Build: count words on a local cluster while killing the leader and a worker
	bin/hearth demo

.PHONY: record-demo
record-demo: build ## Develop: record the README's terminal demo; needs Python
	tools/record-demo.sh docs/images/demo.svg

.PHONY: spark-demo
spark-demo: build install-spark ## Build: run a PySpark job on a local cluster while killing the leader (SPARK_VERSION=x)
	@tools/spark-demo.py bin/hearth $(CACHE)/spark/$(SPARK_VERSION)/pyspark

# Timestamps come from the commit, which makes packages reproducible.
PACKAGES_FOR ?= amd64 arm64
PACKAGE_DIR  ?= $(CURDIR)/dist
export SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct)

.PHONY: package
package: $(TOOLS)/nfpm ## Build: build archives, deb, rpm and OCI images in dist/ (PACKAGES_FOR=architectures)
	@rm -rf $(PACKAGE_DIR) $(CACHE)/package && mkdir -p $(PACKAGE_DIR) $(CACHE)/package
	@for arch in $(PACKAGES_FOR); do \
		echo "build for $$arch"; \
		CGO_ENABLED=0 GOOS=linux GOARCH=$$arch $(GO) build -trimpath -buildvcs=true -ldflags '-s -w' -o $(CACHE)/package/hearth-$$arch ./cmd/hearth; \
	done
	@GO=$(GO) deploy/package/licenses.sh >$(CACHE)/package/THIRD-PARTY-LICENSES
	@$(GO) build -o $(CACHE)/package/dist ./cmd/internal/dist
	@version="$$($(GO) version -m $(CACHE)/package/hearth-$(firstword $(PACKAGES_FOR)) | awk '$$1 == "mod" { print $$3 }')"; \
	version="$${version#v}"; \
	$(CACHE)/package/dist manual -version "$$version" -configuration docs/configuration.md $(CACHE)/package; \
	for arch in $(PACKAGES_FOR); do \
		deploy/package/archive.sh $(CACHE)/package/hearth-$$arch $(CACHE)/package "$(PACKAGE_DIR)/hearth_$${version}_linux_$$arch.tar.gz"; \
		for kind in deb rpm; do \
			VERSION="$$version" ARCH=$$arch BINARY=$(CACHE)/package/hearth-$$arch GENERATED=$(CACHE)/package \
				$(TOOLS)/nfpm package --config deploy/package/nfpm.yaml --packager $$kind --target $(PACKAGE_DIR)/; \
		done; \
		$(CACHE)/package/dist image -version "$$version" -arch $$arch -binary $(CACHE)/package/hearth-$$arch \
			-licenses $(CACHE)/package/THIRD-PARTY-LICENSES $(PACKAGE_DIR)/image-$$arch; \
		mv $(PACKAGE_DIR)/image-$$arch/image.tar "$(PACKAGE_DIR)/hearth_$${version//+/-}_$$arch.oci.tar"; \
	done
	@$(CACHE)/package/dist sums $(PACKAGE_DIR)
	@cat $(PACKAGE_DIR)/SHA256SUMS

# --- release -----------------------------------------------------------------
# See docs/checklists/release.md.

TAG ?=
RELEASES := cmd/testdata/releases

.PHONY: valid-tag release-fixture release
valid-tag:
	@[[ "$$TAG" =~ ^v[0-9]+\.[0-9]+\.[0-9]+$$ ]] || { echo "TAG=$$TAG: must be a version such as v0.1.0" >&2; exit 1; }
valid-tag: export TAG := $(TAG)

release-fixture: valid-tag ## Develop: store the data and interfaces that later versions must support (TAG=v0.1.0)
	@[ -z "$$(git tag --list $(TAG))" ] || { echo "$(TAG) is released, so its fixture must not change" >&2; exit 1; }
	$(GO) test -count=1 -run '^TestReleases_' ./cmd/hearth -record $(TAG)

# Go takes the binary's version from the tag, and package names the files after the binary's version.
release: valid-tag ## Build: build the files and notes of a tagged release in dist/ (TAG=v0.1.0)
	@[ "$$(git describe --tags --exact-match)" = $(TAG) ] || { echo "HEAD is not $(TAG): check out the tag" >&2; exit 1; }
	@[ -z "$$(git status --porcelain)" ] || { echo "the work tree has changes: build from a clean clone" >&2; exit 1; }
	@[ -d $(RELEASES)/$(TAG) ] || { echo "$(TAG) has no fixture: run make release-fixture before tagging" >&2; exit 1; }
	@grep -qxF '## $(TAG:v%=%)' CHANGELOG.md || { echo "CHANGELOG.md needs a section $(TAG:v%=%)" >&2; exit 1; }
	@$(MAKE) package
	@grep -qF ' hearth_$(TAG:v%=%)_' $(PACKAGE_DIR)/SHA256SUMS || { echo "Go did not stamp $(TAG): see go version -m" >&2; exit 1; }
	@awk '/^## / { on = $$2 == "$(TAG:v%=%)"; next } on' CHANGELOG.md >$(PACKAGE_DIR)/NOTES.md

# --- generate ----------------------------------------------------------------

GO_FILES = git ls-files -co --exclude-standard '*.go' ':!*.pb.go'

.PHONY: fmt
fmt: $(TOOLS)/gofumpt ## Develop: format Go files
	$(GO_FILES) | xargs $(TOOLS)/gofumpt -w

CONVERTER_PACKAGES = $$(git grep --untracked -lE '^// ?goverter:converter' -- '*.go' | $(DIRECTORIES))
CONVERTER_OUTPUT   = $$(git grep --untracked -l '^// Code generated by github.com/jmattheis/goverter' -- '*.go')
GENERATE_CONVERTERS = $(TOOLS)/goverter gen $(CONVERTER_PACKAGES); $(TOOLS)/gofumpt -w $(CONVERTER_OUTPUT)

.PHONY: proto
proto: $(PROTO_TOOLS) ## Develop: generate protobuf code, the OpenAPI document and converters
	$(BUF) generate
	$(GENERATE_CONVERTERS)

BREAK ?=

.PHONY: proto-image
proto-image: $(TOOLS)/buf ## Develop: update the protobuf baseline (BREAK=1 allows breaking changes)
	@if [ -e proto/image.binpb ] && [ -z "$(BREAK)" ]; then $(BUF) breaking --against proto/image.binpb; fi
	$(BUF) build --exclude-source-info -o proto/image.binpb

.PHONY: golden
golden: ## Develop: regenerate golden files and reference docs
	@for dir in $$(grep -rlE 'flag\.Bool\("update"|Getenv\("UPDATE"\)' --include='*_test.go' . | xargs -r -n1 dirname | sort -u); do \
		if grep -qE 'flag\.Bool\("update"' $$dir/*_test.go; then args=-update; else args=; fi; \
		if [ $$dir = ./test/e2e/cli ]; then args="-tags e2e -run TestCLI_Transcripts"; fi; \
		UPDATE=1 $(GO) test -count=1 $(call timeout,20m) $$dir $$args; \
	done

# --- checks ------------------------------------------------------------------

lint: ## Check: check the code, the generated files, the alert rules or known vulnerabilities
$(call suites,lint,code generated alerts vuln)

lint.code: $(TOOLS)/gofumpt $(TOOLS)/golangci-lint $(TOOLS)/deadcode
	@bad="$$($(GO_FILES) | xargs $(TOOLS)/gofumpt -l)"; \
		if [ -n "$$bad" ]; then echo "not formatted, run make fmt:" >&2; echo "$$bad" >&2; exit 1; fi
	GOGC=400 GOMEMLIMIT=4GiB GOLANGCI_LINT_CACHE=$(CACHE)/golangci-lint \
		$(TOOLS)/golangci-lint run --allow-parallel-runners --timeout 15m ./...
	@dead="$$($(TOOLS)/deadcode ./cmd/hearth | sed '/^client\//d')"; \
		if [ -n "$$dead" ]; then echo "hearth never calls these; delete them or move them to tests:" >&2; echo "$$dead" >&2; exit 1; fi
	$(GO) test -count=1 ./test/archtest

lint.generated: $(PROTO_TOOLS)
	$(BUF) lint
	@rm -rf $(CACHE)/proto && mkdir -p $(CACHE)/proto
	$(BUF) generate -o $(CACHE)/proto
	@for f in $$({ (cd $(CACHE)/proto && find proto -type f); find proto -name '*.pb.go' -o -name '*.swagger.json'; } | sort -u); do \
		cmp -s $(CACHE)/proto/$$f $$f || { echo "$$f is not current: run make proto" >&2; exit 1; }; \
	done
	@before="$$(cksum $(CONVERTER_OUTPUT))"; $(GENERATE_CONVERTERS); \
		[ "$$before" = "$$(cksum $(CONVERTER_OUTPUT))" ] || { echo "converters were out of date and have been regenerated: commit them" >&2; exit 1; }
	$(BUF) breaking --against proto/image.binpb
	$(GO) mod tidy -diff
	@! grep -nE '^replace|^\s+.*=>' go.mod tools/go.mod

lint.alerts: $(TOOLS)/promtool
	$(TOOLS)/promtool check rules deploy/prometheus/alerts.yml
	$(TOOLS)/promtool test rules deploy/prometheus/alerts_test.yml

lint.vuln: # needs network access
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.9.0 ./...

# 29 runs catch a test that fails one time in ten with a probability of 95 %.
.PHONY: ci
ci: export STRICT_SKIPS = true
ci: ## Check: run everything that a change must pass
	@$(MAKE) lint
	@$(MAKE) test SUITE=long
	@$(MAKE) repeat COUNT=29 RECENT=100 BUDGET=210s
	@$(MAKE) race
	@$(MAKE) lint SUITE=generated
	@$(MAKE) lint SUITE=alerts
	@$(MAKE) sim SUITE=race SEEDS=20
	@$(MAKE) e2e SUITE=short
	@$(MAKE) spark-test SUITE=short

.PHONY: check-all
check-all: ci ## Check: also run the slow suites (over an hour)
	@$(MAKE) sim
	@$(MAKE) sim SUITE=race
	@$(MAKE) stress SUITE=stats
	@for suite in plain secure upgrade soak package vm; do $(MAKE) e2e SUITE=$$suite; done
	@$(MAKE) spark-test
	@$(MAKE) spark-compat
	@$(MAKE) chaos

# --- tests in one process ----------------------------------------------------

# STRICT_SKIPS=true fails on a skipped test that is not in test/skips/allowed.txt. make ci sets it.
STRICT_SKIPS ?= false

# $(call gotest,ARGS) runs go test, never from the result cache. It prints one line per package, the
# start of each failure and one line per reason to skip. It keeps the full report in
# .cache/TARGET-SUITE.log. Vet runs in make lint.
report = $(subst .,-,$@)
gotest = $(TOOLS)/gotestsum --format pkgname --format-hide-empty-pkg --hide-summary skipped \
	--jsonfile $(CACHE)/$(report).json -- -count=1 -vet=off $(1) 2>&1 | tee $(CACHE)/$(report).log | \
	tools/short-report.sh || { echo "full output: $(CACHE)/$(report).log" >&2; exit 1; }; \
	$(GO) run ./test/skips -strict=$(STRICT_SKIPS) $(report) $(CACHE)/$(report).json

# $(call packages_with,PREFIX) lists the packages that have a function whose name starts with PREFIX.
packages_with = $$(git grep --untracked -l '^func $(1)' -- '*_test.go' | $(DIRECTORIES))

# Many tests wait for timers or child processes, so run more of them than there are cores.
TEST_JOBS ?= $(shell echo $$(( $$(getconf _NPROCESSORS_ONLN) + 2 )))
TEST_FLAGS = -shuffle=on -p $(TEST_JOBS) -parallel $(TEST_JOBS) $(call run,.) $(call timeout,20m)
TEST_ENV   = GOGC=400 HEARTH_SIM_SEEDS=1

test: ## Test: run unit, property and simulation tests (PACKAGES=./fsm, RUN=regexp)
$(call suites,test,short long cover)

test.short test.long: $(TOOLS)/gotestsum
	@$(TEST_ENV) $(call gotest,$(if $(filter test.short,$@),-short) $(TEST_FLAGS) $(PACKAGES))

test.cover:
	@mkdir -p $(CACHE)
	$(TEST_ENV) $(GO) test $(TEST_FLAGS) -coverprofile=$(CACHE)/cover.out $(PACKAGES)
	$(GO) tool cover -func=$(CACHE)/cover.out | tail -1

BUDGET ?= 0
# RECENT=n selects the test files that are uncommitted or changed in the last n commits.
RECENT ?= 0

.PHONY: repeat
repeat: ## Test: run each short test many times; takes hours (COUNT=100, PACKAGES, RUN, RECENT=commits, BUDGET=1h)
	@rm -rf $(CACHE)/repeat
	@$(TEST_ENV) $(GO) run ./test/repeat -jobs $(TEST_JOBS) -count $(or $(COUNT),100) $(call run,) \
		-recent $(RECENT) -budget $(BUDGET) $(PACKAGES)

# Only concurrent packages benefit from the race detector, and each other one costs a link. The
# slowest come first. Concurrent use of fsm is tested through masterd.
CONCURRENT = $$(git grep --untracked -lE '^\s*go [a-z(]|\bchan\b|AfterFunc|"sync(/atomic)?"|/(errgroup|synctest|testcluster)"' \
	-- '*.go' ':!*.pb.go' ':!fsm' ':!test' | $(DIRECTORIES))
RACE ?= ./raftnode ./workerd ./masterd/... ./cmd/hearth $(CONCURRENT) ./spark/... ./test/simnet ./test/leaktest

# By default, every process that was built with -race sleeps for a second when it exits.
race.packages race.gateway sim.race: export GORACE := atexit_sleep_ms=0 suppressions=$(CURDIR)/tools/race-suppressions.txt
# Race reports need no DWARF, which takes a fifth of the compile time.
RACE_BUILD = -race -gcflags=all=-dwarf=false
# With -cpu 1, because all timers of a synctest bubble share one race detector context. In Go 1.26,
# two threads can use it concurrently, which crashes the test binary.
race_test = $(TEST_ENV) CGO_ENABLED=1 $(call gotest,$(RACE_BUILD) -cpu 1 $(TEST_FLAGS) $(1))

race: ## Test: test concurrent packages and the Spark gateway with the race detector (RACE=packages, RUN=regexp)
$(call suites,race,all packages gateway)

race.all: race.packages $(if $(filter file,$(origin RACE)),race.gateway)

race.packages: $(TOOLS)/gotestsum cc
	@$(call race_test,$(RACE))

# The gateway's sessions and hand-over run only in a whole cluster.
race.gateway: $(TOOLS)/gotestsum cc
	@$(call race_test,$(call run,^TestSimSpark) ./test/testcluster)

FIRST_SEED ?= 0

sim: ## Test: run all simulations, or random faults without and with the race detector (SEEDS=n, FIRST_SEED=n)
$(call suites,sim,all chaos race)

sim.all:
	HEARTH_SIM_FIRST_SEED=$(FIRST_SEED) HEARTH_SIM_SEEDS=$(or $(SEEDS),2) \
		$(GO) test -count=1 $(call run,^TestSim) $(call timeout,20m) $(call packages_with,TestSim)

# Seeds run in batches of 10, one single-threaded process per core, because the race detector crashes
# after very long virtual time. All batches run. The output of those that fail stays in .cache/sim-SUITE.
sim.chaos: seeds = $(or $(SEEDS),1000)
sim.race:  seeds = $(or $(SEEDS),200)
sim.race: cc
sim.chaos sim.race:
	$(if $(filter sim.race,$@),CGO_ENABLED=1 GOGC=400 $(GO) test $(RACE_BUILD),$(GO) test) -vet=off -c -o $(CACHE)/$(report).test ./test/testcluster
	@out=$(CACHE)/$(report); rm -rf $$out; mkdir -p $$out; cd test/testcluster; \
	seq $(FIRST_SEED) 10 $$(( $(FIRST_SEED) + $(seeds) - 1 )) | xargs -P "$$(nproc)" -I{} \
		env GOMAXPROCS=1 GOGC=400 HEARTH_SIM_FIRST_SEED={} HEARTH_SIM_SEEDS=10 log=$$out/{} \
		sh -c '$(CACHE)/$(report).test -test.run "^TestSimChaos_RandomFaults$$" -test.timeout $(or $(TIMEOUT),10m) \
			>$$log 2>&1 && rm $$log || { head -n 100 $$log; echo "full output: $$log"; exit 1; }'
	@echo "$(seeds) seeds from $(FIRST_SEED): ok"

FUZZTIME ?= 10s
STRESS = GOGC=400 $(GO) test -tags stats -count=1 -v $(call timeout,3h)

stress: ## Test: run tests at full scale; takes hours and needs an idle machine (FUZZTIME=10s)
$(call suites,stress,all stats property sim fuzz failover endurance)

stress.all: stress.stats stress.property stress.sim stress.fuzz stress.failover stress.endurance
stress.sim stress.failover stress.endurance: export HEARTH_TEST_FULL := 1

stress.stats:
	$(STRESS) -run '^TestStats' $(call packages_with,TestStats)

# 20,500 random histories apply over a million FSM commands.
stress.property:
	$(STRESS) -run '^(TestPlan_MatchesReference|TestIndex_IncrementalMatchesReference|TestDrivers_MatchReference)$$' \
		./scheduler -rapid.checks=100000
	$(STRESS) -run '^TestScheduler_(PlansAreAccepted|DoesNotRepeatRejectedPlacement)$$' ./fsm -rapid.checks=1000
	$(STRESS) -run '^TestApply_RandomCommands$$' ./fsm -rapid.checks=20500

stress.sim:
	HEARTH_SIM_SEEDS=200 $(STRESS) ./test/testcluster \
		-run 'TestSimWorkers_(Duplicate|FollowLeader|SurviveMaster)|TestSimSessions_MessageFaults|TestSimSingleton_'
	HEARTH_SIM_SEEDS=1 $(STRESS) -run '^TestSim(Scheduling|Accounting|Processes)_' ./test/testcluster
	$(STRESS) ./gossip ./workerd/supervisor ./raftnode/store \
		-run 'TestPool_|TestStatsPool_|TestGossip_RejoinOnNewPort|TestPdeathsig_SurvivesThreadChurn|TestOpen_ByteFlips'

stress.fuzz:
	@for dir in $(call packages_with,Fuzz); do \
		for target in $$($(GO) test -list '^Fuzz' $$dir | grep '^Fuzz'); do \
			echo "--- $$dir $$target"; \
			$(GO) test -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) $$dir; \
		done; \
	done

stress.failover: build netns-tools
	$(E2E_TEST) -v -run 'TestBootstrap_|TestFailover_(LeaderKilled|FrozenLeader|PartitionedLeader|Checker|None)'

stress.endurance: build
	$(E2E_TEST) -v $(call timeout,3h) -run '^(TestChurn_NoFileOrGoroutineLeaks|TestTLS_RenewalWithoutDowntime)$$'

# --- tests with real processes -----------------------------------------------

# With -p 1, because these tests measure time and need the whole machine. All packages test the
# binary of make build.
E2E_BINARY = $(CURDIR)/bin/hearth
E2E        = ./test/e2e/... ./test/bench/compare
E2E_TEST   = HEARTH_E2E_BINARY=$(E2E_BINARY) $(GO) test -tags e2e -p 1 -count=1 $(call timeout,45m) $(E2E)
SPARK_TEST = HEARTH_E2E_BINARY=$(E2E_BINARY) $(GO) test -tags e2e,spark -vet=off -count=1 -v $(call timeout,2h) $(E2E)

e2e.upgrade: E2E = ./test/e2e/masters
e2e.soak: E2E = ./test/e2e/system
spark-test.all spark-test.short spark-compat: E2E = ./test/e2e/spark
chaos: E2E = ./test/e2e/chaos
bench.failover bench.spark bench.connect bench.yarn: E2E = ./test/bench/compare

e2e: ## End-to-end: test with real processes; soak and vm need root (RUN=regexp, SOAK=5m)
$(call suites,e2e,plain secure short soak upgrade package vm)

# These suites use TLS and tokens.
e2e.secure e2e.short: export HEARTH_E2E_SECURE := 1

e2e.plain e2e.secure: build e2e-tools
	$(E2E_TEST) $(if $(value RUN),-v $(call run,))

e2e.short: build e2e-tools $(TOOLS)/gotestsum
	@HEARTH_E2E_BINARY=$(E2E_BINARY) $(call gotest,-tags e2e -p 1 -short $(call run,.) $(call timeout,15m) $(E2E))

SOAK ?= 5m

e2e.soak: build netns-tools
	HEARTH_SOAK=$(SOAK) $(E2E_TEST) -v $(call run,^TestSoak_)

# The older binary is built from this revision, or from the work tree. The newer one is the work tree
# with an extra feature level.
UPGRADE_FROM ?=
PREVIOUS     := $(CACHE)/previous

e2e.upgrade: E2E_BINARY = $(PREVIOUS)/newer
e2e.upgrade:
	@rm -rf $(PREVIOUS) && mkdir -p $(PREVIOUS)/src
	$(if $(UPGRADE_FROM),git archive '$(UPGRADE_FROM)' | tar -x -C $(PREVIOUS)/src)
	$(GO) -C $(if $(UPGRADE_FROM),$(PREVIOUS)/src,.) build -buildvcs=false -o $(PREVIOUS)/hearth ./cmd/hearth
	@rm -rf $(PREVIOUS)/src # other targets search the tree for tests
	$(GO) build -tags testlevel -o $(E2E_BINARY) ./cmd/hearth
	for secure in '' 1; do \
		HEARTH_E2E_SECURE=$$secure HEARTH_E2E_PREVIOUS=$(PREVIOUS)/hearth $(E2E_TEST) -v $(call run,^TestUpgrade_); \
	done

# Packages must be reproducible and installable.
e2e.package: package
	umask 077; $(MAKE) package SUITE= PACKAGE_DIR=$(CACHE)/package-again
	cmp $(PACKAGE_DIR)/SHA256SUMS $(CACHE)/package-again/SHA256SUMS
	HEARTH_PACKAGES=$(PACKAGE_DIR) $(GO) test -tags packages -count=1 ./cmd/internal/dist

VM       := $(CACHE)/vm
VM_TESTS := ^TestSystemd

$(VM)/root.ext4: test/e2e/vm/image.sh | vm-tools
	test/e2e/vm/image.sh $(VM)

.PHONY: vm-tools
vm-tools:
	@$(call need,qemu-system-x86_64 mmdebstrap mkfs.ext4,qemu-system-x86 mmdebstrap e2fsprogs)

# Tests the deb under systemd in QEMU.
e2e.vm: $(VM)/root.ext4
	@$(MAKE) package SUITE= PACKAGES_FOR=amd64 PACKAGE_DIR=$(VM)/dist >/dev/null
	@mkdir -p $(VM)/payload && cp $(VM)/dist/*.deb $(VM)/payload/hearth.deb
	GOARCH=amd64 $(GO) test -c -trimpath -tags e2e -o $(VM)/payload/e2e.test $(call packages_with,TestSystemd_)
	@echo "HEARTH_E2E_BINARY=/usr/bin/hearth ./e2e.test -test.v -test.run '$(or $(value RUN),$(VM_TESTS))'" >$(VM)/payload/main
	test/e2e/vm/boot.sh $(VM) $(VM)/payload

spark-test: ## End-to-end: test with real Spark; deployments need root (SPARK_VERSIONS=list, RUN=regexp)
$(call suites,spark-test,all short)

spark-test.all: build rig-tools
	@for version in $(SPARK_VERSIONS) $(SPARK_SMOKE); do tools/install-spark.sh $$version; done
	@HEARTH_E2E_SPARK='$(SPARK_VERSIONS)' HEARTH_E2E_SPARK_SMOKE='$(SPARK_SMOKE)' $(SPARK_TEST) $(call run,^TestSpark)

# Two deployments, the install guide, attacks between users, a failover and Spark Connect, with one release.
SPARK_SHORT := ^TestSpark(Deployment_(Matrix|Quickstart|Isolation|Exposure)|Security_(ShuffleServiceSeparatesApplications|FilterJarIsCurrent)|Failover_DriversMasterKilled|Connect_RestartEndsSessions)$$

spark-test.short: build rig-tools install-spark $(TOOLS)/gotestsum
	@HEARTH_E2E_SPARK=$(SPARK_VERSION) HEARTH_E2E_BINARY=$(E2E_BINARY) \
		$(call gotest,-tags e2e$(comma)spark -short $(call timeout,2h) $(call run,$(SPARK_SHORT)) $(E2E))

# ONLY selects subtests, such as rpc, connect, examples/wordcount or doctests/RDD.map for spark-compat, and job,
# recovery or relaunch for the Spark benchmark.
ONLY ?=

# Spark's machine learning examples need NumPy. The oldest release runs only the probe.
.PHONY: spark-compat
spark-compat: build install-spark ## End-to-end: compare a probe, Spark's examples and doctests with Standalone (ONLY=subtest)
	@[ -d $(CACHE)/numpy ] || python3 -m pip install --quiet --target $(CACHE)/numpy numpy==2.2.6
	@tools/install-spark.sh $(firstword $(SPARK_VERSIONS))
	@HEARTH_E2E_STANDALONE=$(firstword $(SPARK_VERSIONS)) $(SPARK_TEST) -run '^TestStandalone_SameProbe$$/$(ONLY)'
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) $(SPARK_TEST) -run '^TestStandalone_Same(Probe|Results)$$/$(ONLY)'
	@$(if $(filter-out connect,$(ONLY)),,HEARTH_E2E_STANDALONE=$(SPARK_VERSION) $(SPARK_TEST) -run '^TestStandalone_SameConnectDoctests$$')

CHAOS        ?= 30m
CHAOS_SEED   ?=
CHAOS_POLICY ?= fair

# Every wait in the test has its own limit. Logs of a failed run stay in .cache/chaos.
.PHONY: chaos
chaos: build netns-tools install-spark ## End-to-end: inject random faults under load; needs root (CHAOS=30m, CHAOS_SEED=n, CHAOS_POLICY=fair)
	@HEARTH_CHAOS=$(CHAOS) HEARTH_CHAOS_SEED=$(CHAOS_SEED) HEARTH_CHAOS_POLICY=$(CHAOS_POLICY) HEARTH_CHAOS_SPARK=$(SPARK_VERSION) \
		$(SPARK_TEST) -timeout 0 -exec $(CURDIR)/tools/isolate.sh -run '^TestChaos_'

# --- benchmarks --------------------------------------------------------------

BENCH_DIR  ?= /var/tmp
SPARK_ROWS ?= 20000000
ETCD       := $(CACHE)/peers/etcd
POLICY     ?= fifo
BENCH       = ./test/bench/hearth-bench $(@:bench.%=%) --dir $(BENCH_DIR) --policy $(POLICY)
pairs       = $(or $(PAIRS),9)

bench: ## End-to-end: run Go benchmarks (RUN=regexp) or those of docs/performance.md (PAIRS=n)
$(call suites,bench,go failover place run array scale spark connect yarn)

bench.go: $(TOOLS)/benchstat
	$(GO) test -run '^$$' -bench '$(or $(value RUN),.)' -benchmem -count $(or $(COUNT),6) $(PACKAGES) | tee $(CACHE)/bench.txt
	$(TOOLS)/benchstat $(CACHE)/bench.txt

.PHONY: $(ETCD)
$(ETCD):
	@rm -f $@
	-$(GO) -C test/bench/peers build -o $@ ./etcd

bench.failover: build $(ETCD)
	HEARTH_BENCH_ETCD=$(ETCD) HEARTH_BENCH_PAIRS=$(pairs) $(E2E_TEST) -v -run '^TestFailover_ComparedWithEtcd$$'

bench.place: build $(ETCD)
	$(GO) run $(BENCH) --pairs $(pairs) --etcd "$$(ls $(ETCD) 2>/dev/null)"

bench.run: build
	$(GO) run $(BENCH) --pairs $(pairs)

# Slurm has fixed ports, so this runs in its own network namespace. It needs root.
bench.array: build netns-tools
	@$(call need,slurmctld slurmd sbatch munged,slurmctld slurmd slurm-client munge)
	$(GO) run -exec $(CURDIR)/tools/isolate.sh $(BENCH) --pairs $(pairs)

bench.scale: build
	$(GO) run $(BENCH) --plot docs/images/scale.svg

bench.spark: build netns-tools install-spark # needs root
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),5) HEARTH_BENCH_ROWS=$(SPARK_ROWS) \
		$(SPARK_TEST) -run '^TestStandalone_Benchmark$$/$(ONLY)'

bench.connect: build rig-tools install-spark # needs root
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),5) $(SPARK_TEST) -run '^TestConnect_Benchmark$$/$(ONLY)'

bench.yarn: build install-spark
	@$(call need,mvn,maven)
	@tools/install-yarn.sh $(CACHE)/peers/yarn
	@HEARTH_BENCH_YARN=$(CACHE)/peers/yarn HEARTH_BENCH_SPARK=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),3) \
		$(SPARK_TEST) -run '^TestYARN_Benchmark$$'

# --- parameter checks --------------------------------------------------------

# Make would ignore a misspelled parameter and run the default, which can take an hour.
given := $(foreach v,$(.VARIABLES),$(if $(findstring command line,$(origin $(v))),$(v)))
known := $(shell sed -nE 's/^(export )?([A-Z_]+) *[?:]?=.*/\2/p' $(MAKEFILE_LIST))
$(foreach v,$(filter-out $(known) HEARTH_% GO%,$(given)),$(error $(v) is not a parameter: see make help))
$(foreach v,$(filter COUNT SEEDS FIRST_SEED PAIRS RECENT,$(given)),\
	$(if $(shell tr -d 0-9 <<<'$($(v))'),$(error $(v)=$($(v)): must be a whole number)))
$(if $(filter-out 1,$(BREAK)),$(error BREAK=$(BREAK): must be 1 or empty))
MAKECMDGOALS ?= help
$(if $(SUITE),$(if $(filter $(MAKECMDGOALS:%=SUITES_%),$(.VARIABLES)),,$(error make $(MAKECMDGOALS) takes no SUITE: see make help)))
