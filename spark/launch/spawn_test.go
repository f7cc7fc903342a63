package launch

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
)

func TestProcess_StartsProgramsWithoutJavasHelper(t *testing.T) {
	const property = "-Djdk.lang.Process.launchMechanism="
	java := func(version string) string {
		return newHome(t, map[string]string{"jdk/release": "IMPLEMENTOR=\"Debian\"\nJAVA_VERSION=\"" + version + "\"\n"}) + "/jdk"
	}
	in := testInstallation()
	in.Java = t.TempDir() + "/java" // like the link of update-alternatives
	mechanism := func(o *wire.LaunchRequest) string {
		p, err := in.Process(o, Node{}, testPaths())
		if err != nil {
			t.Fatal(err)
		}
		for _, arg := range slices.Backward(p.Argv) { // the last value of a property counts
			if value, ok := strings.CutPrefix(arg, property); ok {
				return value
			}
		}
		return ""
	}
	for _, c := range []struct{ version, want string }{{"", ""}, {"25.0.3", ""}, {"21", "VFORK"}, {"17.0.15", "VFORK"}} {
		_ = os.Remove(in.Java)
		if err := os.Symlink(java(c.version)+"/bin/java", in.Java); err != nil {
			t.Fatal(err)
		}
		diff(t, "executor on Java "+c.version, mechanism(executorRequest("")), c.want)
		diff(t, "driver on Java "+c.version, mechanism(driverRequest(props{})), c.want)
	}
	diff(t, "the job's Java", mechanism(executorRequest("", "JAVA_HOME="+java("25"))), "")
	diff(t, "the job's choice", mechanism(driverRequest(props{"spark.driver.extraJavaOptions": property + "FORK"})), "FORK")
	diff(t, "stock Spark", mechanism(executorRequest("", sparkconf.StockEnv)), "")
}
