package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/agext/levenshtein"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

// maxTypos is the edit distance up to which a word counts as a misspelled command or flag.
const maxTypos = 2

// usageError turns an error about the arguments or flags of cmd into a usage error. If the user has guessed a command
// or a flag, it names the real one.
func usageError(cmd *cobra.Command, err error) error {
	// A flag is unknown too if it follows a wrong command, and then the command is the mistake.
	if words := cmd.Flags().Args(); cmd.HasSubCommands() && len(words) > 0 {
		return unknownCommand(cmd, words)
	}
	return cmdutil.CommandUsage(cmd, suggestFlag(cmd, err))
}

// suggestFlag adds the real flag to an error about one that cmd does not have.
func suggestFlag(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return err
	}
	name := unknown.GetSpecifiedName()
	if advice := flagAdvice(cmd, name); advice != "" {
		return fmt.Errorf("%w: use %s", err, advice)
	}
	if flag := similarFlag(cmd, name); flag != "" && unknown.GetSpecifiedShortnames() == "" {
		return fmt.Errorf("%w: use --%s", err, flag)
	}
	return err
}

// flagAdvice returns what cmd has in place of another tool's flag, or "".
func flagAdvice(cmd *cobra.Command, name string) string {
	if name == cmdutil.FormatJSON && cmd.Flag("output") != nil {
		return "-o json"
	}
	switch strings.TrimPrefix(cmd.CommandPath(), "hearth ") + " " + name {
	case "logs n", "logs lines", "logs since":
		return "--tail"
	case "job list mine":
		return "--user with your name"
	case "submit restart":
		return "--service or --retries"
	case "spark submit restart":
		return "--supervise or --retries"
	case "submit gpus", "submit gpu":
		return "--resource gpu=N"
	case "submit array":
		return "--completions"
	case "submit time", "submit time-limit":
		return "--max-runtime"
	case "secret set body", "secret set value", "secret set from-literal", "secret set from-file":
		return "the prompt or standard input"
	}
	return ""
}

// unknownCommand reports that parent has no subcommand words[0].
func unknownCommand(parent *cobra.Command, words []string) error {
	err := fmt.Errorf("unknown command %q", words[0])
	if command := suggest(parent, words); command != "" {
		err = fmt.Errorf("%w: use `%s`", err, command)
	}
	return cmdutil.CommandUsage(parent, err)
}

// suggest returns the command line that the user has probably meant by words, or "".
func suggest(parent *cobra.Command, words []string) string {
	root := parent.Root()
	path := slices.Concat(strings.Fields(parent.CommandPath())[1:], words)
	for _, guess := range [][]string{path[:min(len(path), 3)], path[:min(len(path), 2)], path[:1]} {
		if command, ok := habits()[strings.Join(guess, " ")]; ok {
			return root.Name() + " " + command
		}
	}
	found := similarCommand(parent, strings.ToLower(words[0]))
	if found == nil {
		return ""
	}
	if len(words) > 1 {
		if sub := subcommand(found, words[1]); sub != nil {
			return sub.CommandPath()
		}
	}
	if list := subcommand(found, "list"); list != nil && strings.EqualFold(words[0], found.Name()+"s") {
		return list.CommandPath()
	}
	return found.CommandPath()
}

// habits maps what users of Spark, YARN, Slurm, Docker, Nomad and Kubernetes type to Hearth's command. It has only the
// guesses that similarCommand cannot work out.
func habits() map[string]string {
	guesses := map[string]string{}
	for command, list := range map[string]string{
		"job list": "ps, ls, list, get, apps, applications, drivers, squeue, app list, " +
			"application list, driver list",
		"job list --all": "history, sacct, job history",
		"job show":       "show, describe, inspect, app, application, driver",
		"kill":           "cancel, stop, rm, delete, scancel, job cancel, job stop, job delete, job rm, driver kill",
		"rerun":          "retry, restart, job retry, job restart",
		"wait":           "driver wait",
		"why":            "explain",
		"logs":           "tail, output, driver logs",
		"status":         "health, info, top, sinfo, ui, masters, cluster status",
		"submit":         "exec, sbatch, job run, job create",
		"settings":       "config",
		"login --show":   "whoami",
		"worker list":    "node, nodes, hosts",
		"worker drain":   "cordon, worker cordon",
		"spark submit":   "spark-submit, pyspark, spark run",
		"spark connect":  "notebook, jupyter",
		"schedule":       "cron",

		"worker drain --self":                          "worker decommission",
		"operator snapshot save":                       "backup, operator backup",
		"submit --deploy-mode cluster":                 "driver submit",
		"spark submit --schedule CRON --name NAME ...": "schedule create, schedule add, schedule set",
	} {
		for guess := range strings.SplitSeq(list, ", ") {
			guesses[guess] = command
		}
	}
	return guesses
}

// similarCommand looks for word below parent, then for a command of that name anywhere, and then for a misspelling.
func similarCommand(parent *cobra.Command, word string) *cobra.Command {
	singular := strings.TrimSuffix(word, "s")
	if sub := subcommand(parent, word); sub != nil {
		return sub
	}
	if sub := subcommand(parent, singular); sub != nil {
		return sub
	}
	for level := []*cobra.Command{parent.Root()}; len(level) > 0; {
		var matches, next []*cobra.Command
		for _, cmd := range level {
			next = append(next, visibleCommands(cmd)...)
		}
		for _, cmd := range next {
			if cmd.Name() == word || cmd.Name() == singular {
				matches = append(matches, cmd)
			}
		}
		// Below another command, "delete" is about that command's noun. So only a top-level command is a good guess.
		if len(matches) == 1 {
			return matches[0]
		}
		if len(matches) > 1 || parent.HasParent() {
			break
		}
		level = next
	}
	var names []string
	for _, sub := range visibleCommands(parent) {
		names = append(names, sub.Name())
	}
	return subcommand(parent, nearest(word, names))
}

// subcommand returns the subcommand of parent that is called word, or else one with a verb that means the same.
func subcommand(parent *cobra.Command, word string) *cobra.Command {
	candidates := []string{word}
	if parent.HasParent() {
		candidates = relatedVerbs(word)
	}
	for _, name := range candidates {
		for _, sub := range visibleCommands(parent) {
			if sub.Name() == name {
				return sub
			}
		}
	}
	return nil
}

func visibleCommands(parent *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(parent.Commands()), func(cmd *cobra.Command) bool { return cmd.Hidden })
}

// similarFlag returns the flag of cmd that name misspells, or the only one that has name as its first or last part.
func similarFlag(cmd *cobra.Command, name string) string {
	var names, longer []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		names = append(names, f.Name)
		if strings.HasPrefix(f.Name, name+"-") || strings.HasSuffix(f.Name, "-"+name) {
			longer = append(longer, f.Name)
		}
	})
	if len(longer) == 1 {
		return longer[0]
	}
	return nearest(name, names)
}

// nearest returns the name that word misspells, or "". A short word may have fewer typos, because any two letters
// are within two edits of each other.
func nearest(word string, names []string) string {
	best, limit := "", min(maxTypos, len(word)/3)
	for _, name := range names {
		if distance := levenshtein.Distance(word, name, nil); distance <= limit {
			best, limit = name, distance-1
		}
	}
	return best
}
