package operator

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

func TestAuditFollow_PrintsTheHeaderOnce(t *testing.T) {
	t.Parallel()
	for format, header := range map[string]string{cmdutil.FormatTable: "OUTCOME", cmdutil.FormatWide: "CREDENTIAL", cmdutil.FormatCSV: "principal"} {
		var out strings.Builder
		f := auditFlags{out: cmdutil.Output{Format: format}}
		for i, batch := range [][]model.AuditLine{{{Principal: "ann"}}, nil, {{Principal: "bob"}}} {
			if err := f.show(&out, batch, i == 0); err != nil {
				t.Fatal(err)
			}
		}
		if got := out.String(); strings.Count(got, header) != 1 || strings.Count(got, "\n") != 3 || !strings.Contains(got, "bob") {
			t.Errorf("%s: got\n%s", format, got)
		}
	}
}
