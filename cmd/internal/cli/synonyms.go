package cli

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// This file accepts the words of Docker, gh, kubectl and Slurm where they can mean only one thing. Other guesses get
// a suggestion; see suggest.go.

// verbSynonyms is keyed by a verb, or by a noun and a verb. "create" stands for "set" only where it overwrites
// nothing that the user cannot get back, which rules out secrets and webhooks.
func verbSynonyms() map[string][]string {
	return map[string][]string{
		"list":    {"ls"},
		"show":    {"describe", "get", "info", "inspect", "status", "view"},
		"get":     {"list", "ls", "show"},
		"create":  {"add", "new"},
		"set":     {"put", "update"},
		"delete":  {"remove", "rm"},
		"remove":  {"delete", "rm"},
		"undrain": {"resume", "uncordon"},
		"pause":   {"disable", "suspend"},
		"resume":  {"enable", "unpause"},

		"cluster init":  {"create"},
		"group add":     {"create"},
		"user add":      {"create"},
		"token revoke":  {"delete", "rm"},
		"queue set":     {"add", "create"},
		"job list":      {"ps"},
		"secret delete": {"unset"},
		"schedule run":  {"trigger"},
	}
}

// relatedVerbs returns word and all verbs that verbSynonyms links it to, under any noun, nearest first. They are good
// enough to suggest, but not to run: "add" stands for `queue set`, so `secret add` suggests `secret set`.
func relatedVerbs(word string) []string {
	table := verbSynonyms()
	related := []string{word}
	for i := 0; i < len(related); i++ {
		for _, command := range slices.Sorted(maps.Keys(table)) {
			words := strings.Fields(command)
			group := slices.Concat(words[len(words)-1:], table[command])
			if !slices.Contains(group, related[i]) {
				continue
			}
			for _, verb := range group {
				if !slices.Contains(related, verb) {
					related = append(related, verb)
				}
			}
		}
	}
	return related
}

// flagSynonyms maps another tool's flag to Hearth's.
func flagSynonyms() map[string]string {
	return map[string]string{
		"cpu": "cores", "cpus": "cores", "mem": "memory", "replicas": "executors", "workdir": "chdir",
		"status": "state", "format": "output", "cron": "schedule", "timezone": "time-zone", "ttl": "expires",
	}
}

// acceptSynonyms gives the commands below parent their aliases, and lets them accept flagSynonyms.
func acceptSynonyms(parent *cobra.Command) {
	verbs := verbSynonyms()
	meanings := map[string]int{} // `group rm` could delete a group or remove a member
	for _, cmd := range parent.Commands() {
		cmd.Aliases = slices.Concat(verbs[cmd.Name()], verbs[parent.Name()+" "+cmd.Name()])
		meanings[cmd.Name()]++
		for _, alias := range cmd.Aliases {
			meanings[alias]++
		}
	}
	for _, cmd := range parent.Commands() {
		cmd.Aliases = slices.DeleteFunc(cmd.Aliases, func(alias string) bool { return meanings[alias] > 1 })
		acceptFlagSynonyms(cmd.Flags())
		if cmd.HasSubCommands() {
			acceptSynonyms(cmd)
		}
	}
}

func acceptFlagSynonyms(fs *pflag.FlagSet) {
	names := map[string]string{}
	for synonym, name := range flagSynonyms() {
		if fs.Lookup(name) != nil && fs.Lookup(synonym) == nil {
			names[synonym] = name
		}
	}
	normalize := fs.GetNormalizeFunc()
	fs.SetNormalizeFunc(func(fs *pflag.FlagSet, typed string) pflag.NormalizedName {
		if name, ok := names[typed]; ok {
			return pflag.NormalizedName(name)
		}
		return normalize(fs, typed)
	})
}
