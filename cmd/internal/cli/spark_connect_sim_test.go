//go:build linux

package cli

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

func TestSimSparkConnect_SavesProperties(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = enableConnect
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		wantServer := func(memoryMiB int64, properties ...string) {
			t.Helper()
			server := runJSON[api.ConnectServersView](s, "spark", "connect", "list").Servers[0]
			d := runJSON[api.JobView](s, "job", "show", string(server.Job)).Driver
			if d.MemoryMiB != memoryMiB || !slices.Equal(server.Properties, properties) || c.View().CountActiveDrivers() != 1 {
				t.Errorf("got %+v with %d MiB, want one driver with %d MiB and %q", server, d.MemoryMiB, memoryMiB, properties)
			}
		}
		s.want("spark connect stop", cmdutil.ExitOK, "no running")
		s.want("spark connect restart --driver-memory 2g -c spark.a=1", cmdutil.ExitOK, "starting driver-")
		s.want("spark connect stop", cmdutil.ExitOK, "stopping driver-")
		s.want("spark connect list", cmdutil.ExitOK, "STOPPED", "spark.a=1 spark.driver.memory=2g")
		s.want("spark connect start", cmdutil.ExitOK, "server is driver-")
		s.want("spark connect list", cmdutil.ExitOK, " WAITING ")
		started := runJSON[api.ConnectServersView](s, "spark", "connect", "list").Servers[0].Job
		s.want("spark connect start", cmdutil.ExitOK, "server is "+string(started))
		wantServer(2048, "spark.a=1", "spark.driver.memory=2g")
		s.want("spark connect restart -c spark.a= -c spark.b=2", cmdutil.ExitOK)
		s.want("spark connect restart -c spark.b", cmdutil.ExitUsage, "KEY=VALUE")
		s.want("spark connect restart --driver-memory much", cmdutil.ExitUsage, "spark.driver.memory")
		s.want("spark connect restart --driver-memory 100m", cmdutil.ExitUsage, "at least 450m")
		wantServer(2048, "spark.b=2", "spark.driver.memory=2g")
		s.want("spark connect start -c spark.b=3", cmdutil.ExitOK)
		s.want("spark connect start --ignore-saved", cmdutil.ExitOK)
		var got []string
		for _, server := range runJSON[api.ConnectServersView](s, "spark", "connect", "list").Servers {
			got = append(got, fmt.Sprint(server.Default, server.Properties))
		}
		slices.Sort(got)
		if want := []string{"false []", "false [spark.b=3]", "true [spark.b=2 spark.driver.memory=2g]"}; !slices.Equal(got, want) {
			t.Errorf("got the servers %q, want %q", got, want)
		}
		s.want("spark connect stop", cmdutil.ExitOK, ", driver-")
		s.want("spark connect start", cmdutil.ExitOK)
		wantServer(2048, "spark.b=2", "spark.driver.memory=2g")
		s.want("settings set spark.jars.packages=org:iceberg:1", cmdutil.ExitOK)
		for _, step := range [][2]string{{"--packages=org:pg:1", "org:pg:1,org:iceberg:1"}, {"--packages=", ""}, {"--unset=spark.jars.packages", "org:iceberg:1"}} {
			flag, want := step[0], step[1]
			s.want("spark connect restart "+flag, cmdutil.ExitOK)
			d, _ := c.View().Job(runJSON[api.ConnectServersView](s, "spark", "connect", "list").Servers[0].Job)
			if got := d.Spec.SparkProperties["spark.jars.packages"]; got != want {
				t.Errorf("with %s, got %q, want %q", flag, got, want)
			}
		}
		s.want("spark connect restart --reset", cmdutil.ExitOK)
		wantServer(1024)

		c.StartWorkers(1) // without Spark
		c.AwaitWorkers(1, 10*time.Second)
		s.want("spark connect restart", cmdutil.ExitOK, "cannot start on the current cluster", "--spark-home")
		s.want("spark connect start", cmdutil.ExitOK, "cannot start on the current cluster")

		// With only the labels of an installation, the server could fail before the command asks about it.
		spark := config.WorkerSpark{Homes: []string{sparktest.Home(t, "2.13-4.0.5")}}
		c.Environ = []string{"JAVA_HOME=" + spark.Homes[0]}
		c.StartWorkerOn("spark", workerd.Config{Cores: 4, MemoryMiB: 8192, Spark: spark})
		c.AwaitWorkers(2, 10*time.Second)
		s.want("spark connect restart --executor-memory 500g", cmdutil.ExitOK, "cannot start on the current cluster", "spark.executor.memory")
		time.Sleep(time.Second)
		s.want("spark connect start", cmdutil.ExitOK, "cannot start on the current cluster", "spark.executor.memory")
		wantServer(1024, "spark.executor.memory=500g")
	})
}

func TestSimSparkConnect_IncludedPathsSelectAServer(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/large.csv", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = enableConnect
		c.StartMasters(1)
		s := newSimCLI(t, c, c.Settled(20*time.Second))
		for _, flags := range []string{"", " --include large.csv", "", " --exclude large.csv"} {
			s.want("spark connect start --project "+dir+flags, cmdutil.ExitOK)
		}
		if got := c.View().CountActiveDrivers(); got != 3 {
			t.Errorf("got %d servers, want 3", got)
		}
	})
}

func enableConnect(_ string, cfg *masterd.Config, _ *masterd.Deps) {
	cfg.Spark.RPC.Open, cfg.Spark.Connect.Port.Open, cfg.Spark.Connect.Servers.Version = true, true, "4.0"
}

func TestSimSparkConnect_OffByDefault(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		newSimCLI(t, c, c.Settled(20*time.Second)).want("spark connect restart", cmdutil.ExitUsage, "spark.connect_port")
	})
}
