# Run make -C test/bench for a list of targets.

include ../../tools/common.mk

## The benchmarks of docs/concepts/performance.md and RESULTS.md. PAIRS=n sets the number of rounds.

E2E         = ./test/bench/compare
PACKAGES   ?= ./...
COUNT      ?=
PAIRS      ?=
BENCH_DIR  ?= /var/tmp
SPARK_ROWS ?= 20000000
ETCD       := $(CACHE)/peers/etcd
POLICY     ?= fifo
BENCH       = ./test/bench/hearth-bench $@ --dir $(BENCH_DIR) --policy $(POLICY)
pairs       = $(or $(PAIRS),9)

go: $(TOOLS)/benchstat ## run Go's benchmarks (RUN=regexp, PACKAGES, COUNT=6)
	$(GO) test -run '^$$' -bench '$(or $(value RUN),.)' -benchmem -count $(or $(COUNT),6) $(PACKAGES) | tee $(CACHE)/bench.txt
	$(TOOLS)/benchstat $(CACHE)/bench.txt

.PHONY: $(ETCD)
$(ETCD):
	@rm -f $@
	-$(GO) -C test/bench/peers build -o $@ ./etcd

failover: build $(ETCD) ## leader failover, against etcd
	HEARTH_BENCH_ETCD=$(ETCD) HEARTH_BENCH_PAIRS=$(pairs) $(E2E_TEST) -v -run '^TestFailover_ComparedWithEtcd$$'

place: build $(ETCD) ## placements, against etcd
	$(GO) run $(BENCH) --pairs $(pairs) --etcd "$$(ls $(ETCD) 2>/dev/null)"

SECURE ?=

# The clients get CPU 1, and the masters share CPU 0.
burst: build $(ETCD) ## bursts of clients and one user's floods (SECURE=1 uses TLS and tokens)
	$(GO) run -exec 'taskset -c 1' $(BENCH) --pairs $(or $(PAIRS),3) --etcd "$$(ls $(ETCD) 2>/dev/null)" $(if $(SECURE),--secure)

run: build ## shell tasks, against GNU parallel
	$(GO) run $(BENCH) --pairs $(pairs)

# Slurm has fixed ports, so this runs in its own network namespace. It needs root.
array: build netns-tools ## job arrays, against Slurm; needs root
	@$(call need,slurmctld slurmd sbatch munged,slurmctld slurmd slurm-client munge)
	$(GO) run -exec $(ROOT)/tools/isolate.sh $(BENCH) --pairs $(pairs)

scale: build ## 50 to 2,000 workers
	$(GO) run $(BENCH) --plot docs/images/scale.svg

width: POLICY = fair
width: build ## commands on large inputs; needs root (ONLY=download, array, unchanged, grep or queue)
	$(GO) run $(BENCH) --pairs $(or $(PAIRS),5) --only '$(ONLY)'

TRACE ?=

replay: POLICY = fair
replay: build ## waits, against EASY backfilling (TRACE=absolute path)
	@test -f "$(TRACE)" || { echo "set TRACE to the absolute path of an SWF file; see test/bench/RESULTS.md" >&2; exit 1; }
	$(GO) run $(BENCH) --trace "$(TRACE)"

spark: build netns-tools install-spark ## against Standalone; needs root (ONLY=job, recovery or relaunch)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),5) HEARTH_BENCH_ROWS=$(SPARK_ROWS) \
		$(SPARK_TEST) -run '^TestStandalone_Benchmark$$/$(ONLY)'

GREEDY_ROWS ?= 10000000

greedy: build netns-tools install-spark ## a query beside hogs; needs root and cgroup v1 (ONLY=hearth or standalone)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),3) HEARTH_BENCH_ROWS=$(GREEDY_ROWS) \
		$(SPARK_TEST) -run '^TestGreedy_Benchmark$$/$(ONLY)'

connect: build rig-tools install-spark ## Spark Connect through a master; needs root (ONLY=start, queries or width)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),5) $(SPARK_TEST) -run '^TestConnect_Benchmark$$/$(ONLY)'

thrift: build rig-tools install-spark ## a BI tool's queries through a master, against Spark's Thrift server; needs root
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),5) $(SPARK_TEST) -run '^TestThrift_Benchmark$$'

SHARING ?=

history: build install-spark ## archiving, and a finished job's Spark UI (ONLY=archiving or ui; SHARING=false skips class sharing)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),5) HEARTH_BENCH_ROWS=$(SPARK_ROWS) \
		HEARTH_BENCH_SHARING=$(SHARING) $(SPARK_TEST) -run '^TestHistory_Benchmark$$/$(ONLY)'

jit: build install-spark ## a five-minute SQL job with Hearth's JIT thresholds and with the JVM's
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) $(SPARK_TEST) -run '^TestJIT_Benchmark$$'

parallelism: build install-spark ## jobs with no number of partitions, against Standalone (ONLY=rdd, files, shuffle or small)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),3) \
		$(SPARK_TEST) -run '^TestParallelism_Benchmark$$/$(ONLY)'

short: build install-spark ## jobs of a few rows, against Standalone (ONLY=sales, range, rdd, sql or cores)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),3) \
		$(SPARK_TEST) -run '^TestShort_Benchmark$$/$(ONLY)'

python: build rig-tools install-spark ## --requirements, against a packed and a preinstalled environment
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),5) $(SPARK_TEST) -run '^TestPython_Benchmark$$'

dev: build venv-tools install-spark ## hearth dev and a notebook's first result, against a local SparkSession
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),3) $(SPARK_TEST) -run '^TestDev_Benchmark$$'

edit: build venv-tools install-spark ## from an edit in a notebook's project to a UDF's result
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),5) $(SPARK_TEST) -run '^TestEdit_Benchmark$$'

project: build venv-tools install-spark ## a Python project after an edit, against the unchanged project
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),5) $(SPARK_TEST) -run '^TestProject_Benchmark$$'

.PHONY: install-yarn tpch-tools
install-yarn:
	@$(call need,mvn,maven)
	@tools/install-yarn.sh $(CACHE)/peers/yarn

# YARN runs with the Hadoop client that this release includes.
yarn busy memory: SPARK_VERSION = $(SPARK_NEWEST)

yarn: build install-spark install-yarn ## preemption, against YARN
	@HEARTH_BENCH_YARN=$(CACHE)/peers/yarn HEARTH_BENCH_SPARK=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),3) \
		$(SPARK_TEST) -run '^TestYARN_Benchmark$$'

busy: build install-spark install-yarn ## Spark jobs that share a cluster (ONLY=small or shuffle)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),3) HEARTH_BENCH_YARN=$(CACHE)/peers/yarn \
		$(SPARK_TEST) -run '^TestBusy_Benchmark$$/$(ONLY)'

harm: build install-spark ## jobs beside long tasks (ONLY=one, three or cpu)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),3) \
		$(SPARK_TEST) -run '^TestHarm_Benchmark$$/$(ONLY)'

TPCH_SCALE ?= 1

tpch-tools: rig-tools
	@$(call need,mvn unzip,maven unzip)

tpch: build tpch-tools install-spark ## TPC-H with no settings (TPCH_SCALE=1)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),3) HEARTH_BENCH_SCALE=$(TPCH_SCALE) \
		$(SPARK_TEST) -run '^TestTPCH_Benchmark$$/$(ONLY)'

sql: build tpch-tools install-spark ## hearth sql, against spark-sql and Beeline (ONLY=start, csv or tpch)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),3) HEARTH_BENCH_SCALE=$(TPCH_SCALE) \
		$(SPARK_TEST) -run '^TestSQL_Benchmark$$/$(ONLY)'

comet: build tpch-tools ## --accelerator comet, against Standalone and plain Spark (ONLY=tpch, tpcds or sales; TPCH_SCALE=1)
	@HEARTH_BENCH_PAIRS=$(or $(PAIRS),3) HEARTH_BENCH_SCALE=$(TPCH_SCALE) $(SPARK_TEST) -run '^TestComet_Benchmark$$/$(ONLY)'

memory: build tpch-tools install-spark install-yarn ## a heap that borrows, against fixed ones; needs root (ONLY=cost or jobs)
	@HEARTH_E2E_STANDALONE=$(SPARK_VERSION) HEARTH_BENCH_PAIRS=$(or $(PAIRS),5) HEARTH_BENCH_SCALE=$(TPCH_SCALE) \
		HEARTH_BENCH_YARN=$(CACHE)/peers/yarn $(SPARK_TEST) -run '^TestMemory_Benchmark$$/$(ONLY)'
