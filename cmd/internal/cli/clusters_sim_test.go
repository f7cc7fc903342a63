//go:build linux

package cli

import (
	"context"
	"crypto/rand"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/testca"
)

// wantPlain is like simCLI.want, but does not add --masters. It returns the output.
func wantPlain(ctx context.Context, t *testing.T, s cmdutil.Streams, line string, code int, texts ...string) string {
	t.Helper()
	var out strings.Builder
	s.In, s.Out, s.Err = strings.NewReader("hunter2"), &out, &out
	if got := execute(ctx, strings.Fields(line), s); got != code {
		t.Errorf("hearth %s: got exit code %d, want %d:\n%s", line, got, code, &out)
	}
	for _, text := range texts {
		if !strings.Contains(out.String(), text) {
			t.Errorf("hearth %s: output lacks %q:\n%s", line, text, &out)
		}
	}
	return out.String()
}

// storeDeadLogin stores a login to a cluster that does not run.
func storeDeadLogin(t *testing.T, s cmdutil.Streams, name string) {
	t.Helper()
	token, _ := model.NewBearer(rand.Reader)
	ca := testca.Files(testca.New(t).Issue(t, tlsconf.RoleClient, "x", time.Hour)).CAFile
	if err := config.FindLogins(s.Env).Save(name, []string{"192.0.2.1:7070"}, ca, token); err != nil {
		t.Fatal(err)
	}
}

func TestSimClusters_SecondLoginRedirectsNothing(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		s, home := x.s, t.TempDir()
		s.Env = []string{"HOME=" + home}
		want := func(line string, code int, texts ...string) string {
			t.Helper()
			return wantPlain(t.Context(), t, s, line, code, texts...)
		}
		storeDeadLogin(t, s, testca.Cluster)
		x.want("user add ann --connect "+x.master.SparkConnectAddr()+" --out "+home+"/first", 0)
		want("login "+home+"/first", cmdutil.ExitUsage, "is to another cluster", "--cluster NAME")
		want("login --cluster dev "+home+"/first", cmdutil.ExitUsage, "belongs to `hearth dev`")
		want("login --cluster work "+home+"/first", 0, "hearth cluster use work", "hearth submit --cluster work", `connect(cluster="work")`)
		want("cluster current", 0, testca.Cluster)
		want("cluster list -o csv", 0, "work,false,ann", testca.Cluster+",true")
		want("login --show --cluster work --masters 192.0.2.1", cmdutil.ExitUsage, "not the masters")

		x.want("user renew ann --out "+home+"/second", 0)
		want("login "+home+"/second", 0, "logged in to work ")

		want("submit --cluster work --name a --wait --timeout 1s -- hearth status", cmdutil.ExitTimeout, "hearth kill --cluster work app-")
		want("rerun --cluster work a", cmdutil.ExitFailed, "`hearth kill --cluster work --wait app-") // the master's text
		want("kill --cluster work a", 0)
		want("job show --cluster work a -o wide", 0, "see hearth job show --cluster work app-")
		want("job show --cluster work --submission a", 0, " hearth status\n")
		tlsDir := config.Getenv(x.s.Env, config.EnvTLSDir)
		flags := " --masters '" + x.addr + "' --tls-dir " + tlsDir
		want("webhook list"+strings.ReplaceAll(flags, "'", ""), 0, "`hearth webhook set"+flags+" NAME`")

		want("cluster use work", 0)
		want("spark submit --detach file:/trial.py --cluster dev", cmdutil.ExitUsage, "move it before file:/trial.py")
		want("submit --detach trial --cluster="+testca.Cluster, cmdutil.ExitUsage, "move it before trial")
		want("submit --detach -- trial --cluster dev", 0)
		want("job show a -o wide", 0, "see hearth job show app-")
		want("logout", 0, "logged out of work")
		want("job list", cmdutil.ExitUsage, "no cluster is chosen")
	})
}

func TestSimClusters_RefusesAnotherClustersSparkURL(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		ann, file := x.invite("add ann"), filepath.Join(t.TempDir(), "other.conf")
		host, port, _ := net.SplitHostPort(x.master.SparkAddr())
		for _, url := range []string{"spark://192.0.2.1:" + port, "spark://" + host + ":7402"} {
			os.WriteFile(file, []byte("spark.master "+url), 0o600)
			for _, line := range []string{
				"submit --detach --master " + url + " file:/a.py",
				"submit --detach --properties-file " + file + " file:/a.py",
				"submit --name a --schedule @daily -c spark.master=" + url + " file:/a.py",
				"submit --kill a --master " + url,
				"connect restart --properties-file " + file,
			} {
				wantPlain(t.Context(), t, ann.s, "spark "+line, cmdutil.ExitUsage, url+" is not the chosen cluster")
			}
		}
		ann.want("job list --all", 0, "no jobs")
		ann.want("spark properties --out "+file, 0)
		wantPlain(t.Context(), t, ann.s, "spark submit --detach --properties-file "+file+" file:/a.py", 0)
	})
}

func TestClusters_NothingIsSentWithoutAChoiceOrWhileDevIsDown(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := cmdutil.Streams{Env: []string{"HOME=" + t.TempDir()}, Dialer: func(_ context.Context, addr string) (net.Conn, error) {
		t.Errorf("dialed %s", addr)
		cancel()
		return nil, syscall.ECONNREFUSED
	}}
	lines := []string{"secret set db", "submit -- true", "spark submit --master spark://127.0.0.1:7402 file:/a.py", "login --show"}
	for _, line := range lines {
		wantPlain(ctx, t, s, line, cmdutil.ExitUsage, "no cluster is chosen")
	}
	storeDeadLogin(t, s, config.DevCluster)
	storeDeadLogin(t, s, "prod")
	for _, line := range lines {
		wantPlain(ctx, t, s, line, cmdutil.ExitNoLeader, "dev is not running", "`hearth cluster use prod`")
	}
}

func TestSimClusters_WaitingCommandsReportAnUnreachableCluster(t *testing.T) {
	for name, dial := range map[string]func(context.Context, string) (net.Conn, error){
		"refused": func(context.Context, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED },
		"silent": func(ctx context.Context, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		},
	} {
		t.Run(name, func(t *testing.T) {
			leaktest.Bubble(t, func(t *testing.T) {
				s := cmdutil.Streams{Env: []string{"HOME=" + t.TempDir()}, Dialer: dial}
				storeDeadLogin(t, s, "prod")
				storeDeadLogin(t, s, "test")
				for _, line := range []string{
					"wait a", "logs -f a", "kill --wait a", "rerun --wait a", "schedule run --wait a", "submit --wait -- true",
					"spark connect start --wait", "worker drain --wait a", "operator audit -f", "status",
				} {
					ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
					wantPlain(ctx, t, s, line, cmdutil.ExitNoLeader, "cannot reach the cluster prod", "`hearth cluster use test`")
					cancel()
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				wantPlain(ctx, t, s, "wait a", cmdutil.ExitNoLeader)
				if ctx.Err() != nil {
					t.Error("hearth wait has not given up on a cluster that never responded")
				}
			})
		})
	}
}
