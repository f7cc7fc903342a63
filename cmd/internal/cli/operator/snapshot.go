package operator

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/masterd/summary"
)

// SnapshotView is the JSON output of the `hearth operator snapshot` commands.
type SnapshotView struct {
	Version int           `json:"version"`
	File    string        `json:"file"`
	Bytes   int           `json:"bytes"`
	State   summary.State `json:"state"`
	// Problems says, after a restore, which schedules are gone, are back, or lack a file, a secret or a webhook.
	Problems []string `json:"problems,omitempty"`
}

func newSnapshotSave(s cmdutil.Streams) *cobra.Command {
	var stale bool
	cmd := cmdutil.ClientCommand(s, &cobra.Command{
		Use:   "save FILE",
		Short: "Back up the cluster's state",
		Long: `Save a snapshot of the cluster's state to FILE, with mode 0600. The snapshot is
verified before it replaces an existing file. It contains the environments of
jobs, so protect it like a master's data directory.`,
		Example: "  hearth operator snapshot save backup.snap",
		Args:    cobra.ExactArgs(1),
		// The snapshot is renamed over FILE, which would destroy a path such as /dev/stdout.
		PreRunE: func(_ *cobra.Command, args []string) error {
			if info, err := os.Lstat(args[0]); err == nil && !info.Mode().IsRegular() {
				return cmdutil.Usagef("operator snapshot save: %s is not a regular file; "+
					"pass a file name such as backup.snap", args[0])
			}
			return nil
		},
	}, func(ctx context.Context, c *cmdutil.Session, args []string) (any, func(io.Writer) error, error) {
		data, err := c.SaveSnapshot(ctx, stale)
		if err != nil {
			return nil, nil, err
		}
		v, err := inspect(args[0], data)
		if err != nil {
			return nil, nil, err
		}
		return v, v.print, atomicfile.Write(args[0], data, 0o600)
	})
	cmd.Flags().BoolVar(&stale, "stale", false,
		"let any master respond, even without a quorum; recent writes may be missing")
	return cmd
}

func newSnapshotInspect(s cmdutil.Streams) *cobra.Command {
	var out cmdutil.Output
	cmd := &cobra.Command{
		Use:     "inspect FILE",
		Short:   "Verify and describe a snapshot file",
		Long:    "Verify a snapshot file as a restore would, and describe it. This needs no cluster.",
		Example: "  hearth operator snapshot inspect backup.snap",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			_, v, err := readSnapshot(args[0])
			if err != nil {
				return err
			}
			return out.Print(s.Out, v, v.print)
		},
	}
	out.Bind(cmd)
	return cmd
}

func newSnapshotRestore(s cmdutil.Streams) *cobra.Command {
	var (
		yes  bool
		data []byte
		v    SnapshotView
	)
	cmd := cmdutil.ClientCommand(s, &cobra.Command{
		Use:   "restore FILE",
		Short: "Replace the cluster's state with a snapshot",
		Long: `Replace the state of a running cluster with a snapshot. Work that started after
the snapshot is killed. Work that was active then and has since ended runs again.
The cluster keeps its masters and tokens, and never reuses an ID.

A new cluster takes over the workers, tokens and Spark drivers of the cluster
that the snapshot came from, so that cluster must be gone. It takes only one
snapshot of another cluster, so choose the newest.`,
		Example: "  hearth operator snapshot restore backup.snap",
		Args:    cobra.ExactArgs(1),
		// The prompt must not count against --timeout.
		PreRunE: func(_ *cobra.Command, args []string) (err error) {
			data, v, err = readSnapshot(args[0])
			if err != nil {
				return err
			}
			return cmdutil.Confirm(s, yes, "operator snapshot restore",
				fmt.Sprintf("Restore the state of %s from %s, and kill all work started since?",
					v.State.Cluster, v.State.LastEventAt))
		},
	}, func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		before, beforeErr := listSchedules(ctx, c)
		if err := c.RestoreSnapshot(ctx, data); err != nil {
			return nil, nil, err
		}
		var after []api.ScheduleView
		var afterErr error
		if v.State.Schedules > 0 {
			after, afterErr = listSchedules(ctx, c)
		}
		if afterErr == nil {
			v.Problems = scheduleProblems(before, after)
		}
		if err := cmp.Or(beforeErr, afterErr); err != nil { // the restore has succeeded
			v.Problems = append(v.Problems, "cannot check the schedules; run `hearth schedule list`: "+err.Error())
		}
		return v, v.printRestored, nil
	})
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return cmd
}

func listSchedules(ctx context.Context, c *cmdutil.Session) ([]api.ScheduleView, error) {
	var list api.SchedulesView
	err := c.ReadCurrent(ctx, func() (err error) {
		list, err = c.Schedules(ctx, api.SchedulesRequest{})
		return err
	})
	return list.Schedules, err
}

// scheduleProblems describes the schedules that a restore has left unable to run, has brought back, or has removed.
func scheduleProblems(before, after []api.ScheduleView) (lines []string) {
	title := func(s api.ScheduleView) string { return fmt.Sprintf("schedule %s of %s", s.Name, s.User) }
	unmatched := map[string]bool{}
	for _, s := range before {
		unmatched[title(s)] = true
	}
	for _, s := range after {
		if s.Paused && !unmatched[title(s)] {
			lines = append(lines, title(s)+" is back, and is paused: resume or delete it with `hearth schedule`")
		}
		delete(unmatched, title(s))
		for _, problem := range s.Problems {
			lines = append(lines, title(s)+" cannot run: "+problem)
		}
	}
	for _, s := range before {
		if unmatched[title(s)] {
			lines = append(lines, title(s)+" is gone, because the snapshot lacks it: its owner must submit it again")
		}
	}
	return lines
}

func (v SnapshotView) printRestored(w io.Writer) error {
	lines := []string{fmt.Sprintf("restored the state of %s from %s", v.State.Cluster, v.State.LastEventAt)}
	for _, problem := range v.Problems {
		lines = append(lines, safetext.Line(problem))
	}
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}

func readSnapshot(path string) ([]byte, SnapshotView, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, SnapshotView{}, err
	}
	defer f.Close()
	const magic = "HEARTHSN" // starts every snapshot
	in := bufio.NewReader(f)
	var rest io.Reader = in
	if start, _ := in.Peek(len(magic)); string(start) != magic { // a wrong file may be huge
		rest = io.LimitReader(in, int64(len(magic)))
	}
	var data bytes.Buffer
	state, err := summary.Read(io.TeeReader(rest, &data))
	if err != nil {
		return nil, SnapshotView{}, fmt.Errorf("%s: %w", path, err)
	}
	return data.Bytes(), SnapshotView{Version: api.ViewVersion, File: path, Bytes: data.Len(), State: state}, nil
}

func inspect(path string, data []byte) (SnapshotView, error) {
	state, err := summary.Inspect(data)
	if err != nil {
		return SnapshotView{}, fmt.Errorf("%s: %w", path, err)
	}
	return SnapshotView{Version: api.ViewVersion, File: path, Bytes: len(data), State: state}, nil
}

func (v SnapshotView) print(w io.Writer) error {
	_, err := fmt.Fprintf(w, "file          %s, %d bytes, verified\n%s", v.File, v.Bytes, v.State.Describe())
	return err
}
