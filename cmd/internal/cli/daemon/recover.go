package daemon

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/masterd/recovery"
)

// RecoverView is the output of `hearth operator recover -o json`.
type RecoverView struct {
	Version  int             `json:"version"`
	DryRun   bool            `json:"dry_run"`
	Recovery recovery.Report `json:"recovery"`
}

// NewRecover returns the `hearth operator recover` command.
func NewRecover(s cmdutil.Streams) *cobra.Command {
	var (
		dataDir        string
		dryRun, yes    bool
		acceptDiverged bool
		out            cmdutil.Output
	)
	cmd := &cobra.Command{
		Use:   "recover --data-dir DIR",
		Short: "Recover from a permanently lost quorum",
		Long: `Make a stopped master the only voter of its cluster, after a majority of the
masters is gone for good. Run this on exactly one master, as the user that owns
its data directory. Then start that master, and add new ones with empty data
directories. Workers reconnect and their executors keep running.

Writes that this master had not received are lost. The other masters cannot
return with their old data. A copy of the previous state is kept in DIR.`,
		Example: "  hearth operator recover --data-dir /var/lib/hearth-master --dry-run",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().StringVar(&dataDir, "data-dir", "", "data directory of the surviving master (required)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "report the result without changing anything")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&acceptDiverged, "accept-diverged", false,
		"accept a diverged state; finished jobs may run again")
	out.Bind(cmd)
	cmd.RunE = func(*cobra.Command, []string) error {
		if dataDir == "" {
			return cmdutil.Usagef("operator recover: --data-dir is required: " +
				"pass the surviving master's data directory")
		}
		report, err := recovery.DryRun(dataDir, time.Now(), acceptDiverged)
		if err != nil {
			return err
		}
		if !dryRun {
			if err := cmdutil.Confirm(s, yes, "operator recover", describeRecovery(report)+"Continue?"); err != nil {
				return err
			}
			report, err = recovery.Recover(dataDir, time.Now())
			if err != nil {
				return err
			}
		}
		v := RecoverView{Version: api.ViewVersion, DryRun: dryRun, Recovery: report}
		return out.Print(s.Out, v, v.print)
	}
	return cmd
}

func (v RecoverView) print(w io.Writer) error {
	result := "Dry run: nothing was changed."
	if !v.DryRun {
		result = fmt.Sprintf("Recovered. Start this master, then add new masters with empty data directories.\n"+
			"The previous state is in %s.", v.Recovery.Copy)
	}
	_, err := fmt.Fprintln(w, describeRecovery(v.Recovery)+result)
	return err
}

func describeRecovery(r recovery.Report) string {
	removed := make([]string, len(r.Removed))
	for i, id := range r.Removed {
		removed[i] = string(id)
	}
	return fmt.Sprintf(`%sonly voter    %s, in epoch %d
removed       %s

Writes after index %d are lost, even if they were acknowledged. Jobs and
executors that this master does not know are killed. Writes that it had received
take effect, even if they were not acknowledged.

`, r.State.Describe(), r.Master, r.NewEpoch, cmdutil.OrDash(strings.Join(removed, ", ")), r.State.Index)
}
