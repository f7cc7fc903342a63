# Tests with real processes. Run make -C test/e2e for a list of targets.

include ../../tools/common.mk

# go test starts packages in this order, so the slowest come first.
E2E = $(addprefix ./test/e2e/,cli workers security ui system masters chaos spark) ./test/bench/compare

upgrade: E2E = ./test/e2e/masters
soak: E2E = ./test/e2e/system
spark spark-compat: E2E = ./test/e2e/spark
chaos: E2E = ./test/e2e/chaos
ansible vm: E2E = ./test/e2e/ansible

SECURE ?=
all short long upgrade: export HEARTH_E2E_SECURE := $(SECURE)

# These tests have their own targets, here and in test/bench.
SKIP_OTHERS := -skip '^Test(Soak_|Systemd_|Upgrade_|Failover_ComparedWithEtcd)'

all: build e2e-tools java-tools ## run all tests without Spark, and assert their timings (RUN=regexp; SECURE=1 for TLS and tokens)
	$(TIMED) $(E2E_TEST) $(SKIP_OTHERS) $(if $(value RUN),-v $(call run,))

# The tests mostly wait, so their packages run concurrently.
concurrent_test = HEARTH_E2E_BINARY=$(E2E_BINARY) $(call gotest,-p 4 $(call timeout,45m) $(SKIP_OTHERS) $(1))

short: build e2e-tools $(TOOLS)/gotestsum ## run those of make ci
	@$(call concurrent_test,-tags e2e -short $(call run,.) $(E2E))

long: build e2e-tools java-tools $(TOOLS)/gotestsum ## run the others
	@$(call concurrent_test,-tags e2e $(call long_tests,-tags e2e $(E2E)))

SOAK ?= 5m

soak: build netns-tools ## run under packet loss and CPU load; needs root (SOAK=5m)
	HEARTH_SOAK=$(SOAK) $(E2E_TEST) -v $(call run,^TestSoak_)

# The rolling upgrade starts from this commit or tag. The newer binary is the work tree with an extra feature level.
UPGRADE_FROM ?= 7fe250dc
# The data of each version that has a fixture must open.
STORED_BY    := $(notdir $(patsubst %/,%,$(wildcard $(ROOT)/cmd/testdata/releases/*/)))
PREVIOUS     := $(CACHE)/previous
NEWER        := $(CACHE)/newer/hearth

.PHONY: newer
newer:
	$(GO) build -tags testlevel -o $(NEWER) ./cmd/hearth

# The source is unpacked outside the tree, which other targets search for tests.
$(PREVIOUS)/%/hearth:
	@src=$$(mktemp -d); trap 'rm -rf "$$src"' EXIT; git archive '$*' | tar -x -C "$$src"; \
		$(GO) -C "$$src" build -trimpath -buildvcs=false -o $@ ./cmd/hearth

upgrade: E2E_BINARY = $(NEWER)
upgrade: export HEARTH_E2E_PREVIOUS := $(PREVIOUS)/$(UPGRADE_FROM)/hearth
upgrade: export HEARTH_E2E_STORED_BY := $(STORED_BY:%=$(PREVIOUS)/%/hearth)
upgrade: newer $(patsubst %,$(PREVIOUS)/%/hearth,$(sort $(UPGRADE_FROM) $(STORED_BY))) ## open older versions' data, and upgrade under load (UPGRADE_FROM=tag, SECURE=1)
	$(E2E_TEST) -v $(call run,^TestUpgrade_)

VM       := $(CACHE)/vm
CGROUP   ?= v2
CGROUP_V1 = 'systemd.unified_cgroup_hierarchy=0 systemd.legacy_systemd_cgroup_controller=1'

$(VM)/root.ext4: vm/image.sh | vm-tools
	test/e2e/vm/image.sh $(VM)

.PHONY: vm-tools
vm-tools:
	@$(call need,qemu-system-x86_64 mmdebstrap mkfs.ext4 ar,qemu-system-x86 mmdebstrap e2fsprogs binutils)

ANSIBLE      := $(CACHE)/ansible
ANSIBLE_BIN  := $(CACHE)/tools/python/ansible/bin
# The release that docs/operators/ansible.md adds.
ANSIBLE_SECOND_SPARK := 4.3.0
ANSIBLE_TEST  = HEARTH_E2E_ANSIBLE=$(ANSIBLE) $(E2E_TEST) $(call timeout,90m) -v -vet=off -exec $(ROOT)/tools/isolate.sh

$(ANSIBLE)/root: ansible/image.sh
	@$(call need,mmdebstrap,mmdebstrap)
	test/e2e/ansible/image.sh $@

.PHONY: ansible-tools ansible-inputs
ansible-tools: venv-tools
	@tools/install-python.sh ansible >/dev/null

# The tests have no internet, so this downloads what the role pins. pip needs setuptools to install PySpark by hand.
ansible-inputs: build ansible-tools netns-tools $(ANSIBLE)/root
	@$(call need,ssh,openssh-client)
	@$(ANSIBLE_BIN)/ansible-playbook -i localhost, -e dest=$(ANSIBLE)/downloads test/e2e/ansible/testdata/download.yml </dev/null | cat
	@$(ANSIBLE_BIN)/pip download --quiet --dest $(ANSIBLE)/downloads setuptools==80.9.0
	@$(MAKE) -C deploy package PACKAGES_FOR=$$($(GO) env GOARCH) WHEELS_FOR= PACKAGE_DIR=$(ANSIBLE)/dist >/dev/null

ansible-lint: ansible-tools ## check the playbook and the role in deploy/ansible
	cd deploy/ansible; PATH=$(ANSIBLE_BIN):$$PATH ANSIBLE_HOME=$(ANSIBLE)/home ansible-lint </dev/null 2>&1 | cat

ansible: ansible-lint ansible-inputs ## run the playbook on hosts with systemd and sshd in namespaces; needs root
	@tools/install-spark.sh $(ANSIBLE_SECOND_SPARK)
	HEARTH_E2E_SPARK=$(ANSIBLE_SECOND_SPARK) $(ANSIBLE_TEST) $(call run,^TestAnsible_)

# Every test installs the deb, so the VM gets it uncompressed: xz can take over a minute on an emulated CPU.
.PHONY: vm-payload
vm-payload: $(VM)/root.ext4 vm-tools
	@$(MAKE) -C deploy package PACKAGES_FOR=amd64 WHEELS_FOR= PACKAGE_DIR=$(VM)/dist >/dev/null
	@mkdir -p $(VM)/payload && cp docs/operators/install.md docs/operators/certificates.md $(VM)/payload
	@cd $(VM)/dist; dpkg-deb --ctrl-tarfile *.deb >control.tar; dpkg-deb --fsys-tarfile *.deb >data.tar; \
		echo 2.0 >debian-binary; ar rc plain debian-binary control.tar data.tar; mv plain $(VM)/payload/hearth.deb

# $(call vm_test,REGEXP) boots the VM and runs these tests in it, or those of RUN.
vm_test = GOARCH=amd64 $(GO) test -c -trimpath -tags e2e -o $(VM)/payload/e2e.test ./test/e2e/system && \
	echo "HEARTH_E2E_BINARY=/usr/bin/hearth ./e2e.test -test.v -test.run '$(or $(value RUN),$(1))' " >$(VM)/payload/main && \
	test/e2e/vm/boot.sh $(VM) $(VM)/payload $(if $(filter v1,$(CGROUP)),$(CGROUP_V1))

vm-short: vm-payload ## test cgroup v2, a hardened unit and needrestart in QEMU, as make check-all does; needs root
	$(call vm_test,^TestSystemd_RealHost)

vm: vm-payload ansible-inputs ## test the deb and the playbook under systemd in QEMU; needs root (CGROUP=v1 as on RHEL 8)
	$(call vm_test,^TestSystemd)
	HEARTH_E2E_VM=$(VM) $(ANSIBLE_TEST) $(call run,^TestAnsibleVM_)

.PHONY: spark-tools
spark-tools: rig-tools java-tools
	@$(call need,tmux,tmux)
	@PATH=$$PATH:/usr/sbin; $(call want,krb5kdc kadmin.local kinit faketime,krb5-kdc krb5-admin-server krb5-user faketime)
	@ls /usr/lib/postgresql/*/bin/initdb /usr/share/java/postgresql.jar >/dev/null 2>&1 || $(call want,PostgreSQL,postgresql libpostgresql-jdbc-java)

spark: build spark-tools ## test with real Spark; deployments need root (SPARK_VERSIONS=list, RUN=regexp)
	@for version in $(SPARK_VERSIONS) $(SPARK_SMOKE); do tools/install-spark.sh $$version; done
	@$(TIMED) HEARTH_E2E_SPARK='$(SPARK_VERSIONS)' HEARTH_E2E_SPARK_SMOKE='$(SPARK_SMOKE)' $(SPARK_TEST) $(call run,^TestSpark)

IMAGES ?= $(ROOT)/docs/images

screenshots: build e2e-tools install-spark ## take the pictures of the manual from a scripted cluster (IMAGES=directory)
	HEARTH_E2E_BINARY=$(E2E_BINARY) HEARTH_E2E_SPARK=$(SPARK_VERSION) HEARTH_E2E_IMAGES=$(abspath $(IMAGES)) \
		$(GO) test -tags e2e,spark,screenshots -vet=off -count=1 $(call timeout,20m) -v -run '^TestScreenshots$$' ./test/e2e/ui

# The install guide, a failover, Spark Connect and the code in spark/jvm.
SPARK_SHORT := ^TestSpark(Deployment_Quickstart|Failover_DriversMasterKilled|Connect_RestartEndsSessions|Java_.*)$$
# For the tests that need two releases, and those of the code that runs inside Spark.
SPARK_SECOND := $(SPARK_NEWEST)

spark_gotest = HEARTH_E2E_BINARY=$(E2E_BINARY) $(call gotest,-tags e2e$(comma)spark $(call timeout,2h) $(1) ./test/e2e/spark)
# With HEARTH_E2E_SPARK, a run prints the capability matrix, and fails unless a TestSpark test has filled a cell of it.
one_release_test = HEARTH_E2E_SPARK=$(SPARK_VERSION) $(call spark_gotest,$(1))

# Creating the class cache would add over two minutes to make ci in a fresh clone.
spark-short: export HEARTH_E2E_UNCACHED := 1
spark-short: export HEARTH_E2E_SPARK_SMOKE := $(SPARK_OLDEST)
spark-short: build rig-tools java-tools install-spark $(TOOLS)/gotestsum ## run those of make ci (SPARK_VERSION=x)
	@tools/install-spark.sh $(SPARK_OLDEST)
	@$(call one_release_test,$(call run,$(SPARK_SHORT)))

WORKING_DAY := ^TestSparkDeployment_WorkingDay

working-day: build newer rig-tools install-spark $(TOOLS)/gotestsum ## run a team's day on a full cluster; needs root and half an hour
	@HEARTH_E2E_NEWER=$(NEWER) $(call one_release_test,-run '$(WORKING_DAY)')

spark-long: ## run the others on one release, which takes hours; spark-long-1 runs the first part (SPARK_VERSION=x)
	@$(MAKE) -C test/e2e --keep-going $(SPARK_PARTS:%=spark-long-%)

# One test keeps about one core busy, so two processes share the tests of a part.
FIRST_LANE := ^TestSpark(Deployment|Tools)_
# $(call lane_test,FILTER) runs part $* of the long tests that grep's FILTER selects. The sorted tests are dealt out in
# turn, so that every part gets its share of each topic, and a new test needs no entry here.
lane_test = $(call one_release_test,-run '^($(shell grep -rhoP '^func \KTestSpark\w+' --include='*_test.go' $(ROOT)/test/e2e/spark | \
	grep -vE '$(SPARK_SHORT)|$(WORKING_DAY)' | grep -E $(1) | LC_ALL=C sort | sed -n '$*~$(words $(SPARK_PARTS))p' | paste -sd'|'))$$')

.PHONY: $(foreach target,long lane-a lane-b,$(SPARK_PARTS:%=spark-$(target)-%))
$(SPARK_PARTS:%=spark-long-%): export HEARTH_E2E_SPARK_SMOKE := $(SPARK_SECOND)
$(SPARK_PARTS:%=spark-long-%): spark-long-%: build spark-tools install-spark $(TOOLS)/gotestsum
	@tools/install-spark.sh $(SPARK_SECOND)
	@$(MAKE) -C test/e2e --jobs 2 --keep-going spark-lane-a-$* spark-lane-b-$*

$(SPARK_PARTS:%=spark-lane-a-%): spark-lane-a-%:
	@$(call lane_test,'$(FIRST_LANE)')

$(SPARK_PARTS:%=spark-lane-b-%): spark-lane-b-%:
	@$(call lane_test,-v '$(FIRST_LANE)')

# ONLY is MODE/MODULE, such as job/rdd, connect or /catalog. The modes are job, switch and connect.
spark-doctests: build venv-tools install-spark $(TOOLS)/gotestsum ## compare PySpark's doctests with stock Spark (ONLY=mode/module, SPARK_VERSION=x)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) $(call spark_gotest,-run '^TestStandalone_SameDoctests$$/$(ONLY)')

spark-comet: build ## PySpark's doctests with --accelerator comet (ONLY=functions or dataframe)
	@HEARTH_E2E_SPARK=$(SPARK_VERSION) $(SPARK_TEST) -run '^TestComet_SameDoctests$$/$(ONLY)'

# ONLY is a subtest such as rpc or examples/wordcount.
# Spark's machine learning examples need NumPy. The oldest release runs only the probe.
spark-compat: build install-spark ## compare a probe and Spark's examples with Standalone (ONLY=subtest)
	@[ -d $(CACHE)/numpy ] || python3 -m pip install --quiet --target $(CACHE)/numpy numpy==2.2.6
	@tools/install-spark.sh $(firstword $(SPARK_VERSIONS))
	@HEARTH_E2E_STANDALONE=$(firstword $(SPARK_VERSIONS)) $(SPARK_TEST) -run '^TestStandalone_SameProbe$$/$(ONLY)'
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) $(SPARK_TEST) -run '^TestStandalone_Same(Probe|AsStock|Results)$$/$(ONLY)'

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
	HEARTH_SIM_FIRST_SEED=$$(date +%-j)00000 $(filter-out -v,$(STRESS)) -run '_(InvariantsAndTermination|EveryWaitEnds)$$' ./scheduler/preempt
	HEARTH_SIM_SEEDS=1 $(STRESS) -run '^TestSim(Scheduling|Accounting|Processes|Workers)_' ./test/testcluster
	$(STRESS) ./test/flood
	$(STRESS) ./gossip ./workerd/supervisor ./raftnode/store \
		-run 'TestPool_|TestGossip_RejoinOnNewPort|TestPdeathsig_SurvivesThreadChurn|TestOpen_ByteFlips'
	$(STRESS) -run '^TestSchedules_YearOfFaults' ./masterd/recurring
	$(E2E_TEST) -v -run 'TestBootstrap_|TestFailover_(LeaderKilled|FrozenLeader|PartitionedLeader|Checker|None)'
	$(E2E_TEST) -v $(call timeout,3h) -run '^(TestChurn_NoFileOrGoroutineLeaks|TestTLS_RenewalWithoutDowntime)$$'
