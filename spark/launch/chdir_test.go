package launch

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/sparkconf"
)

func TestChdir_NoFileOfHearthsHasARelativePath(t *testing.T) {
	driver := driverRequest(props{"spark.driver.extraClassPath": "pg.jar"})
	driver.Spec.Command.Argv = []string{"spark-submit", "--properties-file", sparkconf.DriverFile, "./job.py"}
	executor := driverRequest(nil)
	executor.Spec.Kind, executor.Spec.Spark = model.KindSpark, &model.SparkSpec{MainClass: "Stock", ClassPath: []string{"pg.jar"}}
	driver.Spec.Command.Dir, executor.Spec.Command.Dir = "/shared/shop", "/shared/shop"
	paths := testPaths()
	paths.Dir = "/own"
	for main, build := range map[string]func() (Process, error){
		jvm.Driver:        func() (Process, error) { return testInstallation().Process(driver, Node{}, paths) },
		jvm.ChdirExecutor: func() (Process, error) { return testInstallation().Process(executor, Node{}, paths) },
	} {
		p, err := build()
		line := strings.Join(p.Argv, " ")
		if err != nil || !slices.Contains(p.Argv, main) || strings.Count(line, ".hearth-") != strings.Count(line, "/own/.hearth-") ||
			!strings.Contains(line, "-cp /own/pg.jar:pg.jar:") {
			t.Errorf("got %s (%v), want %s and absolute paths", line, err, main)
		}
		got := []string{p.Env[chdirVar], p.Env[ownDirVar], filepath.SplitList(p.Env["PYTHONPATH"])[0]}
		diff(t, "variables", got, []string{"/shared/shop", "/own", "/own/.hearth-chdir"})
	}

	executor.Spec.Command.Env = []string{sparkconf.StockEnv}
	if _, err := testInstallation().Process(executor, Node{}, paths); !errors.Is(err, sparkconf.ErrStockChdir) {
		t.Errorf("a stock executor: got %v, want a refusal", err)
	}
}

func TestChdir_IsNotInheritedFromTheSubmitter(t *testing.T) {
	p, _ := driverOf(t, testInstallation(), driverRequest(nil, chdirVar+"=/a", ownDirVar+"=/b"), Node{})
	diff(t, "variables", p.Env[chdirVar]+p.Env[ownDirVar], "")
}
