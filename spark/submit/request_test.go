package submit

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
)

func jar(props ...string) Request {
	r := Request{Resource: "hdfs://nn/app.jar", MainClass: "App", Properties: map[string]string{}}
	for _, p := range props {
		key, value, _ := strings.Cut(p, "=")
		r.Properties[key] = value
	}
	return r
}

func specOf(t *testing.T, r Request) model.JobSpec {
	t.Helper()
	spec, err := r.Spec([]string{"m1:7077", "m2:7078"})
	if err != nil {
		t.Fatal(err)
	}
	return spec
}

func TestSpec_DescribesDriver(t *testing.T) {
	t.Parallel()
	r := jar("spark.app.name=night\tly", "spark.master=spark://m1:6066", "spark.submit.deployMode=cluster",
		"spark.driver.host=laptop", "spark.driver.cores=2", "spark.driver.memory=600", "spark.driver.supervise=true",
		"spark.driver.resource.gpu.amount=2", "spark.driver.resource.fpga.amount=0", "spark.jars=a.jar,hdfs://nn/app.jar",
		"spark.hearth.driver.require=zone=a, disk=ssd", "spark.a:b= C:\\x y\né😀")
	r.Args, r.Env, r.User, r.selected = []string{"--day", "1"}, map[string]string{"A": "b"}, "ann", "4.0"
	r.Files = []model.File{{Name: "lib.py"}}
	want := model.JobSpec{
		Name: "night ly", Named: true, User: "ann", Kind: model.KindDriver, SparkSubmit: true, Supervise: true,
		Profile:         model.Profile{Cores: 2, MemoryMiB: 600 + 384, Overhead: model.Overhead{BaseMiB: 384}, Resources: map[string]int{"gpu": 2}},
		ExecutorProfile: model.Profile{Cores: 1, MemoryMiB: 1024 + 384, Overhead: model.Overhead{BaseMiB: 384}, Resources: map[string]int{}},
		ExecutorRequire: map[string]string{"spark/4.0": "true"},
		ProcessSpec: model.ProcessSpec{
			Require: map[string]string{"spark/4.0": "true", "zone": "a", "disk": "ssd"},
			Command: model.Command{
				Argv: strings.Fields("spark-submit --properties-file .hearth-spark.properties --class App hdfs://nn/app.jar --day 1"),
				Env:  []string{"A=b"},
			},
			SparkProperties: map[string]string{
				"spark.a:b": " C:\\x y\né😀", "spark.app.name": "night\tly", "spark.driver.cores": "2", "spark.driver.memory": "600m",
				"spark.driver.resource.fpga.amount": "0", "spark.driver.resource.gpu.amount": "2", "spark.driver.supervise": "true",
				"spark.hearth.driver.require": "zone=a, disk=ssd", "spark.jars": "a.jar", "spark.master": "spark://m1:7077,m2:7078",
				"spark.submit.deployMode": "cluster",
			},
			Files: []model.File{{Name: "lib.py"}},
		},
	}
	if diff := cmp.Diff(want, specOf(t, r)); diff != "" {
		t.Errorf("spec (-want +got):\n%s", diff)
	}
}

func TestSpec_Command(t *testing.T) {
	t.Parallel()
	for want, r := range map[string]Request{
		"s3a://b/etl.py x":           {Resource: "s3a://b/etl.py", Args: []string{"x"}},
		"--class App spark-internal": {MainClass: "App"},
		"/etl.py x":                  {Resource: "file:/etl.py", MainClass: submitClass, Args: []string{"/etl.py", "x"}},
	} {
		if got := strings.Join(specOf(t, r).Command.Argv[3:], " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// spark-submit names a Python application after the last segment of its URL.
func TestSpec_RedactsName(t *testing.T) {
	t.Parallel()
	if got := specOf(t, jar("spark.app.name=job.py?sig=hunter2")).Name; strings.Contains(got, "hunter2") {
		t.Errorf("name %q contains the signature", got)
	}
}

func TestSpec_ShortensName(t *testing.T) {
	t.Parallel()
	if got, want := specOf(t, jar("spark.app.name=x"+strings.Repeat("é", 200))).Name, "x"+strings.Repeat("é", 127); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSpec_DescribesExecutors(t *testing.T) {
	t.Parallel()
	spec := specOf(t, jar("spark.executor.cores=4", "spark.executor.memory=2g", "spark.executor.resource.gpu.amount=1",
		"spark.executorEnv.HEARTH_REQUIRE=zone=a"))
	want := []any{
		model.Profile{Cores: 4, MemoryMiB: 2048 + 384, Overhead: model.Overhead{BaseMiB: 384}, Resources: map[string]int{"gpu": 1}},
		map[string]string{"zone": "a", "spark/any": "true"},
	}
	if diff := cmp.Diff(want, []any{spec.ExecutorProfile, spec.ExecutorRequire}); diff != "" {
		t.Errorf("executors (-want +got):\n%s", diff)
	}
	for _, key := range []string{"spark.executor.cores", "spark.executor.memory", "spark.cores.max", executorRequireProperty} {
		_, err := jar(key + "=many").Spec([]string{"m1:7077"})
		if !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), key) {
			t.Errorf("got %v, want an error that names %s", err, key)
		}
	}
}

func TestSpec_SelectsDisconnectPolicy(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]bool{"": false, "keep": false, "singleton": true} {
		if got := specOf(t, jar(DisconnectProperty+"="+value)).Disconnect.Singleton(); got != want {
			t.Errorf("%q: singleton is %t, want %t", value, got, want)
		}
	}
}

func TestSpec_ReadsKillGrace(t *testing.T) {
	t.Parallel()
	if got := specOf(t, jar(KillGraceProperty+"=30s")).KillGraceMs; got != 30_000 {
		t.Errorf("got %d ms, want 30 s", got)
	}
}

func TestSpec_ReadsReplaceAndNotify(t *testing.T) {
	t.Parallel()
	spec := specOf(t, jar(ReplaceProperty+"=true", NotifyProperty+"=oncall", "spark.app.name=clicks"))
	if !spec.Replace || spec.Notify != "oncall" {
		t.Errorf("got replace %t and notify %q, want true and oncall", spec.Replace, spec.Notify)
	}
	for property, want := range map[string]string{
		ReplaceProperty + "=true":             "needs a name",
		NotifyProperty + "=oncall":            "needs a name",
		ReplaceProperty + "=maybe":            "must be true or false",
		"spark.hearth.driver.schedule=@daily": "hearth spark submit --schedule",
	} {
		if _, err := jar(property).Spec([]string{"m1:7077"}); !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", property, err, want)
		}
	}
	if err := CheckDefaults(map[string]string{RetriesProperty: "2"}); err == nil {
		t.Error("a default for retries is accepted, although it would supervise every driver")
	}
	if err := CheckDefaults(map[string]string{ReplaceProperty: "true"}); err == nil || !strings.Contains(err.Error(), "cannot have a default") {
		t.Errorf("a default for %s: got error %v", ReplaceProperty, err)
	}
}

// unusedCluster panics on any call but Close.
type unusedCluster struct{ Cluster }

func (unusedCluster) Close() error { return nil }

// spark-submit always sends a name. Two unrelated jobs in files called main.py must not replace each other.
func TestSubmit_ReplaceAndNotifyRejectTheDefaultName(t *testing.T) {
	t.Parallel()
	s := Service{
		Connect:  func(model.Secret, string) (Cluster, error) { return unusedCluster{}, nil },
		Masters:  func() []string { return []string{"m1:7077"} },
		Workers:  func() release.Workers { return nil },
		Defaults: func() map[string]string { return nil },
	}
	for name, r := range map[string]Request{
		"main.py": {Resource: "file:/jobs/main.py"},
		"a.Main":  {Resource: "file:/jobs/a.jar", MainClass: "a.Main"},
	} {
		for property, value := range map[string]string{ReplaceProperty: "true", NotifyProperty: "oncall"} {
			r.Properties = map[string]string{property: value, "spark.app.name": name}
			if _, _, err := s.Submit(t.Context(), "", "", r); !errors.Is(err, errNeedsName) {
				t.Errorf("%s with %s: got error %v, want %v", name, property, err, errNeedsName)
			}
		}
	}
}

func TestSpec_OmitsCredentials(t *testing.T) {
	t.Parallel()
	r := jar("spark.authenticate.secret=hunter2", "spark.launcher.secret=hunter2",
		"spark.ssl.keyPassword=hunter2", "spark.ssl.rpc.trustStorePassword=hunter2", "spark.ssl.rpc.keyStorePassword=${env:STORE}")
	r.Env = map[string]string{"HEARTH_TOKEN": "hunter2", "_SPARK_AUTH_SECRET": "hunter2", "_SPARK_SSL_RPC_KEY_PASSWORD": "hunter2"}
	r.Env["SPARK_WORKER_OPTS"] = "-Da=b -Dspark.authenticate.secret=hunter2"
	spec := specOf(t, r)
	if stored := fmt.Sprint(spec.Command, spec.SparkProperties); strings.Contains(stored, "hunter2") || !strings.Contains(stored, "${env:STORE}") {
		t.Errorf("got %s, want the reference and no password", stored)
	}
	if got, want := r.Warning(), "receive spark.ssl.keyPassword, spark.ssl.rpc.trustStorePassword;"; !strings.Contains(got, want) {
		t.Errorf("warning %q, want %q in it", got, want)
	}
}

func TestSpec_MaxRuntime(t *testing.T) {
	t.Parallel()
	if got := specOf(t, jar(MaxRuntimeProperty+"=90s")).MaxRuntimeMs; got != 90_000 {
		t.Errorf("got %d ms, want 90000", got)
	}
	for _, value := range []string{"90", "-1s", "1us"} {
		if _, err := jar(MaxRuntimeProperty + "=" + value).Spec([]string{"m1:7077"}); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%s: got %v, want ErrInvalid", value, err)
		}
	}
}

func TestSpec_RejectsInvalid(t *testing.T) {
	t.Parallel()
	for want, r := range map[string]Request{
		`spark.driver.cores="1.5"`:         jar("spark.driver.cores=1.5"),
		`spark.driver.memory="lots"`:       jar("spark.driver.memory=lots"),
		"must be between 0 and 63":         jar("spark.hearth.driver.retries=64"),
		`spark.driver.supervise="maybe"`:   jar("spark.driver.supervise=maybe"),
		`gpu.amount="-1"`:                  jar("spark.driver.resource.gpu.amount=-1"),
		`HEARTH_SPARK_VERSION="new"`:       jar(VersionProperty + "=new"),
		`driver.disconnect="once"`:         jar(DisconnectProperty + "=once"),
		`unknown property "spark.hearth.x`: jar("spark.hearth.x=1"),
		`driver.require "ssd"`:             jar(RequireProperty + "=ssd"),
		"spark.authenticate.secret is set": jar("spark.driver.extraJavaOptions=-Dspark.authenticate.secret=x"),
		"extraJavaOptions: a quote":        jar(`spark.driver.extraJavaOptions=-Da="b`),
		"set spark.driver.memory":          jar("spark.driver.extraJavaOptions=-Xmx16g"),
		"hearth spark properties":          jar(TokenProperty + "=x"),
		"HEARTH_TOKEN is set":              {MainClass: submitClass, Args: []string{"--conf", TokenProperty + "=x", "a.py"}},
		"must be a URL or a path":          {Resource: "--help"},
		"neither":                          {},
	} {
		if _, err := r.Spec([]string{"m1:7077"}); !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if _, err := jar().Spec(nil); err == nil || !strings.Contains(err.Error(), "--spark-port") {
		t.Errorf("without masters: got %v, want a hint at --spark-port", err)
	}
}

func TestInheritedEnv_KeepsWhatWasSent(t *testing.T) {
	t.Parallel()
	sent := map[string]string{"SPARK_STAGE": "test", "APP_ENV": "prod", "PATH": "/laptop", "SPARK_HOME": "/laptop", "HEARTH_TLS_DIR": "/laptop"}
	for filter, want := range map[string]map[string]string{
		"":      {"SPARK_STAGE": "test", "APP_ENV": "prod"},
		"false": {"SPARK_STAGE": "test", "APP_ENV": "prod"},
		"true":  {"SPARK_STAGE": "test"},
	} {
		if diff := cmp.Diff(want, InheritedEnv(sent, map[string]string{filterProperty: filter})); diff != "" {
			t.Errorf("filter %q (-want +got):\n%s", filter, diff)
		}
	}
}

func TestRequestID_IdentifiesOneSubmitter(t *testing.T) {
	t.Parallel()
	at := func(ms int64) Request { return jar(fmt.Sprint(submitTimeProperty, "=", ms), "spark.a=1", "spark.b=2") }
	id := func(r Request, token model.Secret, sender string) string {
		id, err := r.requestID(token, sender)
		if err != nil || model.ValidRequestID(id) != nil {
			t.Fatalf("request ID %q: %v", id, err)
		}
		return id
	}
	now := time.Now().UnixMilli()
	for _, tc := range []struct {
		name string
		a, b string
		same bool
	}{
		{"RPC to two masters", id(at(1), "", "h:1"), id(at(1), "", "h:1"), true},
		{"later process on the same port", id(at(1), "", "h:1"), id(at(2), "", "h:1"), false},
		{"concurrent process", id(at(1), "", "h:1"), id(at(1), "", "h:2"), false},
		{"another user", id(at(1), "a", "h:1"), id(at(1), "b", "h:1"), false},
		{"REST retry", id(at(now), "", ""), id(at(now), "", ""), true},
		{"copy of an old REST request", id(at(1), "", ""), id(at(1), "", ""), false},
		{"handwritten REST request", id(jar(), "", ""), id(jar(), "", ""), false},
	} {
		if got := tc.a == tc.b; got != tc.same {
			t.Errorf("%s: same ID is %t, want %t", tc.name, got, tc.same)
		}
	}
	if _, err := jar().requestID("", "h:1"); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("RPC without a submit time: got %v, want ErrInvalid", err)
	}
}

func TestSpec_AddsOverheadBySparksFormula(t *testing.T) {
	t.Parallel()
	for props, want := range map[string][2]int64{ // of the driver and an executor
		"spark.driver.memory=10g spark.memory.offHeap.size=1g":                      {11264, 1408},
		"spark.driver.memoryOverhead=0 spark.executor.memoryOverhead=100":           {1024, 1124},
		"spark.driver.memoryOverheadFactor=0.5 spark.executor.minMemoryOverhead=1m": {1536, 1126},
		"spark.memory.offHeap.enabled=true spark.memory.offHeap.size=2097152":       {1408, 1410},
		"spark.executor.pyspark.memory=4G spark.executor.memoryOverhead=4gb":        {1408, 9216},
	} {
		spec := specOf(t, jar(strings.Fields(props)...))
		if got := [2]int64{spec.Profile.MemoryMiB, spec.ExecutorProfile.MemoryMiB}; got != want {
			t.Errorf("%s: got %d MiB, want %d", props, got, want)
		}
	}
	for _, p := range []string{"memoryOverhead=-1", "memoryOverhead=9999999999t", "minMemoryOverhead=1x", "memoryOverheadFactor=NaN"} {
		if _, err := jar("spark.driver." + p).Spec([]string{"m:7077"}); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%s: got %v, want ErrInvalid", p, err)
		}
	}
}

func TestSpec_RefusesSecretsInExecutorOptions(t *testing.T) {
	t.Parallel()
	for value, refused := range map[string]bool{
		"${env:DB}": true, "${spark.db}": true, "${spark.alias}": true, "${env:KEY}": false, "${env:OTHER}": false, "${spark.loop}": false,
	} {
		_, err := jar(model.SparkSecretsProperty+"=DB=db,file:KEY=db,spark.db=db", "spark.alias=${env:DB}", "spark.loop=${spark.loop}",
			"spark.executor.extraJavaOptions=-Da="+value).Spec([]string{"m1:7077"})
		if errors.Is(err, model.ErrInvalid) != refused {
			t.Errorf("%s: got %v, want refused: %t", value, err, refused)
		}
	}
}
