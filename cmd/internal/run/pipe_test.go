package run

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
)

// A write to a broken stdout kills a Go program unless it handles SIGPIPE, so this test needs a
// subprocess.
func TestRun_BrokenPipeFinishesApp(t *testing.T) {
	const asChild = "RUN_TEST_MASTER"
	if addr := os.Getenv(asChild); addr != "" {
		cl, err := client.New(client.Config{Masters: []string{addr}})
		if err != nil {
			t.Fatal(err)
		}
		_, code, err := Run(t.Context(), Options{Command: "echo", Sources: lists(numbers(100))},
			Deps{Client: cl, Masters: []string{addr}, Stdout: os.Stdout, Stderr: os.Stderr})
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		os.Exit(code)
	}
	t.Parallel()
	c := newCluster(t, 1)
	// Unlike a pipe, a shut-down socket is broken even while another test's fork holds the other
	// end.
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	out := os.NewFile(uintptr(fds[0]), "out")
	defer out.Close()
	if err := errors.Join(syscall.Shutdown(fds[0], syscall.SHUT_WR), syscall.Close(fds[1])); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), asChild+"="+c.addr), out, os.Stderr
	err = cmd.Run()
	if f := c.finished(); cmd.ProcessState.ExitCode() != 141 || f.State != model.JobFailed {
		t.Errorf("exit %v, finish request %+v, want 141 and FAILED", err, f)
	}
}
