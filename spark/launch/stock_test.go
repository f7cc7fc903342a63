package launch

import (
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
)

func executorRequest(driver model.JobID, env ...string) *wire.LaunchRequest {
	return &wire.LaunchRequest{MemoryMiB: 600, Spec: wire.LaunchSpec{
		MergedInto: driver, Spark: &model.SparkSpec{MainClass: "Backend"}, ProcessSpec: model.ProcessSpec{Command: model.Command{Env: env}},
	}}
}

func TestStock_LeavesOnlyTheLauncherAndTheGuard(t *testing.T) {
	const (
		temp      = " -Djava.io.tmpdir=/t -Dhadoop.tmp.dir=/t -cp /conf/:/spark/jars/*:/hadoop/:/x.jar:/dist/*"
		guard     = " -javaagent:.hearth-agent.jar=guard"
		driverEnd = " -Xmx600M -Dderby.connection.requireAuthentication=false " + jvm.Driver + " run .hearth-spark.properties job.py"
	)
	submitted := props{sparkconf.Stock: "true", "spark.authenticate": "false"}
	sizing.Defaults{Dynamic: true}.Write(submitted)
	driver, executor := driverRequest(submitted), executorRequest("driver-1", sparkconf.StockEnv)
	for _, tc := range []struct {
		request *wire.LaunchRequest
		secret  model.Secret
		want    string
	}{
		{executor, "", temp + " -Xmx600M Backend"},
		{executor, "s", guard + temp + " -Xmx600M Backend"},
		{driver, "", temp + ":.hearth-agent.jar" + driverEnd},
		{driver, "s", guard + temp + driverEnd},
	} {
		sendFile(tc.request, "app.conf")
		tc.request.HeapLimitMiB, tc.request.SparkSecret = 64<<10, tc.secret
		paths := testPaths()
		paths.ClassCache, paths.Bytecode, paths.ResourcesFile = "/a.jsa", "/bytecode.zip", ""
		p, err := testInstallation().Process(tc.request, Node{}, paths)
		if err != nil {
			t.Fatal(err)
		}
		diff(t, "command", strings.Join(p.Argv, " "), "/jdk/bin/java"+tc.want)
		diff(t, "PYTHONPATH", p.Env["PYTHONPATH"], ".hearth-project/.hearth:/work/.hearth-project/.hearth:/work/.hearth-python")
		diff(t, "variable of the plugin", p.Env[eventLogLimitVar], "")
		diff(t, "Python's script", slices.ContainsFunc(p.Files, func(f model.File) bool { return f.Name == jvm.PythonMain().Name }), false)
	}
	_, written := driverOf(t, testInstallation(), driver, Node{})
	diff(t, "spark.authenticate", written["spark.authenticate"], "true")
	if !strings.Contains(written["spark.ui.filters"], "JWSFilter") {
		t.Errorf("the UI is not guarded: %v", written)
	}
}

func TestStock_WorkerDefaultWithdrawsTheLeadersChoices(t *testing.T) {
	in := withDefaults(t, sparkconf.Stock+" true\n")
	submitted := props{
		sizing.MemoryProperty:    "2g",
		sparkconf.ShuffleService: "true", sparkconf.ShufflePort: "7337", sparkconf.ShuffleRequire: "7337",
	}
	sizing.Defaults{Size: sizing.Size{Cores: 4}, Dynamic: true}.Write(submitted)
	p, written := driverOf(t, in, driverRequest(submitted), Node{})
	_, want := driverOf(t, testInstallation(), driverRequest(props{sparkconf.Stock: "true", sizing.MemoryProperty: "2g"}), Node{})
	diff(t, "properties", written, want)
	diff(t, "the switch and the job's own heap", written[sparkconf.Stock]+" "+written[sizing.MemoryProperty], "true 2g")
	diff(t, "warnings", p.Warnings, []string{stockWorkerWarning})

	submitted[sparkconf.Stock] = "false"
	p, written = driverOf(t, in, driverRequest(submitted), Node{})
	if written[sizing.DynamicProperty] != "true" || !slices.Contains(p.Argv, "-javaagent:.hearth-agent.jar=codecs,kryo,allocation") {
		t.Errorf("the job's false does not override the worker's default: %q, %v", p.Argv, written)
	}

	_, err := withDefaults(t, sparkconf.Stock+" yes\n").Process(driverRequest(nil), Node{}, testPaths())
	if err == nil || !strings.Contains(err.Error(), sparkconf.DefaultsFile) || !strings.Contains(err.Error(), "must be true or false") {
		t.Errorf("got %v, want an error that names the file and the rule", err)
	}
}

func TestProcess_FileHooksInBothDeployModes(t *testing.T) {
	for driver, want := range map[model.JobID]string{"": "codecs,files,kryo", "driver-1": "codecs,files,kryo"} {
		p, err := testInstallation().Process(executorRequest(driver), Node{}, testPaths())
		if err != nil {
			t.Fatal(err)
		}
		diff(t, "agent", p.Argv[1], "-javaagent:.hearth-agent.jar="+want)
	}
}
