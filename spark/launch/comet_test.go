package launch

import (
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
)

const (
	usesComet   = "-Dspark.network.hearth.comet=" + comet.Version
	needsMemory = "-Dspark.network.hearth.cometMemory=true"
)

func cometInstallation(t *testing.T) *Installation {
	t.Helper()
	if !comet.SupportsCPU() {
		t.Skip("this CPU cannot run Comet")
	}
	in := testInstallation()
	in.Version = "4.1.4"
	return in
}

func cometPaths() Paths {
	paths := testPaths()
	paths.CometDir, paths.ClassCache = "/comet", "/spark.jsa"
	return paths
}

func cometExecutor(heapMiB int64, options ...string) *wire.LaunchRequest {
	return &wire.LaunchRequest{Cores: 1, MemoryMiB: heapMiB, Spec: wire.LaunchSpec{Spark: &model.SparkSpec{JavaOpts: options}}}
}

func TestComet_NativeMemoryComesOutOfTheHeap(t *testing.T) {
	const offHeap = "-Dspark.memory.offHeap.size="
	for name, c := range map[string]struct {
		request *wire.LaunchRequest
		want    []string
	}{
		"half":          {cometExecutor(8192, usesComet, needsMemory), []string{offHeap + "4096m", "-Xmx8192M", "-Xms4096M"}},
		"a tiny heap":   {cometExecutor(576, usesComet, needsMemory), []string{offHeap + "288m", "-Xmx576M", "-Xms512M"}},
		"a tuned heap":  {cometExecutor(8192, usesComet, needsMemory, "-XX:+UseParallelGC"), []string{offHeap + "4096m", "-Xmx4096M"}},
		"the job's own": {cometExecutor(8192, usesComet), []string{"-Xmx8192M"}},
		"without Comet": {cometExecutor(8192, needsMemory), []string{"-Xmx8192M"}},
	} {
		p, err := cometInstallation(t).Process(c.request, Node{}, cometPaths())
		if err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc(p.Argv, func(arg string) bool { return !strings.HasPrefix(arg, "-Xm") && !strings.HasPrefix(arg, offHeap) })
		diff(t, name, got, c.want)
	}
}

func TestComet_KeepsTheClassCache(t *testing.T) {
	in, jar := cometInstallation(t), "/comet/"+comet.JarName
	for own, want := range map[string]struct{ cache, start string }{
		"":           {"/spark.jsa", in.allJars() + ":"},
		"/comet.jsa": {"/comet.jsa", in.allJars() + ":" + jar},
	} {
		paths := cometPaths()
		paths.CometClassCache = own
		p, err := in.Process(cometExecutor(1024, usesComet), Node{}, paths)
		if err != nil {
			t.Fatal(err)
		}
		classPath := p.Argv[slices.Index(p.Argv, "-cp")+1]
		if !slices.Contains(p.Argv, "-XX:SharedArchiveFile="+want.cache) || !strings.HasPrefix(classPath, want.start) || strings.Count(classPath, jar) != 1 {
			t.Errorf("got %q, want %+v and Comet's jar once", p.Argv, want)
		}
		diff(t, "the library path", p.Env["LD_LIBRARY_PATH"], "/comet:/worker")
	}
}

func TestComet_DriverGetsItOnlyWhereItCanWork(t *testing.T) {
	for name, c := range map[string]struct {
		change     func(*Installation)
		wantReason string
	}{
		"usable":         {func(*Installation) {}, ""},
		"another series": {func(in *Installation) { in.Version = "4.3.0" }, "runs on Spark 4.3.0"},
		"added by hand":  {func(in *Installation) { in.hasOwnComet = true }, "has a Comet of its own"},
		"the worker's plugin": {func(in *Installation) {
			in.Env["SPARK_CONF_DIR"] = newHome(t, map[string]string{sparkconf.DefaultsFile: "spark.plugins " + comet.Plugin})
		}, "a Comet of their own"},
	} {
		for _, mode := range []comet.Mode{comet.Off, comet.Optional, comet.Required} {
			in := cometInstallation(t)
			c.change(in)
			p, err := in.Process(driverRequest(props{comet.Property: string(mode)}, cometVar+"=inherited"), Node{}, cometPaths())
			if refused := mode == comet.Required && c.wantReason != ""; refused || err != nil {
				if !refused || err == nil || !strings.Contains(err.Error(), c.wantReason) {
					t.Errorf("%s, %s: got the error %v, want %q", name, mode, err, c.wantReason)
				}
				continue
			}
			want := mode != comet.Off && c.wantReason == ""
			diff(t, name+": has the jar", strings.Contains(strings.Join(p.Argv, " "), comet.JarName), want)
			diff(t, name+": is told so", p.Env[cometVar] != "", want)
			if file := string(p.Files[0].Data); mode == comet.Optional && !strings.Contains(file, c.wantReason) {
				t.Errorf("%s: got the properties %s, want the reason %q", name, file, c.wantReason)
			}
		}
	}
}

func TestComet_ExecutorNeedsTheReleaseOfItsDriver(t *testing.T) {
	_, err := cometInstallation(t).Process(cometExecutor(1024, "-Dspark.network.hearth.comet=0.9.0"), Node{}, cometPaths())
	if err == nil || !strings.Contains(err.Error(), "Comet 0.9.0") {
		t.Errorf("got %v, want an error that names the driver's release", err)
	}
}
