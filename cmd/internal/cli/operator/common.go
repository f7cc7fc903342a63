package operator

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

// orEmpty returns table if a listing has rows. Otherwise it returns a function that writes hint to stderr.
func orEmpty(s cmdutil.Streams, rows int, hint string, table func(io.Writer) error) func(io.Writer) error {
	if rows > 0 {
		return table
	}
	return func(io.Writer) error {
		_, err := fmt.Fprintln(s.Err, "hearth: "+hint)
		return err
	}
}

// takes requires exactly count arguments. Unlike cobra's error, its error says what they are.
func takes(count int, what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) != count {
			return errors.New("takes " + what)
		}
		return nil
	}
}

func printLine(s cmdutil.Streams, format string, args ...any) error {
	_, err := fmt.Fprintf(s.Out, format+"\n", args...)
	return err
}
