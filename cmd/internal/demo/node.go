package demo

import (
	"context"
	"os/exec"
	"slices"
	"syscall"

	"github.com/hearthd/hearth/cmd/localcluster"
	"github.com/hearthd/hearth/internal/endpointfile"
)

// node is a master or worker process of the demo.
type node struct {
	*localcluster.Process
	sec       *security
	endpoints endpointfile.Endpoints
	killed    bool // deliberately, by the demo
}

func (c Config) start(name string, args, env []string, sec *security) (*node, error) {
	argv := slices.Concat(args, sec.args(name), []string{"--data-dir", c.nodeDir(name), "--name", name})
	cmd := exec.Command(c.Exe, argv...) //nolint:gosec,noctx // our own binary, which may outlive this process
	cmd.Dir, cmd.Env = c.Dir, append(c.childEnv(), env...)
	if c.dev { // the cluster stops even if this process is killed
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	}
	p, err := localcluster.Start(c.Dir, name, cmd)
	if err != nil {
		return nil, err
	}
	return &node{Process: p, sec: sec}, nil
}

// childEnv returns the daemons' environment. The mark comes last to override an inherited one.
func (c Config) childEnv() []string { return append(localcluster.CleanEnv(c.Env), c.mark()) }

func (c Config) mark() string { return markVariable + "=" + c.Dir }

// await waits for an endpoint file and records its addresses.
func (n *node) await(ctx context.Context, file string) error {
	e, err := n.Await(ctx, file)
	if err == nil {
		n.endpoints = e
	}
	return err
}

func (n *node) kill() error {
	n.killed = true
	return n.Kill()
}
