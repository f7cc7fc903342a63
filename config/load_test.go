package config

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hearthd/hearth/model"
	"github.com/spf13/pflag"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// loadFixture loads a fixture with the loader selected by its file name prefix.
func loadFixture(path string) error {
	kind, _, _ := strings.Cut(filepath.Base(path), "-")
	var err error
	switch kind {
	case "master":
		_, _, err = LoadMaster(path, nil, nil)
	case "worker":
		_, _, err = LoadWorker(path, nil, nil)
	case "client":
		_, _, err = LoadClient(path, nil, nil)
	default:
		err = errors.New("a fixture begins with master-, worker- or client-")
	}
	return err
}

func TestLoad_GoodFixtures(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.good.hcl")
	if err != nil || len(paths) == 0 {
		t.Fatalf("got %d fixtures and error %v, want some", len(paths), err)
	}
	for _, path := range paths {
		if err := loadFixture(path); err != nil {
			t.Errorf("%s: got error %v, want none", path, err)
		}
	}
}

// Each bad fixture lists all expected problems in "# want: " lines.
func TestLoad_BadFixtures(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.bad.hcl")
	if err != nil || len(paths) == 0 {
		t.Fatalf("got %d fixtures and error %v, want some", len(paths), err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			src, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			var want, got []string
			for line := range strings.Lines(string(src)) {
				if text, ok := strings.CutPrefix(strings.TrimSpace(line), "# want: "); ok {
					want = append(want, text)
				}
			}
			var problems *Error
			if err := loadFixture(path); !errors.As(err, &problems) {
				t.Fatalf("got error %v, want an *Error", err)
			}
			for _, p := range problems.Problems {
				got = append(got, strings.TrimPrefix(p.String(), "testdata/"))
			}
			slices.Sort(want)
			slices.Sort(got)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("problems (-want +got):\n%s", diff)
			}
		})
	}
}

func TestLoadMaster_AllKeys(t *testing.T) {
	got, warnings, err := LoadMaster("testdata/master-full.good.hcl", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := MasterConfig{
		DataDir: "/var/lib/hearth/master",
		Network: MasterNetwork{
			Network:  Network{Bind: "10.0.0.1", Advertise: "master-1.example.com", GRPCPort: 17070, SerfPort: 17072},
			RaftPort: 17071,
		},
		InitialPolicy: model.PolicyFair,
		Raft:          Raft{BootstrapExpect: 3, Preset: PresetWAN, SnapshotThreshold: 8192, SnapshotInterval: 2 * time.Minute},
		Gossip: Gossip{
			Join: []string{"master-2.example.com:7072", "10.0.0.3:7000", "[fd00::3]:7072", "[fd00::4]:7001"}, KeyFile: "/etc/hearth/gossip.key",
		},
		HTTP:   HTTP{ClientAuth: ClientAuthOptional, CertFile: "/ui.pem", KeyFile: "/ui-key.pem"},
		Access: Access{Tokens: TokensRequired},
		OIDC: OIDC{
			Issuer: "https://id.example.org", ClientID: "hearth", ClientSecretFile: "/oidc.secret", CAFile: "/id.pem",
			Scopes: []string{"groups", "profile"}, NameClaim: "email", GroupsClaim: "roles", TokenLifetime: model.Day,
			Roles:  map[string]model.Role{"cn=analysts,ou=groups": model.RoleSubmitter, "/platform": model.RoleOperator},
			Groups: map[string]string{"cn=analysts,ou=groups": "analysts"}, StripDomains: []string{"example.org"},
		},
		TLS: TLS{Dir: "/etc/hearth/tls", CAFile: "/etc/hearth/ca.pem", CertFile: "/etc/hearth/master.pem", KeyFile: "/etc/hearth/master.key"},
		Scheduler: Scheduler{
			WorkerFailedTimeout: 8 * time.Second, WorkerUnreachableTimeout: 2 * time.Minute, SingletonLease: 20 * time.Second,
		},
		Uploads: Uploads{Dir: "/srv/uploads", UserQuotaMiB: 1024, Retention: 48 * time.Hour},
		Archive: Archive{
			Store: "s3://logs/prod", S3Endpoint: "http://s3.example.org:8333", Retention: 30 * model.Day, UserQuotaMiB: 4096,
		},
		Spark: MasterSpark{
			Port: SparkPort{Number: DefaultSparkPort}, SecretFile: "/etc/hearth/spark.secret",
			RESTPort: SparkPort{Number: DefaultSparkRESTPort, Off: true}, ReverseProxy: true, ReverseProxyPort: SparkPort{Number: 9090, Explicit: true},
			HistoryMemoryMiB: 2048, HistoryIdleTimeout: 5 * time.Minute,
			Connect: SparkConnect{
				Port: SparkPort{Number: 15002, Explicit: true}, Version: "4.3", PropertiesFile: "/etc/hearth/connect.conf",
				IdleTimeout: 2 * time.Hour, YieldAfter: 20 * time.Minute, StartTimeout: 3 * time.Minute,
			},
		},
		Log: Log{Level: "debug", Format: "json"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("configuration (-want +got):\n%s", diff)
	}
	if len(warnings) != 0 {
		t.Errorf("got warnings %q, want none", warnings)
	}
}

func TestLoadWorker_AllKeys(t *testing.T) {
	got, _, err := LoadWorker("testdata/worker-full.good.hcl", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := DefaultWorker()
	want.DataDir = "/var/lib/hearth/worker"
	want.Network = Network{Bind: "::1"}
	want.Gossip = Gossip{Join: []string{"master-1:7072"}, KeyFile: "/etc/hearth/gossip.key"}
	want.HTTP.ClientAuth = ClientAuthOptional
	want.Worker = Worker{
		Masters: []string{"master-1:7070", "master-2:17070"}, Cores: 16, MemoryMiB: 1536,
		Resources: model.Resources{"gpu": {"0", "1"}, "fpga": {"f1"}},
		Labels:    map[string]string{"zone": "a", "disk": "ssd"},
		WorkDir:   "/scratch/hearth", WorkBudgetMiB: 40 << 10, ArtifactCacheMiB: 512, RunAs: "hearth-jobs",
		Python:        WorkerPython{UV: "/opt/uv", Index: "https://pypi.example.org/simple", CacheMiB: 1024},
		SharedAccount: true, Sandbox: true, MinUID: 500, PassEnv: []string{"AWS_*", "SITE"},
		HealthCommand: "mountpoint /data",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("configuration (-want +got):\n%s", diff)
	}
}

func TestLoadWorker_ResourcesFile(t *testing.T) {
	got, _, err := LoadWorker("testdata/worker-resources-file.good.hcl", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := model.Resources{"fpga": {"f1"}, "gpu": {"0", "1"}}
	if diff := cmp.Diff(want, got.Worker.Resources); diff != "" {
		t.Errorf("resources (-want +got):\n%s", diff)
	}
}

func TestLoadMaster_Defaults(t *testing.T) {
	got, warnings, err := LoadMaster("", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := DefaultMaster()
	if want.DataDir, err = filepath.Abs(want.DataDir); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("configuration (-want +got):\n%s", diff)
	}
	if len(warnings) != 1 || !strings.Contains(warnings[0], "single master") {
		t.Errorf("got warnings %q, want the one about a single master", warnings)
	}
}

func TestLoadWorker_Defaults(t *testing.T) {
	got, warnings, err := LoadWorker("", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"127.0.0.1:7070"}, got.Worker.Masters); diff != "" {
		t.Errorf("masters (-want +got):\n%s", diff)
	}
	if !filepath.IsAbs(got.DataDir) || got.Worker.WorkDir != filepath.Join(got.DataDir, "work") {
		t.Errorf("got data_dir %q and work_dir %q, want absolute ones, the second in the first", got.DataDir, got.Worker.WorkDir)
	}
	if len(warnings) != 0 {
		t.Errorf("got warnings %q, want none", warnings)
	}
}

// masterFlags parses arguments as `hearth master` does.
func masterFlags(t *testing.T, args ...string) *pflag.FlagSet {
	t.Helper()
	fs := pflag.NewFlagSet("master", pflag.ContinueOnError)
	BindMasterFlags(fs)
	if err := fs.Parse(args); err != nil {
		t.Fatal(err)
	}
	return fs
}

func TestLoad_Precedence(t *testing.T) {
	path := filepath.Join(t.TempDir(), "m.hcl")
	text := "network {\n  grpc_port = 1001\n  raft_port = 1002\n  serf_port = 1003\n}\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	env := []string{
		"HEARTH_CONFIG_NETWORK_RAFT_PORT=2002", "HEARTH_CONFIG_NETWORK_SERF_PORT=2003",
		"HEARTH_CONFIG_WORKER_CORES=4", "HEARTH_MASTERS=m1", "PATH=/bin",
	}
	got, _, err := LoadMaster(path, env, masterFlags(t, "--serf-port=3003"))
	if err != nil {
		t.Fatal(err)
	}
	want := MasterNetwork{Network: Network{Bind: "127.0.0.1", GRPCPort: 1001, SerfPort: 3003, HTTPPort: 8080}, RaftPort: 2002}
	if diff := cmp.Diff(want, got.Network); diff != "" {
		t.Errorf("network (-want +got):\n%s", diff)
	}
}

func TestLoad_ProblemsIncludeSource(t *testing.T) {
	env := []string{"HEARTH_CONFIG_RAFT_PRESET=slow", "HEARTH_CONFIG_NETWORK_BINDS=x", "HEARTH_CONFIG_DATA_DIR=", "HEARTH_CONFIG_CLUSTER_MAX_DRIVERS=1"}
	_, _, err := LoadMaster("", env, masterFlags(t, "--grpc-port=x", "--join=a,b", "--join=c:d"))
	want := `configuration: 6 problems
  HEARTH_CONFIG_RAFT_PRESET: raft.preset "slow": must be one of lan, fast, wan
  HEARTH_CONFIG_CLUSTER_MAX_DRIVERS: no such key; change it in the running cluster with hearth settings set max_drivers=VALUE
  HEARTH_CONFIG_NETWORK_BINDS: no such key; did you mean HEARTH_CONFIG_NETWORK_BIND?
  --grpc-port: network.grpc_port "x": must be a port between 1 and 65535, or 0 to let the kernel choose
  --join: gossip.join "a,b,c:d": the port of "c:d" must be between 1 and 65535
  HEARTH_CONFIG_DATA_DIR: data_dir: must not be empty`
	if err == nil || err.Error() != want {
		t.Errorf("got\n%v\nwant\n%s", err, want)
	}
}

func TestLoad_ListsAndMappings(t *testing.T) {
	want := Worker{
		Masters:   []string{"a:7070", "b:1"},
		Resources: model.Resources{"gpu": {"0", "1"}, "fpga": {"f"}},
		Labels:    map[string]string{"zone": "a", "disk": "ssd"},
		WorkDir:   "/w", WorkBudgetMiB: DefaultWorkBudgetMiB, ArtifactCacheMiB: DefaultArtifactCacheMiB, MinUID: DefaultMinUID,
		Python: WorkerPython{CacheMiB: DefaultPythonCacheMiB, SparkPackages: true},
	}
	fs := pflag.NewFlagSet("worker", pflag.ContinueOnError)
	BindWorkerFlags(fs)
	args := []string{
		"--masters=a", "--masters=b:1", "--offer-resource=gpu=0,1", "--offer-resource=fpga=f",
		"--label=zone=a", "--label=disk=ssd", "--work-dir=/w",
	}
	if err := fs.Parse(args); err != nil {
		t.Fatal(err)
	}
	byFlags, _, err := LoadWorker("", nil, fs)
	if err != nil {
		t.Fatal(err)
	}
	byEnv, _, err := LoadWorker("", []string{
		"HEARTH_CONFIG_WORKER_MASTERS=a,b:1", "HEARTH_CONFIG_WORKER_RESOURCES=gpu=0,1;fpga=f",
		"HEARTH_CONFIG_WORKER_LABELS=zone=a,disk=ssd", "HEARTH_CONFIG_WORKER_WORK_DIR=/w",
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, byFlags.Worker); diff != "" {
		t.Errorf("by flags (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(want, byEnv.Worker); diff != "" {
		t.Errorf("by environment (-want +got):\n%s", diff)
	}
}

func TestLoadClient_Masters(t *testing.T) {
	flags := func(args ...string) *pflag.FlagSet {
		fs := pflag.NewFlagSet("client", pflag.ContinueOnError)
		BindClientFlags(fs)
		if err := fs.Parse(args); err != nil {
			t.Fatal(err)
		}
		return fs
	}
	for _, test := range []struct {
		name string
		env  []string
		fs   *pflag.FlagSet
		want []string
	}{
		{"on loopback by default with TLS", []string{"HEARTH_TLS_DIR=tls"}, nil, []string{"127.0.0.1:7070"}},
		{"in HEARTH_MASTERS", []string{"HEARTH_MASTERS=a,b:1"}, flags(), []string{"a:7070", "b:1"}},
		{"long variable overrides short", []string{"HEARTH_CONFIG_CLIENT_MASTERS=c", "HEARTH_MASTERS=a"}, flags(), []string{"c:7070"}},
		{"flag overrides environment", []string{"HEARTH_MASTERS=a"}, flags("--masters", "d,e"), []string{"d:7070", "e:7070"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			got, _, err := LoadClient("", test.env, test.fs)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(test.want, got.Masters); diff != "" {
				t.Errorf("masters (-want +got):\n%s", diff)
			}
		})
	}
}

func TestLoadMaster_Warnings(t *testing.T) {
	for _, test := range []struct {
		name string
		args []string
		want string
	}{
		{
			"an even number of masters",
			[]string{"--bootstrap-expect=4", "--join=m2"},
			"bootstrap_expect is 4: 4 masters tolerate no more failures than 3; use an odd number",
		},
		{
			"explicitly insecure",
			[]string{"--bootstrap-expect=1", "--bind=10.0.0.1", "--allow-insecure"},
			"listening on 10.0.0.1 without TLS: anyone who reaches this address can run code on the cluster",
		},
		{"explicit single master", []string{"--bootstrap-expect=1"}, ""},
		{
			"optional tokens on a network",
			[]string{"--bootstrap-expect=1", "--bind=10.0.0.1", "--tls-dir=tls"},
			`access.tokens is not "required": every client certificate grants operator access; require tokens on all masters for per-user roles`,
		},
		{"optional tokens on loopback", []string{"--bootstrap-expect=1", "--tls-dir=tls"}, ""},
		{"required tokens", []string{"--bootstrap-expect=1", "--bind=10.0.0.1", "--tls-dir=tls", "--tokens=required"}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			_, warnings, err := LoadMaster("", nil, masterFlags(t, test.args...))
			if err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(warnings, "\n"); got != test.want {
				t.Errorf("got warnings %q, want %q", got, test.want)
			}
		})
	}
}

func TestLoad_MissingOrOversizedFile(t *testing.T) {
	large := filepath.Join(t.TempDir(), "large.hcl")
	if err := os.WriteFile(large, make([]byte, MaxFileBytes+1), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{large, large + ".missing"} {
		_, _, err := LoadMaster(path, nil, nil)
		var problems *Error
		if !errors.As(err, &problems) || problems.Problems[0].Source != path {
			t.Errorf("got error %v, want one problem of %s", err, path)
		}
	}
}

func TestLoadWorker_OtherAccountsCanEnterDefaultWorkDir(t *testing.T) {
	const inside, beside, tls = "/srv/w/work", "/srv/w-work", "tls { dir = \"/tls\" }\n"
	withTLS := inside
	if os.Geteuid() == 0 {
		withTLS = beside
	}
	for src, want := range map[string]string{
		"": inside, tls: withTLS, tls + "worker { shared_account = true }": inside, `worker { run_as = "jobs" }`: beside,
	} {
		c, _, err := loadWorker([]byte("data_dir = \"/srv/w/\"\n"+src), "worker.hcl", nil, nil)
		if err != nil || c.Worker.WorkDir != want {
			t.Errorf("%q: got %q, %v; want %q", src, c.Worker.WorkDir, err, want)
		}
	}
}

func TestLoadMaster_TestKeysHaveOnlyTestVariables(t *testing.T) {
	got, _, err := LoadMaster("", []string{
		"HEARTH_TEST_RAFT_SNAPSHOT_THRESHOLD=128", "HEARTH_TEST_RAFT_SNAPSHOT_INTERVAL=10s", "HEARTH_TEST_SPARK_CONNECT_START_TIMEOUT=3s",
		"HEARTH_TEST_RAFT_PRESET=fast", "HEARTH_TEST_TIMED=1",
	}, nil)
	want := Raft{BootstrapExpect: 1, Preset: PresetLAN, SnapshotThreshold: 128, SnapshotInterval: 10 * time.Second}
	if err != nil || got.Raft != want || got.Spark.Connect.StartTimeout != 3*time.Second {
		t.Errorf("got %+v, %+v and error %v, want %+v and a start timeout of 3s", got.Raft, got.Spark.Connect, err, want)
	}
	for _, k := range masterTestKeys(&got) {
		if _, _, err := LoadMaster("", []string{k.envName() + "=" + k.value.text()}, nil); err == nil {
			t.Errorf("%s is accepted", k.envName())
		}
	}
}

func TestLoadWorker_SparkHomeFlagHoldsOnePath(t *testing.T) {
	fs := pflag.NewFlagSet("worker", pflag.ContinueOnError)
	BindWorkerFlags(fs)
	if err := fs.Parse([]string{"--spark-home=/a,b", "--spark-home=/c"}); err != nil {
		t.Fatal(err)
	}
	got, _, err := LoadWorker("", nil, fs)
	if want := []string{"/a,b", "/c"}; err != nil || !slices.Equal(got.Spark.Homes, want) {
		t.Errorf("got %q and error %v, want %q", got.Spark.Homes, err, want)
	}
}

func TestLoad_NoBreakSpacesOutsideStrings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "hearth.hcl")
	if err := os.WriteFile(path, []byte("\u00a0data_dir\u00a0=\u00a0\"/a\u00a0b\""), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := readFile(path); string(got) != " data_dir = \"/a\u00a0b\"" {
		t.Errorf("got %q, %v", got, err)
	}
}
