package submit

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/run"
)

func TestRun_PrivateDir(t *testing.T) {
	for chdir, valid := range map[string]bool{"": true, "/srv": false} {
		var f runFlags
		cmd := new(cobra.Command)
		f.bind(cmd)
		if err := cmd.ParseFlags([]string{"--private-dir", "--chdir", chdir}); err != nil {
			t.Fatal(err)
		}
		if err := f.options(cmdutil.Streams{}, []string{"true"}); (err == nil) != valid || f.opts.Chdir != run.PrivateDir {
			t.Errorf("--chdir %q: directory %q, error %v", chdir, f.opts.Chdir, err)
		}
	}
}
