package message_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/javaser"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
)

func decode[T any](t *testing.T, content []byte) T {
	t.Helper()
	v, err := message.Decode(content)
	m, ok := v.(T)
	if !ok {
		t.Fatalf("got %T, %v; want %T", v, err, m)
	}
	return m
}

func check(t *testing.T, name string, got, want any) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", name, diff)
	}
}

// edit returns a captured message in which the field at a dotted path is replaced by change's result.
func edit(capture, path string, change func(old any) any) []byte {
	root, _ := javaser.Unmarshal(sparktest.Content(capture))
	o, names := root.(*javaser.Object), strings.Split(path, ".")
	for _, name := range names[:len(names)-1] {
		o = o.Fields[name].(*javaser.Object)
	}
	last := names[len(names)-1]
	o.Fields[last] = change(o.Fields[last])
	return javaser.Marshal(root)
}

func to(v any) func(any) any { return func(any) any { return v } }

func withUID(uid int64) func(any) any {
	return func(old any) any {
		old.(*javaser.Object).Class.UID = uid
		return old
	}
}

func TestDecode_Captures(t *testing.T) {
	nonHeap := map[string]int{message.MemoryOverhead: 1024, message.OffHeap: 1024}
	small := []message.Target{{Profile: message.Profile{Cores: 1, MemoryMiB: 512, NonHeapMiB: map[string]int{message.OffHeap: 0}}}}
	profiles := message.RequestExecutors{App: "a", Targets: []message.Target{
		{Profile: message.Profile{Cores: 2, MemoryMiB: 2048, NonHeapMiB: nonHeap, Resources: map[string]int{"gpu": 2}}, Total: 3},
		{Profile: message.Profile{ID: 1, TaskOnly: true}, Total: 1},
	}}
	submit := func(scala string) message.RequestSubmitDriver {
		return message.RequestSubmitDriver{
			JarURL: "j", MemoryMiB: 1, Cores: 2, Supervise: true, Resources: map[string]int{"gpu": 2}, Scala: scala,
			Command: message.Command{
				MainClass: "Main", Args: []string{"a\x00😀é"}, LibraryPath: []string{"x"}, JavaOpts: []string{"o"},
				Env: map[string]string{"a": "1", "b": "2"},
			},
		}
	}
	for name, want := range map[string]any{
		"4.0.1/Boolean":                       true,
		"3.5.6/KillExecutors":                 message.KillExecutors{App: "app-20261130063855-0001", Executors: []string{"0", "1"}},
		"3.5.10/KillExecutors-vector":         message.KillExecutors{App: "a", Executors: []string{"1", "2"}},
		"4.3.0/KillExecutors":                 message.KillExecutors{App: "app-20261130064425-0001", Executors: []string{"1"}},
		"3.5.6/RequestExecutors":              message.RequestExecutors{App: "app-20261130065707-0001", Targets: small},
		"4.3.0/RequestExecutors":              message.RequestExecutors{App: "app-20261130065559-0001", Targets: small},
		"3.5.10/RequestExecutors-profiles":    profiles,
		"4.0.5/RequestExecutors-profiles":     profiles,
		"3.5.10/RequestExecutors-empty":       message.RequestExecutors{App: "a"},
		"4.0.5/RequestExecutors-empty":        message.RequestExecutors{App: "a"},
		"3.5.10/RequestSubmitDriver-gpu":      submit("2.12"),
		"4.0.5/RequestSubmitDriver-gpu":       submit("2.13"),
		"4.0.1/UnregisterApplication":         message.UnregisterApplication{App: "app-20261130065056-0001"},
		"4.0.1/MasterChangeAcknowledged":      message.MasterChangeAcknowledged{App: "app-20261130062834-0001"},
		"4.0.5/MasterChangeAcknowledged-null": message.MasterChangeAcknowledged{},
		"4.0.1/RequestDriverStatus":           message.RequestDriverStatus{Driver: "driver-20261130065511-0003"},
		"4.0.5/RequestKillDriver":             message.RequestKillDriver{Driver: "d"},
	} {
		check(t, name, decode[any](t, sparktest.Content(name)), want)
	}
}

func TestDecode_RegisterApplication(t *testing.T) {
	for _, tc := range []struct {
		capture string
		build   model.SparkBuild
		driver  message.Address
		initial int
	}{
		{"3.5.6/RegisterApplication", model.Spark35, message.Address{Host: "localhost", Port: 37947}, 0},
		{"3.5.6/RegisterApplication-dynamic", model.Spark35, message.Address{Host: "127.0.0.2", Port: 17300}, 0},
		{"4.0.1/RegisterApplication", model.Spark40, message.Address{Host: "localhost", Port: 41379}, -1},
		{"4.3.0/RegisterApplication-dynamic", model.Spark43, message.Address{Host: "127.0.0.2", Port: 17300}, 0},
	} {
		got := decode[message.RegisterApplication](t, sparktest.Content(tc.capture))
		c := got.Command
		check(t, tc.capture,
			[]any{c.MainClass, len(c.Args), c.Args[3], c.Env["SPARK_USER"], strings.Contains(strings.Join(c.JavaOpts, " "), "--add-opens")},
			[]any{"org.apache.spark.executor.CoarseGrainedExecutorBackend", 14, "{{EXECUTOR_ID}}", "root", true})
		check(t, tc.capture+" has an event log", strings.HasPrefix(got.EventLogDir, "file:/"), strings.HasSuffix(tc.capture, "-dynamic"))
		got.Command, got.DriverRef, got.EventLogDir = message.Command{}, nil, ""
		check(t, tc.capture, got, message.RegisterApplication{
			Name: "go-proto", User: "root", InitialExecutors: tc.initial,
			Profile: message.Profile{Cores: 1, MemoryMiB: 512, NonHeapMiB: map[string]int{message.OffHeap: 0}}, Driver: tc.driver, Build: tc.build,
			TaskCores: 1,
		})
	}
}

func TestDecode_SubmitterEnvironment(t *testing.T) {
	for version, want := range map[string]int{"3.5.6": 11, "4.0.1": 11, "4.3.0": 2} {
		got := decode[message.RequestSubmitDriver](t, sparktest.Content(version+"/RequestSubmitDriver"))
		check(t, version, []any{len(got.Command.Env), got.Command.Env["SPARK_SCALA_VERSION"]}, []any{want, got.Scala})
	}
}

func TestDecode_UnknownBuild(t *testing.T) {
	const capture = "4.0.1/RegisterApplication"
	if got := decode[message.RegisterApplication](t, edit(capture, "appDescription.defaultProfile", withUID(1))); got.Build != "" {
		t.Errorf("got build %q, want none", got.Build)
	}
	ref := decode[message.RegisterApplication](t, edit(capture, "driver.endpointAddress", withUID(1))).DriverRef
	if _, err := message.DialectOf(ref); err == nil {
		t.Error("DialectOf accepted an unknown serialVersionUID")
	}
	probe := javaser.New("org.apache.spark.rpc.netty.RpcEndpointVerifier$CheckExistence", 1, javaser.String("name", "Master"))
	if got := decode[message.CheckExistence](t, javaser.Marshal(probe)); !got.Dialect.IsZero() || got.Name != "Master" {
		t.Errorf("got %+v, want Master and a zero dialect", got)
	}
}

func TestDecode_Rejects(t *testing.T) {
	const register, env = "4.0.1/RegisterApplication", "appDescription.command.environment"
	unknown := javaser.New("scala.collection.immutable.Queue", 0)
	cycle := javaser.New("scala.collection.immutable.Map$WithDefault", 0, javaser.Ref("underlying", "Map", nil))
	cycle.Fields["underlying"] = cycle
	dropLast := func(old any) any {
		o := old.(*javaser.Object)
		o.Extra = o.Extra[:len(o.Extra)-1]
		return o
	}
	// Each of 1000 targets shares one profile with a 10 kB resource name.
	shared, _ := javaser.Unmarshal(sparktest.RequestExecutors("a", message.Target{
		Profile: message.Profile{Resources: map[string]int{strings.Repeat("x", 10_000): 1}},
	}))
	targets := shared.(*javaser.Object).Fields["resourceProfileToTotalExecs"].(*javaser.Object)
	targets.Extra[0] = []byte{0, 0, 1000 >> 8, 1000 & 0xff}
	for range 999 {
		targets.Extra = append(targets.Extra, targets.Extra[1])
	}
	spark33 := javaser.New("org.apache.spark.deploy.ApplicationDescription", 0, javaser.Int("memoryPerExecutorMB", 1024))

	for _, tc := range []struct {
		name    string
		content []byte
		want    string
	}{
		{"unknown message", sparktest.Content("4.0.1/WorkerRemoved"), "DeployMessages$WorkerRemoved"},
		{"not an object", javaser.Marshal("text"), "want an object"},
		{"Spark 3.3", edit(register, "appDescription", to(spark33)), "3.4 or newer"},
		{"unknown Seq", edit(register, "appDescription.command.javaOpts", to(unknown)), "Queue"},
		{"unknown Map", edit(register, env, to(unknown)), "Queue"},
		{"null Seq", edit(register, "appDescription.command.javaOpts", to(nil)), "null"},
		{"cyclic Map", edit(register, env, to(cycle)), "not a supported Map"},
		{"short Map", edit(register, env, dropLast), "size 2 has 1"},
		{"odd Map", edit("3.5.6/RegisterApplication", env, dropLast), "without a value"},
		{"unterminated List", edit(register, "appDescription.command.arguments", dropLast), "does not end"},
		{"short ArrayBuffer", edit("3.5.6/KillExecutors", "executorIds.size0", to(int32(17))), "array of 16"},
		{"driver without address", edit(register, "driver.endpointAddress.rpcAddress", to(nil)), "null"},
		{"large reference", edit(register, "driver.endpointAddress.name", to(strings.Repeat("x", 9000))), "endpoint reference"},
		{"shared profile", javaser.Marshal(shared), "when decoded"},
	} {
		if _, err := message.Decode(tc.content); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", tc.name, err, tc.want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, name := range sparktest.Captures() {
		f.Add(sparktest.Content(name))
	}
	f.Fuzz(func(_ *testing.T, content []byte) {
		m, _ := message.Decode(content)
		if r, ok := m.(message.RegisterApplication); ok {
			content = r.DriverRef
		}
		if d, err := message.DialectOf(content); err == nil {
			d.MasterChanged(message.Address{Host: "h", Port: 1}, "")
		}
	})
}
