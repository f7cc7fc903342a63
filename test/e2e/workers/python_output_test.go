//go:build e2e

package workers

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

func TestPython_PrintsWithoutDelay(t *testing.T) {
	t.Setenv("PATH", "/usr/bin:"+os.Getenv("PATH")) // the shims of version managers are slow
	t.Setenv("PYTHONUNBUFFERED", "")
	const script = "import signal; print('first line'); signal.pause()"
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1, Cores: 2})
	for _, command := range []string{"submit", "submit --service", "submit --executors 2 --min-executors 2", "submit --deploy-mode cluster"} {
		out := c.Run(t, append(strings.Fields(command), "--", "python3", "-c", script)...).WantCode(t, 0).Stdout
		id := regexp.MustCompile(`(app|driver)-\S+`).FindString(out)
		e2e.Eventually(t, e2e.CommandTimeout, command+" shows the line", func() string {
			if logs := c.Run(t, "logs", "--stdout", id); !strings.Contains(logs.Stdout, "first line") {
				return "got " + logs.Stdout + logs.Stderr
			}
			return ""
		})
		c.Run(t, "kill", id).WantCode(t, 0)
	}
	task := c.Run(t, "run", `python3 -c "import os; print('task', {}); os.kill(os.getpid(), 9)"`, ":::", "1")
	if !strings.Contains(task.Stdout, "task 1") {
		t.Errorf("a killed task printed %q", task.Stdout)
	}
}
