package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/simulate"
)

// Range of --load.
const minLoad, maxLoad = 0.01, 10

// replayFlags are the flags of `hearth operator simulate` that apply to traces.
type replayFlags struct {
	workers, settings []string
	load              float64
}

func (f *replayFlags) bind(fs *pflag.FlagSet) {
	fs.StringArrayVar(&f.workers, "workers", nil,
		"replay a trace on these workers, as COUNTxCORES[xMEMORY] (repeatable)")
	fs.StringArrayVar(&f.settings, "set", nil, "a setting for the replay, as NAME=VALUE (repeatable)")
	fs.Float64Var(&f.load, "load", 0, "scale the submit times so that jobs ask for this fraction of all cores")
}

func (f *replayFlags) given() bool { return len(f.workers)+len(f.settings) > 0 || f.load != 0 }

func (f *replayFlags) options() (opt simulate.Options, err error) {
	if len(f.workers) == 0 {
		return opt, cmdutil.Usagef("--set and --load apply to the replay of a trace, " +
			"which needs --workers, such as 8x16x64g")
	}
	opt.Load = f.load
	inRange := f.load >= minLoad && f.load <= maxLoad
	if f.load != 0 && !inRange {
		return opt, cmdutil.Usagef("--load %v: must be between %v and %v, such as 0.8", f.load, minLoad, maxLoad)
	}
	for _, text := range f.workers {
		g, err := simulate.ParseWorkerGroup(text)
		if err != nil {
			return opt, cmdutil.Usagef("--workers %w", err)
		}
		opt.Workers = append(opt.Workers, g)
	}
	opt.Settings, err = cmdutil.ParseSettings(f.settings)
	return opt, err
}

// replay reads and replays a trace. An invalid trace or setting is a usage error.
func (f *replayFlags) replay(
	ctx context.Context, r io.Reader, path string, warnings io.Writer,
) (*simulate.Report, error) {
	opt, err := f.options()
	if err != nil {
		return nil, err
	}
	trace, err := simulate.ReadTrace(r)
	if err != nil {
		return nil, cmdutil.Usagef("trace %s: %w", path, err)
	}
	if trace.Truncated {
		fmt.Fprintln(warnings, "hearth: this list lacks older jobs; use `hearth job list --all --limit 0` for all")
	}
	switch report, err := trace.Replay(ctx, opt); {
	case err == nil:
		return report, nil
	case errors.Is(err, simulate.ErrRejected) || ctx.Err() != nil:
		return nil, fmt.Errorf("replay %s: %w", path, err)
	default:
		return nil, cmdutil.Usagef("replay %s: %w", path, err)
	}
}

func replayTable(r *simulate.Report) func(io.Writer) error {
	return func(w io.Writer) error {
		fmt.Fprintf(w, "cluster       %d cores, policy=%s\n", r.Cores, r.Policy)
		fmt.Fprintf(w, "jobs          %d finished in %s\n", r.Waits.Jobs, rounded(r.ElapsedMs))
		fmt.Fprintf(w, "offered load  %.1f%%\nutilization   %.1f%%\n", 100*r.OfferedLoad, 100*r.Utilization)
		fmt.Fprintf(w, "preemptions   %d\nwork lost     %.1f%%\n", r.Preemptions, 100*r.WorkLost)
		bySize := append([]simulate.Waits{r.Waits}, r.BySize...)
		err := errors.Join(waitsTable(w, "CORES", bySize), waitsTable(w, "USER", r.ByUser))
		if err != nil || len(r.Omitted) == 0 {
			return err
		}
		fmt.Fprintln(w)
		t := cmdutil.NewTable(w, "OMITTED", "RECORDS", "FIRST").Shorten("OMITTED", "FIRST")
		for _, o := range r.Omitted {
			t.Row(o.Reason, o.Records, o.First)
		}
		return t.Flush()
	}
}

func waitsTable(w io.Writer, group string, rows []simulate.Waits) error {
	fmt.Fprintln(w)
	t := cmdutil.NewTable(w, group, "JOBS", "MEAN WAIT", "MEDIAN", "P95", "LONGEST")
	for _, x := range rows {
		t.Row(x.Group, x.Jobs, rounded(x.MeanMs), rounded(x.MedianMs), rounded(x.P95Ms), rounded(x.MaxMs))
	}
	return t.Flush()
}

func rounded(milli int64) string {
	return cmdutil.Span((time.Duration(milli) * time.Millisecond).Round(time.Second))
}
