package cmdutil

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// Output formats of -o.
const (
	FormatTable = "table"
	FormatWide  = "wide" // a table with all columns, whole texts and exact times
	FormatJSON  = "json"
	FormatCSV   = "csv"
)

// Output is the --output flag. It rejects a format that its command does not have.
type Output struct {
	Format  string
	formats []string
	cmd     *cobra.Command // nil until the flag is bound
}

// Bind registers the flag on a command that reports a result.
func (o *Output) Bind(cmd *cobra.Command) { o.bind(cmd, FormatTable, FormatJSON) }

// BindWide registers the flag on a command that describes one thing with tables.
func (o *Output) BindWide(cmd *cobra.Command) { o.bind(cmd, FormatTable, FormatWide, FormatJSON) }

// BindList registers the flag on a listing. Its view must suit PrintCSV.
func (o *Output) BindList(cmd *cobra.Command) {
	o.bind(cmd, FormatTable, FormatWide, FormatJSON, FormatCSV)
}

func (o *Output) bind(cmd *cobra.Command, formats ...string) {
	o.Format, o.formats, o.cmd = FormatTable, formats, cmd
	cmd.Flags().VarP(o, "output", "o", "output format: "+o.choices())
	// This fails only for an unknown flag, or for a second registration.
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp))
}

func (o *Output) choices() string {
	last := len(o.formats) - 1
	return strings.Join(o.formats[:last], ", ") + " or " + o.formats[last]
}

// Set implements pflag.Value.
func (o *Output) Set(format string) error {
	format = model.ParseChoice(format, o.formats...)
	if !slices.Contains(o.formats, format) {
		return errors.New("must be " + o.choices())
	}
	o.Format = format
	return nil
}

// Type implements pflag.Value.
func (*Output) Type() string { return "format" }

func (o *Output) String() string { return o.Format }

// Print writes v as JSON or CSV, or calls table, depending on the format.
func (o *Output) Print(w io.Writer, v any, table func(w io.Writer) error) error {
	text := w
	if o.cmd != nil {
		text = withHintsOf(o.cmd.ErrOrStderr(), w)
	}
	switch o.Format {
	case FormatJSON:
		return PrintJSON(w, v)
	case FormatCSV:
		return PrintCSV(w, v)
	case FormatWide:
		return table(wideWriter{safetext.NewWriter(text)})
	}
	return table(sizedWriter{safetext.NewWriter(text), terminalColumns(w)})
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

// OrEmpty returns table if a listing has rows. Otherwise it returns a function that writes hint to stderr.
func OrEmpty(s Streams, rows int, hint string, table func(io.Writer) error) func(io.Writer) error {
	if rows > 0 {
		return table
	}
	return func(io.Writer) error {
		_, err := fmt.Fprintln(s.Err, "hearth: "+hint)
		return err
	}
}

// PrintLine writes one line to stdout.
func PrintLine(s Streams, format string, args ...any) error {
	_, err := fmt.Fprintf(s.Out, format+"\n", args...)
	return err
}

// Warnf prints a warning on stderr.
func Warnf(cmd *cobra.Command, format string, args ...any) {
	cmd.PrintErrf("hearth: warning: "+format+"\n", args...)
}
