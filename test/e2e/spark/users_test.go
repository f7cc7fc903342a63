//go:build e2e && spark

package spark

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/test/e2e"
)

// Ann has an account on the workers, but a home only on the client host.
func TestSparkDeployment_UserComesAndGoes(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		r := newConnectRig(t, s, quickServers(t))
		const usersPage, loginPage = "docs/operators/users.md", "docs/getting-started/log-in.md"
		guide := func(page, heading, language string) string {
			return strings.TrimSpace(e2e.DocBlocks(t, e2e.RepoPath(page), "## "+heading, language)[0])
		}
		asAnn := func(argv ...string) string {
			return e2e.StartLogged(t, "Ann", nil, append(r.client.as(ann), argv...)...).Succeed(t)
		}
		for _, h := range r.hosts {
			h.shell(t, "root", "useradd --no-create-home "+ann)
		}
		r.operate(t, "user", "remove", ann, "--yes") // the rig's token
		r.operate(t, "user", "add", "olga", "--role", "operator", "--connect", mastersName+":15002")
		r.client.shell(t, rigOperator, "hearth login olga.login\n"+guide(usersPage, "Add a user", "sh"))
		r.client.shell(t, "root", "cd /home; rm -r ann/{.config,token,ca.pem}; install -m 600 -o ann admin/ann.login ann")

		out := r.client.shell(t, ann, guide(loginPage, "Log in", "sh"))
		t.Log(out)
		printed := regexp.MustCompile(`(?s)'pyspark-client==(.*?)\.\*' and paste:\n\n(.*)\nhost\d\S*\n$`).FindStringSubmatch(out)
		if printed == nil || printed[1] != release.Series(s.Version) || printed[2] != guide(loginPage, "Log in", "python") {
			t.Fatalf("want the client's version, the guide's cell and a worker's name in:\n%s", out)
		}
		r.client.write(t, "/etc/first.ipynb", notebookOf(printed[2]))
		out = asAnn("bash", "-euc", e2e.WheelScript(t, r.shared, "jupyter")+
			"cp /etc/first.ipynb .; venv/bin/python "+e2e.PythonEnv(t, "jupyter")+"/bin/jupyter-execute --inplace first.ipynb; cat first.ipynb")
		if !strings.Contains(out, "|  4|") {
			t.Errorf("the cell has printed no table:\n%s", out)
		}
		asAnn("bash", "-euc", `hearth run --private-dir echo ::: a b
			echo 'import pyspark; pyspark.SparkContext().stop()' >job.py
			hearth spark submit --wait -c spark.ui.enabled=false -c spark.dynamicAllocation.enabled=true \
				-c spark.driver.defaultJavaOptions="$JAVA_TOOL_OPTIONS" job.py`)
		app := regexp.MustCompile(`application (app-\S+)`).FindStringSubmatch(asAnn("hearth", "job", "show", "job.py", "-o", "wide"))[1]
		page := `cd .config/hearth/login; curl -s --location-trusted -o /dev/null -w '%{http_code}' --cacert ca.pem -H "Authorization: Bearer $(cat token)" ` +
			"https://" + r.hosts[0].Addr + ":8080/proxy/" + app + "/history/" + app + "/jobs/"
		r.await(t, "Ann has a Connect server and a History Server", func() string {
			status := r.client.shell(t, ann, page)
			var running api.JobsResponse
			r.operate(t, "job", "list", "--user", ann, "--state", "running", "-o", "json").Decode(t, &running)
			drivers := slices.DeleteFunc(running.Jobs, func(job api.JobView) bool { return job.Driver == nil })
			if len(drivers) != 2 {
				return fmt.Sprintf("HTTP %s\n%+v", status, drivers)
			}
			return ""
		})

		t.Log(r.client.shell(t, rigOperator, guide(usersPage, "Remove a user", "sh")+" --yes --timeout 2m 2>&1"))
		r.await(t, "no process of Ann is left", func() string {
			return strings.Join(regexp.MustCompile(`"cores_allocated": [1-9]`).FindAllString(r.operate(t, "worker", "list", "-o", "json").Stdout, -1), " ")
		})
		if out := r.client.shell(t, ann, "! hearth job list 2>&1"); !strings.Contains(out, "token") {
			t.Errorf("got %q, want an error about the token", out)
		}
	})
}
