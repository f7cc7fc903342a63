package archtest

import (
	"slices"
	"strings"
	"testing"
)

// Some of these packages compile for macOS, so make macos would not notice them.
func TestMacOS_LinksNoDaemonAndNothingForLinux(t *testing.T) {
	banned := []string{
		"web/...", "metrics", "masterd/...", "workerd/...", "raftnode/...", "gossip", "executor",
		"cmd/internal/cli/daemon", "cmd/internal/cli/dev", "cmd/internal/demo", "cmd/internal/install", "cmd/localcluster",
		"internal/cgroup", "internal/dirtree", "internal/endpointfile", "internal/proc", "internal/unixsocket",
		"github.com/opencontainers/cgroups/...", "github.com/prometheus/procfs/...",
	}
	isBanned := func(name string) bool {
		return name != "masterd/summary" && slices.ContainsFunc(banned, func(b string) bool { return matches(b, name) })
	}
	t.Setenv("GOOS", "darwin")
	out, err := run(t.Context(), root, "list", "-deps", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "./cmd/hearth")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(strings.ReplaceAll(string(out), ModulePath+"/", "")) {
		names := strings.Fields(line)
		for _, target := range names[1:] {
			if isBanned(target) && !isBanned(names[0]) {
				t.Errorf("%s is part of hearth for macOS, and must not import %s: "+
					"move what it needs to a portable package, or the command to hostCommands", names[0], target)
			}
		}
	}
}
