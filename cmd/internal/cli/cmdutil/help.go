package cmdutil

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Titles that have a fixed place in help. The groups that a command names itself come first.
const (
	// Ungrouped takes a flag out of its group. Help lists it under PlainFlags or OtherFlags.
	Ungrouped = ""
	// PlainFlags has the ungrouped flags of a command that names no groups itself.
	PlainFlags = "Flags"
	// OtherFlags has the ungrouped flags, such as --help, of a command that does.
	OtherFlags = "Other flags"
	// ConnectionFlags say how to reach the masters.
	ConnectionFlags = "Connection and TLS flags"
)

// Annotations of a flag: the title of its group, and its position among the command's grouped flags.
const (
	titleAnnotation    = "hearth_help_title"
	positionAnnotation = "hearth_help_position"
)

// GroupFlags lists the named flags under title in the help of cmd. Groups appear in the order of the
// calls, and flags in the order of names. A flag that is in a group already moves to this one.
// It panics if cmd lacks one of the flags.
func GroupFlags(cmd *cobra.Command, title string, names ...string) {
	last := 0
	cmd.Flags().VisitAll(func(f *pflag.Flag) { last = max(last, position(f)) })
	for i, name := range names {
		f := mustLookUp(cmd, name)
		if f.Annotations == nil {
			f.Annotations = map[string][]string{}
		}
		f.Annotations[titleAnnotation] = []string{title}
		f.Annotations[positionAnnotation] = []string{strconv.Itoa(last + 1 + i)}
	}
}

func mustLookUp(cmd *cobra.Command, name string) *pflag.Flag {
	f := cmd.Flags().Lookup(name)
	if f == nil {
		panic(cmd.Name() + " has no flag --" + name)
	}
	return f
}

func annotate(cmd *cobra.Command, key, value string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[key] = value
}

// annotation returns "" for a flag that is in no group.
func annotation(f *pflag.Flag, key string) string { return strings.Join(f.Annotations[key], "") }

// position orders the flags below one title. Of the ungrouped flags, those that most commands have come last.
func position(f *pflag.Flag) int {
	if annotation(f, titleAnnotation) != Ungrouped {
		n, _ := strconv.Atoi(annotation(f, positionAnnotation))
		return n
	}
	if slices.Contains([]string{"output", "help", "version"}, f.Name) {
		return 1
	}
	return 0
}

// FlagGroup is a heading in help and the flags below it.
type FlagGroup struct {
	Title string
	Flags []*pflag.Flag
}

// FlagGroups returns the visible flags of cmd in the order of its help: the command's own groups,
// the ungrouped flags in the order of their definition, and ConnectionFlags.
func FlagGroups(cmd *cobra.Command) []FlagGroup {
	var flags []*pflag.Flag
	cmd.Flags().SortFlags = false
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			flags = append(flags, f)
		}
	})
	slices.SortStableFunc(flags, func(a, b *pflag.Flag) int { return cmp.Compare(position(a), position(b)) })

	fixed := []string{Ungrouped, ConnectionFlags}
	var own []string
	byTitle := map[string][]*pflag.Flag{}
	for _, f := range flags {
		title := annotation(f, titleAnnotation)
		if !slices.Contains(fixed, title) && !slices.Contains(own, title) {
			own = append(own, title)
		}
		byTitle[title] = append(byTitle[title], f)
	}

	ungroupedTitle := PlainFlags
	if len(own) > 0 {
		ungroupedTitle = OtherFlags
	}
	var groups []FlagGroup
	for _, title := range slices.Concat(own, fixed) {
		if len(byTitle[title]) > 0 {
			groups = append(groups, FlagGroup{Title: cmp.Or(title, ungroupedTitle), Flags: byTitle[title]})
		}
	}
	return groups
}

// String formats the group for a terminal, without a final newline.
func (g FlagGroup) String() string {
	fs := pflag.NewFlagSet(g.Title, pflag.ContinueOnError)
	fs.SortFlags = false
	for _, f := range g.Flags {
		fs.AddFlag(f)
	}
	return g.Title + ":\n" + strings.TrimRight(fs.FlagUsagesWrapped(Width), "\n")
}

// UseFlagGroups makes the help of root and its subcommands follow GroupFlags and ShortenHelp. Call it once root has
// all its subcommands.
func UseFlagGroups(root *cobra.Command) {
	acceptHelpAll(root)
	// The template reads the text from an annotation, because cobra's template functions are global.
	const alphabetical = "Flags:\n{{.LocalFlags.FlagUsages | trimTrailingWhitespaces}}"
	root.SetUsageTemplate(strings.Replace(root.UsageTemplate(), alphabetical, "{{.Annotations.flags}}", 1))
	printUsage, printHelp := root.UsageFunc(), root.HelpFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		annotate(cmd, "flags", flagsHelp(cmd))
		return printUsage(cmd)
	})
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if wantsShortHelp(cmd) {
			cmd.Long, _, _ = strings.Cut(cmd.Long, "\n\n")
		}
		printHelp(cmd, args)
	})
}

func flagsHelp(cmd *cobra.Command) string {
	if wantsShortHelp(cmd) {
		return commonFlagsHelp(cmd)
	}
	var sections []string
	for _, group := range FlagGroups(cmd) {
		sections = append(sections, group.String())
	}
	return strings.Join(sections, "\n\n")
}
