package cmdutil

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

const (
	helpAllFlag = "help-all"
	// commonAnnotation is the annotation of a command that lists its common flags, separated by spaces.
	commonAnnotation = "hearth_help_common"
)

// ShortenHelp limits the --help of cmd to the first paragraph of its description, its examples and the named flags,
// which should be those that most users need. --help-all, the man page and the reference still have everything.
// It panics if cmd lacks one of the flags.
func ShortenHelp(cmd *cobra.Command, common ...string) {
	for _, name := range common {
		mustLookUp(cmd, name)
	}
	annotate(cmd, commonAnnotation, strings.Join(common, " "))
}

// acceptHelpAll adds --help-all to cmd and its subcommands. Commands whose --help is complete take it too, so that
// the habit works everywhere. The flag is hidden, because the last line of a shortened help introduces it.
func acceptHelpAll(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.BoolFunc(helpAllFlag, "help with all flags", func(value string) error { return fs.Set("help", value) })
	fs.Lookup(helpAllFlag).Hidden = true
	for _, sub := range cmd.Commands() {
		acceptHelpAll(sub)
	}
}

// wantsShortHelp reports whether cmd has common flags, and the user has not asked for the others.
func wantsShortHelp(cmd *cobra.Command) bool {
	return cmd.Annotations[commonAnnotation] != "" && !cmd.Flags().Changed(helpAllFlag)
}

// commonFlagsHelp returns the section of a shortened help that lists the flags.
func commonFlagsHelp(cmd *cobra.Command) string {
	group := FlagGroup{Title: "Common flags"}
	for name := range strings.FieldsSeq(cmd.Annotations[commonAnnotation]) {
		group.Flags = append(group.Flags, cmd.Flags().Lookup(name))
	}
	const footer = "%s\n\nUse \"%s --%s\" for all flags and the full description."
	return fmt.Sprintf(footer, group, cmd.CommandPath(), helpAllFlag)
}
