package cli

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

func TestRepeatedFlag_IsRefusedWhereItSeemsToAddUp(t *testing.T) {
	for line, want := range map[string]string{
		"submit --name a --schedule @daily --schedule @hourly -- true":   "second schedule",
		"spark submit --name a --schedule @daily --cron @hourly a.py":    "second schedule",
		"submit --notify a --notify b -- true":                           "one webhook",
		"submit --requirements a.txt --requirements b.txt true":          "with -r",
		"spark submit --py-files a.py --py-files b.py c.py":              "commas",
		"spark connect start --packages a:b:1 --packages c:d:1":          "commas",
		"spark submit --driver-java-options -Da --driver-java-options b": "one quoted value",
		"spark submit --properties-file a --properties-file b c.py":      "--extra-properties-file",
		"schedule run a --for 2026-01-01 --for 2026-01-02":               "--from and --to",
		"kill --user ann -u bob":                                         "once for each",
		"job list --state failed --state killed":                         "once for each",
		"job list --queue a --queue b":                                   "once for each",
		"group grant g read --queue a --queue b":                         "once for each",
	} {
		code, _, stderr := runLine(t, strings.Fields(line)...)
		if code == cmdutil.ExitOK || !strings.Contains(stderr, "given twice") || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, errors %q; want %q", line, code, stderr, want)
		}
	}
}

func TestRepeatedFlag_IsAcceptedOtherwise(t *testing.T) {
	for _, line := range []string{
		"submit --memory 1g --memory 2g --queue a --queue b --name a --name b --help",
		"spark submit --executor-memory 1g --executor-memory 2g --help",
		"submit --schedule @daily --schedule @daily --help",
	} {
		if code, _, stderr := runLine(t, strings.Fields(line)...); code != cmdutil.ExitOK {
			t.Errorf("%s: exit code %d, errors %q", line, code, stderr)
		}
	}
}
