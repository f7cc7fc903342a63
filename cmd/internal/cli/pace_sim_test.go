package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

// Every command gets its context from RequestContext, so none has to keep its prompts and its output out of it.
func TestSimTimeout_LimitsTheUsersTimeOnlyIfPassed(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		for flag, want := range map[string]string{
			"--masters=" + s.addr: "",
			"--timeout=1m":        "hearth: list workers: not done within --timeout 1m\n",
		} {
			var flags cmdutil.ClusterFlags
			cmd := &cobra.Command{SilenceErrors: true, SilenceUsage: true, RunE: func(cmd *cobra.Command, _ []string) error {
				c, err := flags.Connect(cmd, s.s)
				if err != nil {
					return err
				}
				defer func() { _ = c.Close() }()
				ctx, cancel := flags.RequestContext(cmd)
				defer cancel()
				if _, err := c.Workers(ctx); err != nil {
					return err
				}
				time.Sleep(2 * time.Minute) // a prompt, or a full pipe
				_, err = c.Workers(ctx)
				return err
			}}
			flags.Bind(cmd)
			cmd.SetArgs([]string{"--masters=" + s.addr, flag})
			var got strings.Builder
			if err := cmd.ExecuteContext(t.Context()); err != nil {
				cmdutil.PrintError(cmd, &got, err)
			}
			if got.String() != want {
				t.Errorf("with %s: got %q, want %q", flag, &got, want)
			}
		}
	})
}
