package cli

import (
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/daemon"
	"github.com/hearthd/hearth/cmd/internal/cli/dev"
)

func newHostCommands(s cmdutil.Streams) (host hostCommands, ok bool) {
	return hostCommands{
		master: daemon.NewMaster(s), worker: daemon.NewWorker(s),
		supervisor: daemon.NewSupervisor(s), executor: daemon.NewExecutor(s),
		install: daemon.NewInstall(s), recover: daemon.NewRecover(s),
		dev: dev.NewDev(s), demo: dev.NewDemo(s),
		drainSelf: daemon.DrainSelf,
	}, true
}
