package commandtree

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

// New returns the root command with all subcommands. Their output is discarded.
func New() *cobra.Command { return cli.Tree(cmdutil.Streams{Out: io.Discard, Err: io.Discard}) }

// FlagGroup is a heading in --help and the flags below it.
type FlagGroup = cmdutil.FlagGroup

// FlagGroups returns the visible flags of cmd, grouped and ordered as in its --help.
func FlagGroups(cmd *cobra.Command) []FlagGroup { return cmdutil.FlagGroups(cmd) }
