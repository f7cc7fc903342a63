//go:build linux

package cli

import (
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/workerd"
)

func TestSimCutOff_CommandsKeepWaitingAndLoseNoOutput(t *testing.T) {
	testtier.Long(t)
	const outage = 7 * time.Minute
	for name, command := range map[string]string{"the job ends meanwhile": "chatty 400", "the job ends later": "chatty 500"} {
		t.Run(name, func(t *testing.T) {
			runTeam(t, 3, func(t *testing.T, x team) {
				x.c.TuneWorker = func(host string, deps *workerd.Deps) {
					src := x.ca.Source(t, tlsconf.RoleWorker, host, x.c.Addr(host))
					deps.ServerTLS, deps.ClientTLS, deps.CABundle = src.Server(), src.Client(), src.Authorities
				}
				x.c.StartWorkerOn("w1", workerd.Config{Cores: 4, MemoryMiB: 8192})
				x.c.AwaitWorkers(1, 10*time.Second)
				ann := x.invite("add ann")
				job := ann.match("submit --private-dir --name etl -- "+command, 0)
				ann.match("submit --private-dir --name nightly --schedule @yearly -- "+command, 0)

				var commands sync.WaitGroup
				const wholeOutput = `^started\ndone\n\z`
				commands.Go(func() { ann.match("wait etl", 0) })
				commands.Go(func() { ann.match("logs --follow etl", 0, wholeOutput) })
				commands.Go(func() { ann.match("submit --private-dir --follow -- "+command, 0, wholeOutput) })
				commands.Go(func() { ann.match("schedule run nightly --follow", 0, wholeOutput) })
				time.Sleep(10 * time.Second)

				masters := x.c.Masters()
				for i, m := range masters {
					x.c.Net.Partition(m.Host, masters[(i+1)%len(masters)].Host)
				}
				heal := time.After(outage)
				time.Sleep(5*time.Minute + 20*time.Second)
				ann.match("logs "+job, cmdutil.ExitNoLeader, "cut off from the leader")
				commands.Go(func() { ann.match("wait "+job, 0) })
				commands.Go(func() { ann.match("wait etl", 0) })
				commands.Go(func() { ann.match("logs --follow "+job, 0, wholeOutput) })
				<-heal
				x.c.Net.Heal()
				commands.Wait()
			})
		})
	}
}
