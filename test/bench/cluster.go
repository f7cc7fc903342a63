package bench

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/internal/endpointfile"
	"github.com/hearthd/hearth/internal/retry"
)

const (
	startLimit = 60 * time.Second
	// stopLimit is the grace period between SIGTERM and SIGKILL.
	stopLimit    = 15 * time.Second
	pollInterval = 10 * time.Millisecond
	masters      = 3
	// tailBytes is how much output of a failed command is reported.
	tailBytes = 2 << 10
)

// Rig is the configuration shared by all benchmarks.
type Rig struct {
	Exe      string    // absolute path of the hearth binary
	Env      []string  // environment of child processes; HEARTH_ variables are removed
	Dir      string    // parent of the data directory; defaults to os.TempDir
	Pairs    int       // number of runs per side
	Policy   string    // the cluster's scheduling policy; empty for the default
	Progress io.Writer // optional

	packaged bool     // TLS, required tokens, and a root worker that runs work as its owner
	wrapper  []string // the command that starts each daemon, if any
}

func (r Rig) progress(format string, args ...any) {
	if r.Progress != nil {
		_, _ = fmt.Fprintf(r.Progress, format+"\n", args...)
	}
}

func command(env, argv []string) *exec.Cmd {
	cmd := exec.Command(argv[0], argv[1:]...) //nolint:gosec,noctx // chosen by the user and stopped explicitly
	cmd.Env = localcluster.CleanEnv(env)
	return cmd
}

// helper is a child process that communicates over stdin and stdout and exits on EOF.
type helper struct {
	*localcluster.Process
	stdin  io.WriteCloser
	stdout io.Reader
}

func startHelper(dir, name string, env, argv []string) (h *helper, err error) {
	cmd, h := command(env, argv), &helper{}
	if h.stdin, err = cmd.StdinPipe(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	if h.stdout, err = cmd.StdoutPipe(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	if h.Process, err = localcluster.Start(dir, name, cmd); err != nil {
		return nil, err
	}
	return h, nil
}

func (h *helper) close() {
	_ = h.stdin.Close()
	h.Wait()
}

func stopAll(list []*localcluster.Process) {
	var wg sync.WaitGroup
	for _, p := range list {
		wg.Go(func() { stopProcess(p) })
	}
	wg.Wait()
}

// await waits up to startLimit for a daemon's endpoint file.
func await(ctx context.Context, p *localcluster.Process, file string) (endpointfile.Endpoints, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, startLimit, fmt.Errorf("timed out after %s", startLimit))
	defer cancel()
	return p.Await(ctx, file)
}

// poll calls done at the given interval until it returns true or an error, or ctx is done.
func poll(ctx context.Context, interval time.Duration, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if err := retry.Sleep(ctx, interval); err != nil {
			return err
		}
	}
}

// cluster is a set of local master and worker processes.
type cluster struct {
	exe   string
	env   []string
	dir   string
	procs []*localcluster.Process
	grpc  []string // master addresses
	serf  string   // gossip address of the first master

	http []string // master addresses, in the order of grpc

	packaged bool     // see Rig
	wrapper  []string // see Rig
}

// startMasters starts three masters with the rig's policy and waits until they are ready. The
// caller must stop the result even on error.
func startMasters(ctx context.Context, rig Rig, dir string) (*cluster, error) {
	c := &cluster{exe: rig.Exe, env: rig.Env, dir: dir, packaged: rig.packaged, wrapper: rig.wrapper}
	if c.packaged {
		if err := c.prepareSecurity(ctx); err != nil {
			return c, err
		}
	}
	for n := range masters {
		args := masterArgs()
		if n > 0 {
			args = append(args, "--join", c.serf)
		}
		p, err := c.daemon(fmt.Sprintf("master-%d", n+1), "master", args)
		if err != nil {
			return c, err
		}
		if n == 0 {
			endpoints, err := await(ctx, p, endpointfile.Listening)
			if err != nil {
				return c, err
			}
			c.serf = endpoints.Serf
		}
	}
	for _, p := range c.procs {
		endpoints, err := await(ctx, p, endpointfile.Ready)
		if err != nil {
			return c, err
		}
		c.grpc, c.http = append(c.grpc, endpoints.GRPC), append(c.http, endpoints.HTTP)
	}
	if c.packaged {
		if err := c.script(ctx, createToken); err != nil {
			return c, err
		}
	}
	if rig.Policy == "" {
		return c, nil
	}
	return c, c.script(ctx, `"$0" settings set "policy=$1"`, rig.Policy)
}

func masterArgs() []string {
	return localcluster.LoopbackArgs("--raft-port", "0", "--spark-port", "0", "--spark-rest-port", "0", "--bootstrap-expect", strconv.Itoa(masters))
}

// startWorker starts a worker and waits until it is ready.
func (c *cluster) startWorker(ctx context.Context, cores int) error {
	w, err := c.daemon(fmt.Sprintf("worker-%d", len(c.procs)-masters+1), "worker", localcluster.LoopbackArgs(
		"--masters", strings.Join(c.grpc, ","), "--join", c.serf, "--cores", strconv.Itoa(cores), "--memory", "2g",
	))
	if err == nil {
		_, err = await(ctx, w, endpointfile.Ready)
	}
	return err
}

func (c *cluster) daemon(name, role string, args []string) (*localcluster.Process, error) {
	argv := slices.Concat(c.wrapper, []string{c.exe, role, "--data-dir", filepath.Join(c.dir, name)}, args)
	cmd := command(c.env, argv)
	if c.packaged {
		cmd.Args, cmd.Env = append(cmd.Args, c.packagedArgs(name, role)...), append(cmd.Env, packagedKeys)
	}
	p, err := localcluster.Start(c.dir, name, cmd)
	if err != nil {
		return nil, err
	}
	c.procs = append(c.procs, p)
	return p, nil
}

// stop shuts down workers before masters.
func (c *cluster) stop() {
	if c == nil {
		return
	}
	n := min(masters, len(c.procs))
	stopAll(c.procs[n:])
	stopAll(c.procs[:n])
}

// stopProcess sends SIGTERM, then SIGKILL after stopLimit, and waits for p to exit.
func stopProcess(p *localcluster.Process) {
	_ = p.ID.Signal(syscall.SIGTERM) // it may have exited
	kill := time.AfterFunc(stopLimit, func() { _ = p.Kill() })
	defer kill.Stop()
	p.Wait()
}
