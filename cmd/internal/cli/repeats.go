package cli

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// singleFlags lists the flags that people expect to add up, but that take one value, with what to do instead. The key
// is the flag's name, after the command's if the rule applies only there. For all other flags, such as sizes, the last
// value wins, so that a caller can override the flags of a wrapper script.
func singleFlags() map[string]string {
	const (
		commas  = "separate the entries with commas"
		colons  = "separate the entries with colons"
		oneEach = "run the command once for each"
	)
	return map[string]string{
		"schedule":        "list the times in one expression, such as '0 6,18 * * *', or create a second schedule",
		"notify":          "a job has one webhook",
		"project":         "name a directory that holds both",
		"requirements":    "name one file that includes the other with -r",
		"properties-file": "join the files",
		"for":             "use --from and --to for several due times",
		"grep":            "join the patterns with |",

		"files": commas, "jars": commas, "py-files": commas, "archives": commas,
		"packages": commas, "exclude-packages": commas, "repositories": commas,
		"driver-class-path": colons, "driver-default-class-path": colons, "driver-library-path": colons,
		"driver-java-options": "put all options in one quoted value",

		"user": oneEach, "state": oneEach, "job": oneEach,
		"job list --name": oneEach, "job list --queue": oneEach,
		"group grant --queue": oneEach,

		"spark submit --properties-file": "add the others with --extra-properties-file",
	}
}

// refuseRepeats makes the singleFlags of cmd and its subcommands refuse a second value, instead of dropping the first.
func refuseRepeats(cmd *cobra.Command, fixes map[string]string) {
	_, command, _ := strings.Cut(cmd.CommandPath(), " ")
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		fix, ok := fixes[command+" --"+f.Name]
		if !ok {
			fix, ok = fixes[f.Name]
		}
		if ok {
			f.Value = &singleValue{Value: f.Value, flag: f, fix: fix}
		}
	})
	for _, sub := range cmd.Commands() {
		refuseRepeats(sub, fixes)
	}
}

type singleValue struct {
	pflag.Value
	flag       *pflag.Flag
	first, fix string
}

func (v *singleValue) Set(text string) error {
	if v.flag.Changed && text != v.first {
		return errors.New("it is given twice, but takes one value; " + v.fix)
	}
	v.first = text
	return v.Value.Set(text)
}
