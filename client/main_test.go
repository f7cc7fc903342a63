package client_test

import (
	"context"
	"errors"
	"flag"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/workerd"
	"github.com/hearthd/hearth/workerd/supervisor"
)

// asSupervisor is the first argument that makes the test binary act as the worker's supervisor.
const asSupervisor = "as-supervisor"

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == asSupervisor {
		runSupervisor(os.Args[2:])
		return
	}
	leaktest.Main(withCluster{m})
}

func runSupervisor(args []string) {
	cfg := supervisor.Config{Logger: hclog.Default()}
	fs := flag.NewFlagSet(asSupervisor, flag.ContinueOnError)
	fs.StringVar(&cfg.StateDir, "state-dir", "", "")
	fs.StringVar(&cfg.WorkerID, "worker-id", "", "")
	must(fs.Parse(args))
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	must(supervisor.Main(ctx, cfg))
}

// withCluster stops the examples' cluster before the leak check.
type withCluster struct{ *testing.M }

func (m withCluster) Run() int {
	defer func() { stopCluster() }()
	return m.M.Run()
}

var stopCluster = func() {}

// masters returns the addresses of the examples' cluster, which the first call starts in this process.
// It has one master and one worker with four cores.
var masters = sync.OnceValue(func() []string {
	dir, err := os.MkdirTemp("", "hearth-example-")
	must(err)
	exe, err := os.Executable()
	must(err)
	log := hclog.New(&hclog.LoggerOptions{Level: hclog.Error})
	master, err := masterd.New(
		masterd.Config{DataDir: filepath.Join(dir, "master"), Bind: "127.0.0.1", BootstrapExpect: 1},
		masterd.Deps{Logger: log})
	must(err)
	stopMaster := start(master.Run, master.Ready())
	addrs := []string{master.GRPCAddr()}
	worker, err := workerd.New(
		workerd.Config{DataDir: filepath.Join(dir, "worker"), Bind: "127.0.0.1", Masters: addrs, Cores: 4, MemoryMiB: 1024},
		workerd.Deps{Logger: log, SupervisorExe: []string{exe, asSupervisor}, ExecutorExe: []string{"false"}, Environ: os.Environ()})
	must(err)
	stopWorker := start(worker.Run, worker.Ready())
	stopCluster = func() { must(errors.Join(stopWorker(), stopMaster(), os.RemoveAll(dir))) }
	return addrs
})

// start runs a daemon and waits until it is ready.
func start(run func(context.Context) error, ready <-chan struct{}) (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	select {
	case <-ready:
	case err := <-ended:
		panic(err)
	}
	return func() error {
		cancel()
		return <-ended
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
