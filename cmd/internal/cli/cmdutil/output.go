package cmdutil

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/safetext"
)

// Output formats of -o.
const (
	FormatTable = "table"
	FormatJSON  = "json"
)

// Output is the --output flag.
type Output struct{ Format string }

// Bind registers the flag on cmd.
func (o *Output) Bind(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&o.Format, "output", "o", FormatTable, "output format: table or json")
}

// Validate returns a usage error for an unknown format.
func (o *Output) Validate() error {
	if o.Format != FormatTable && o.Format != FormatJSON {
		return Usagef("output format %q: must be %s or %s", o.Format, FormatTable, FormatJSON)
	}
	return nil
}

// Print writes v as JSON or calls table, depending on the format.
func (o *Output) Print(w io.Writer, v any, table func(w io.Writer) error) error {
	if o.Format == FormatJSON {
		return PrintJSON(w, v)
	}
	return table(safetext.NewWriter(w))
}

// PrintJSON writes v as indented JSON. Nil slices and maps are written as [] and {}, because
// protobuf does not distinguish nil from empty.
func PrintJSON(w io.Writer, v any) error { return printJSON(w, v, "  ") }

// PrintJSONLine is like PrintJSON, but writes a single line.
func PrintJSONLine(w io.Writer, v any) error { return printJSON(w, v, "") }

func printJSON(w io.Writer, v any, indent string) error {
	var data bytes.Buffer
	enc := json.NewEncoder(&data)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", indent)
	whole := reflect.New(reflect.TypeOf(v)).Elem()
	whole.Set(reflect.ValueOf(v))
	fillNil(whole)
	if err := enc.Encode(whole.Interface()); err != nil {
		return fmt.Errorf("encode JSON: %w", err)
	}
	if _, err := w.Write(safetext.JSON(data.Bytes())); err != nil {
		return fmt.Errorf("write JSON: %w", err)
	}
	return nil
}

// fillNil recursively replaces nil slices and maps with empty ones.
func fillNil(v reflect.Value) {
	switch v.Kind() { //nolint:exhaustive // views use no other container kinds
	case reflect.Pointer:
		if !v.IsNil() {
			fillNil(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				fillNil(v.Field(i))
			}
		}
	case reflect.Slice:
		if v.IsNil() {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		}
		for i := range v.Len() {
			fillNil(v.Index(i))
		}
	case reflect.Map:
		if v.IsNil() {
			v.Set(reflect.MakeMap(v.Type()))
		}
	}
}

// Table writes aligned columns.
type Table struct {
	tw     *tabwriter.Writer
	hidden int // the column that Row leaves out, counted from 1, or 0
}

// NewTable returns a table with an optional header row.
func NewTable(w io.Writer, head ...string) *Table {
	t := &Table{tw: tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)}
	if len(head) > 0 {
		t.Row(toAny(head)...)
	}
	return t
}

// NewJobTable is like NewTable, but leaves out the column DUE unless some job is scheduled.
func NewJobTable(w io.Writer, scheduled bool, head ...string) *Table {
	t := NewTable(w)
	if !scheduled {
		t.hidden = slices.Index(head, "DUE") + 1
	}
	t.Row(toAny(head)...)
	return t
}

func toAny(s []string) []any {
	out := make([]any, len(s))
	for i := range s {
		out[i] = s[i]
	}
	return out
}

// Row adds a row. Unsafe text is escaped, and empty cells are shown as "-".
func (t *Table) Row(cells ...any) {
	text := make([]string, len(cells))
	for i, c := range cells {
		text[i] = safetext.Line(fmt.Sprint(c))
		if text[i] == "" {
			text[i] = "-"
		}
	}
	if t.hidden > 0 {
		text = slices.Delete(text, t.hidden-1, t.hidden)
	}
	_, _ = fmt.Fprintln(t.tw, strings.Join(text, "\t")) // tabwriter reports on Flush
}

// Flush writes the buffered rows.
func (t *Table) Flush() error {
	if err := t.tw.Flush(); err != nil {
		return fmt.Errorf("write table: %w", err)
	}
	return nil
}

// OrDash returns s, or "-" if s is empty.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// AppsTable prints one row for each job.
func AppsTable(w io.Writer, jobs []api.JobView) error {
	scheduled := slices.ContainsFunc(jobs, func(j api.JobView) bool { return j.ScheduledTime != "" })
	t := NewJobTable(w, scheduled, "JOB", "NAME", "USER", "STATE", "KIND", "CORES", "USED", "MEMORY", "USED",
		"RUNNING", "LIVE", "SUBMITTED", "DUE", "REASON")
	for _, j := range jobs {
		reason := j.Reason
		if j.Crashing {
			reason = strings.TrimSuffix("keeps crashing; "+reason, "; ")
		}
		t.Row(j.ID, JobName(j.Name, j.AppName), j.User, j.State, j.Kind,
			j.Allocated.Cores, UsedCores(j.Used.Cores), Size(j.Allocated.MemoryMiB), UsedSize(j.Used.MemoryMiB),
			j.Running, j.Live, j.SubmittedAt, j.ScheduledTime, reason)
	}
	return t.Flush()
}

// JobName formats the name of a job together with that of its application, which may be empty.
func JobName(name, appName string) string {
	if appName == "" {
		return name
	}
	return name + " (" + appName + ")"
}

// DoneView is the JSON output of commands that only confirm a change.
type DoneView struct {
	Version int    `json:"version"`
	Done    string `json:"done"`
}

// Done returns a one-line confirmation as the result of a ClientCommand.
func Done(format string, args ...any) (any, func(io.Writer) error, error) {
	v := DoneView{Version: api.ViewVersion, Done: fmt.Sprintf(format, args...)}
	return v, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, v.Done)
		return err
	}, nil
}

// WarnIfStale writes a warning to w if a listing may lack recent changes.
func WarnIfStale(w io.Writer, st api.Staleness) {
	switch {
	case st.LeaderlessFor > 0:
		_, _ = fmt.Fprintf(w, "hearth: warning: %s has no leader, so this may be out of date; "+
			"see hearth status\n", st.Master)
	case st.CatchingUp:
		_, _ = fmt.Fprintf(w, "hearth: warning: %s is catching up with the leader, so this may be out of date\n",
			st.Master)
	}
}
