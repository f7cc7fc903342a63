# Tests with real processes. Run make -C test/e2e for a list of targets.

include ../../tools/common.mk

E2E = ./test/e2e/... ./test/bench/compare

upgrade: E2E = ./test/e2e/masters
soak: E2E = ./test/e2e/system
spark spark-short spark-compat: E2E = ./test/e2e/spark
chaos: E2E = ./test/e2e/chaos

SECURE ?=
all short: export HEARTH_E2E_SECURE := $(SECURE)

all: build e2e-tools ## run all tests without Spark (RUN=regexp; SECURE=1 for TLS and tokens)
	$(E2E_TEST) $(if $(value RUN),-v $(call run,))

# The short tests mostly wait, so their packages run concurrently. Those of masters time a failover, and run alone.
TIMED      = test/e2e/masters
short_test = HEARTH_E2E_BINARY=$(E2E_BINARY) $(call gotest,-tags e2e -p 3 -short $(call run,.) $(call timeout,15m) $(1))

short: build e2e-tools $(TOOLS)/gotestsum ## run the short ones
	@$(call short_test,$$($(GO) list -tags e2e $(E2E) | grep -v $(TIMED)))
	@$(call short_test,./$(TIMED))

SOAK ?= 5m

soak: build netns-tools ## run under packet loss and CPU load; needs root (SOAK=5m)
	HEARTH_SOAK=$(SOAK) $(E2E_TEST) -v $(call run,^TestSoak_)

# The older binary is built from this revision, or from the work tree. The newer one is the work tree
# with an extra feature level.
UPGRADE_FROM ?=
PREVIOUS     := $(CACHE)/previous

upgrade: E2E_BINARY = $(PREVIOUS)/newer
upgrade: ## upgrade and roll back under load (UPGRADE_FROM=tag)
	@rm -rf $(PREVIOUS) && mkdir -p $(PREVIOUS)/src
	$(if $(UPGRADE_FROM),git archive '$(UPGRADE_FROM)' | tar -x -C $(PREVIOUS)/src)
	$(GO) -C $(if $(UPGRADE_FROM),$(PREVIOUS)/src,.) build -buildvcs=false -o $(PREVIOUS)/hearth ./cmd/hearth
	@rm -rf $(PREVIOUS)/src # other targets search the tree for tests
	$(GO) build -tags testlevel -o $(E2E_BINARY) ./cmd/hearth
	for secure in '' 1; do \
		HEARTH_E2E_SECURE=$$secure HEARTH_E2E_PREVIOUS=$(PREVIOUS)/hearth $(E2E_TEST) -v $(call run,^TestUpgrade_); \
	done

VM       := $(CACHE)/vm
VM_TESTS := ^TestSystemd
CGROUP   ?= v2
CGROUP_V1 = 'systemd.unified_cgroup_hierarchy=0 systemd.legacy_systemd_cgroup_controller=1'

$(VM)/root.ext4: vm/image.sh | vm-tools
	test/e2e/vm/image.sh $(VM)

.PHONY: vm-tools
vm-tools:
	@$(call need,qemu-system-x86_64 mmdebstrap mkfs.ext4,qemu-system-x86 mmdebstrap e2fsprogs)

vm: $(VM)/root.ext4 ## test the deb under systemd in QEMU; needs root (CGROUP=v1 as on RHEL 8)
	@$(MAKE) -C deploy package PACKAGES_FOR=amd64 PACKAGE_DIR=$(VM)/dist >/dev/null
	@mkdir -p $(VM)/payload && cp $(VM)/dist/*.deb $(VM)/payload/hearth.deb && cp docs/quickstart.md $(VM)/payload
	GOARCH=amd64 $(GO) test -c -trimpath -tags e2e -o $(VM)/payload/e2e.test $(call packages_with,TestSystemd_)
	@echo "HEARTH_E2E_BINARY=/usr/bin/hearth ./e2e.test -test.v -test.run '$(or $(value RUN),$(VM_TESTS))'" >$(VM)/payload/main
	test/e2e/vm/boot.sh $(VM) $(VM)/payload $(if $(filter v1,$(CGROUP)),$(CGROUP_V1))

.PHONY: postgres
postgres:
	@ls /usr/lib/postgresql/*/bin/initdb /usr/share/java/postgresql.jar >/dev/null 2>&1 || $(call want,PostgreSQL,postgresql libpostgresql-jdbc-java)

spark: build rig-tools postgres ## test with real Spark; deployments need root (SPARK_VERSIONS=list, RUN=regexp)
	@$(call need,mvn,maven)
	@for version in $(SPARK_VERSIONS) $(SPARK_SMOKE); do tools/install-spark.sh $$version; done
	@HEARTH_E2E_SPARK='$(SPARK_VERSIONS)' HEARTH_E2E_SPARK_SMOKE='$(SPARK_SMOKE)' $(SPARK_TEST) $(call run,^TestSpark)

# Two deployments, the install guide, attacks between users, a failover and Spark Connect, with one release.
SPARK_SHORT := ^TestSpark(Deployment_(Matrix|Quickstart|Isolation|Exposure)|Security_(ShuffleServiceSeparatesApplications|JarsAreCurrent)|Failover_DriversMasterKilled|Connect_RestartEndsSessions)$$

spark-short: build rig-tools install-spark $(TOOLS)/gotestsum ## run those of make ci (SPARK_VERSION=x)
	@HEARTH_E2E_SPARK=$(SPARK_VERSION) HEARTH_E2E_BINARY=$(E2E_BINARY) \
		$(call gotest,-tags e2e$(comma)spark -short $(call timeout,2h) $(call run,$(SPARK_SHORT)) $(E2E))

# ONLY is a subtest such as rpc, connect, examples/wordcount or doctests/RDD.map.
# Spark's machine learning examples need NumPy. The oldest release runs only the probe.
spark-compat: build install-spark ## compare a probe, Spark's examples and doctests with Standalone (ONLY=subtest)
	@[ -d $(CACHE)/numpy ] || python3 -m pip install --quiet --target $(CACHE)/numpy numpy==2.2.6
	@tools/install-spark.sh $(firstword $(SPARK_VERSIONS))
	@HEARTH_E2E_STANDALONE=$(firstword $(SPARK_VERSIONS)) $(SPARK_TEST) -run '^TestStandalone_SameProbe$$/$(ONLY)'
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) $(SPARK_TEST) -run '^TestStandalone_Same(Probe|Results)$$/$(ONLY)'
	@$(if $(filter-out connect,$(ONLY)),,HEARTH_E2E_STANDALONE=$(SPARK_VERSION) $(SPARK_TEST) -run '^TestStandalone_SameConnectDoctests$$')

CHAOS        ?= 30m
CHAOS_SEED   ?=
CHAOS_POLICY ?= fair

# Every wait in the test has its own limit. Logs of a failed run stay in .cache/chaos.
chaos: build netns-tools install-spark ## inject random faults under load; needs root (CHAOS=30m, CHAOS_SEED=n, CHAOS_POLICY=fair)
	@HEARTH_CHAOS=$(CHAOS) HEARTH_CHAOS_SEED=$(CHAOS_SEED) HEARTH_CHAOS_POLICY=$(CHAOS_POLICY) HEARTH_CHAOS_SPARK=$(SPARK_VERSION) \
		$(SPARK_TEST) -timeout 0 -exec $(ROOT)/tools/isolate.sh -run '^TestChaos_'

STRESS = GOGC=400 $(GO) test -tags stats -count=1 -v $(call timeout,3h)

stress: export HEARTH_TEST_FULL := 1
stress: build netns-tools ## check statistical claims and run tests at full scale; takes hours and needs an idle machine
	$(STRESS) -run '^TestStats' $(call packages_with,TestStats)
	$(STRESS) -run '^TestPreemption_InvariantsAndTermination$$' ./fsm
	HEARTH_SIM_SEEDS=1 $(STRESS) -run '^TestSim(Scheduling|Accounting|Processes|Workers)_' ./test/testcluster
	$(STRESS) ./gossip ./workerd/supervisor ./raftnode/store \
		-run 'TestPool_|TestGossip_RejoinOnNewPort|TestPdeathsig_SurvivesThreadChurn|TestOpen_ByteFlips'
	$(E2E_TEST) -v -run 'TestBootstrap_|TestFailover_(LeaderKilled|FrozenLeader|PartitionedLeader|Checker|None)'
	$(E2E_TEST) -v $(call timeout,3h) -run '^(TestChurn_NoFileOrGoroutineLeaks|TestTLS_RenewalWithoutDowntime)$$'
