package cli

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

func TestSynonyms_SelectTheRealCommandAndFlags(t *testing.T) {
	for guess, want := range map[string]string{
		"job ls -a --status failed -u ann": "job list --all --state --user",
		"job describe etl --format json":   "job show --output",
		"submit --cpus 2 -d -e A=b":        "submit --cores --detach --env",
		"queue create etl":                 "queue set",
		"secret rm A":                      "secret delete",
		"settings list":                    "settings get",
		"user create ann":                  "user add",
		"user delete ann":                  "user remove",
		"worker uncordon w1":               "worker undrain",

		// These words have a meaning of their own, or two.
		"spark submit --status x": "spark submit --status",
		"group remove oncall ann": "group remove",
		"group delete oncall":     "group delete",
		"group rm oncall":         "group",
	} {
		cmd, rest, err := Tree(cmdutil.Streams{}).Find(strings.Fields(guess))
		if err == nil {
			err = cmd.ParseFlags(rest)
		}
		words := strings.Fields(cmd.CommandPath())[1:]
		cmd.Flags().Visit(func(f *pflag.Flag) { words = append(words, "--"+f.Name) })
		if got := strings.Join(words, " "); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", guess, got, err, want)
		}
	}
}
