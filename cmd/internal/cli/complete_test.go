package cli

import (
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
)

// sourceOf returns the file and line of a function's code, which all closures of one literal share.
func sourceOf(f cobra.CompletionFunc) (file string, line int) {
	code := runtime.FuncForPC(reflect.ValueOf(f).Pointer())
	return code.FileLine(code.Entry())
}

// The filter itself is tested by TestSimSchedule_NamesCannotInjectShellCommands.
func TestCompletion_NoneBypassesTheFilter(t *testing.T) {
	t.Parallel()
	filterFile, filterLine := sourceOf(cmdutil.Complete(cmdutil.Streams{}, nil))
	filtered := 0
	check := func(what string, f cobra.CompletionFunc) {
		if f == nil {
			return
		}
		switch file, line := sourceOf(f); {
		case file == filterFile && line == filterLine:
			filtered++
		case !strings.Contains(file, "spf13/cobra"): // cobra's own offer only constants
			t.Errorf("%s is completed by %s:%d, want cmdutil.Complete", what, file, line)
		}
	}
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		check(cmd.CommandPath(), cmd.ValidArgsFunction)
		cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) {
			f, _ := cmd.GetFlagCompletionFunc(flag.Name)
			check(cmd.CommandPath()+" --"+flag.Name, f)
		})
		for _, word := range cmd.ValidArgs {
			if !safetext.IsShellWord(word) {
				t.Errorf("%s offers %q, which needs quotes", cmd.CommandPath(), word)
			}
		}
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(Tree(cmdutil.Streams{}))
	if filtered == 0 {
		t.Error("found no completion that uses cmdutil.Complete")
	}
}
