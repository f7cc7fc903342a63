package main

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cpuguy83/go-md2man/v2/md2man"
	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/cmd/commandtree"
)

// writeManual writes below dir
//
//	man/man1/hearth*.1.gz    a page for each command
//	man/man5/hearth.hcl.5.gz the page about the configuration
//	completions/hearth.bash, _hearth, hearth.fish
func writeManual(dir, version, configuration string, at time.Time) error {
	root := commandtree.New()
	root.DisableAutoGenTag = true // inherited by subcommands
	pages, err := commandPages(root, version, at)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Clean(configuration))
	if err != nil {
		return fmt.Errorf("write the manual: %w", err)
	}
	pages["man5/hearth.hcl.5"] = configurationPage(text, version, at)
	for name, page := range pages {
		var packed bytes.Buffer
		z, err := gzip.NewWriterLevel(&packed, gzip.BestCompression) // no name or timestamp in the header
		if err != nil {
			return err
		}
		if _, err := z.Write(page); err != nil {
			return err
		}
		if err := z.Close(); err != nil {
			return err
		}
		if err := writeFile(filepath.Join(dir, "man", name+".gz"), packed.Bytes()); err != nil {
			return err
		}
	}
	return writeCompletions(filepath.Join(dir, "completions"), commandtree.New())
}

// commandPages returns the man pages of all visible commands, keyed by file name. It modifies root.
func commandPages(root *cobra.Command, version string, at time.Time) (map[string][]byte, error) {
	pages := map[string][]byte{}
	var walk func(cmd *cobra.Command) error
	walk = func(cmd *cobra.Command) error {
		moveFlagsToDescription(cmd)
		var page bytes.Buffer
		header := doc.GenManHeader{Section: "1", Date: &at, Source: "hearth " + version, Manual: "Hearth"}
		if err := doc.GenMan(cmd, &header, &page); err != nil {
			return fmt.Errorf("generate man page for %s: %w", cmd.CommandPath(), err)
		}
		name := "hearth"
		if cmd.HasParent() {
			name = dashed(cmd)
		}
		pages["man1/"+name+".1"] = page.Bytes()
		for _, sub := range cmd.Commands() {
			if !sub.IsAvailableCommand() || sub.IsAdditionalHelpTopicCommand() {
				continue
			}
			if err := walk(sub); err != nil {
				return err
			}
		}
		return nil
	}
	return pages, walk(root)
}

// moveFlagsToDescription appends the section OPTIONS to the description of cmd, with the groups of
// --help. It hides the flags, because cobra would list them again by alphabet.
func moveFlagsToDescription(cmd *cobra.Command) {
	cmd.InitDefaultHelpFlag()
	if !strings.Contains(cmd.Use, "[flags]") {
		cmd.Use += " [flags]" // cobra adds this only for visible flags
	}
	var text strings.Builder
	text.WriteString(cmp.Or(cmd.Long, cmd.Short) + "\n\n# OPTIONS\n")
	for _, group := range commandtree.FlagGroups(cmd) {
		fmt.Fprintf(&text, "\n### %s\n\n", group.Title)
		for _, flag := range group.Flags {
			fmt.Fprintf(&text, "%s\n\t%s\n\n", flagSynopsis(flag), flag.Usage)
			flag.Hidden = true
		}
	}
	cmd.Long = text.String()
}

// flagSynopsis returns the names and the default of a flag as Markdown, such as **-f**, **--follow**[=false].
func flagSynopsis(flag *pflag.Flag) string {
	names := "**--" + flag.Name + "**"
	if flag.Shorthand != "" {
		names = "**-" + flag.Shorthand + "**, " + names
	}
	value := "=" + flag.DefValue
	if flag.Value.Type() == "string" {
		value = fmt.Sprintf("=%q", flag.DefValue)
	}
	if flag.NoOptDefVal != "" { // the value is optional
		value = "[" + value + "]"
	}
	return names + value
}

// dashed returns a man page name such as hearth-operator-raft-list.
func dashed(cmd *cobra.Command) string {
	if !cmd.HasParent() {
		return cmd.Name()
	}
	return dashed(cmd.Parent()) + "-" + cmd.Name()
}

// configurationPage converts the configuration reference to hearth.hcl(5).
func configurationPage(markdown []byte, version string, at time.Time) []byte {
	title := fmt.Sprintf("%% \"HEARTH.HCL\" \"5\" %q %q %q\n\n# NAME\n\n"+
		"hearth.hcl - settings of Hearth's masters, workers and clients\n\n",
		at.Format("Jan 2006"), "hearth "+version, "Hearth")
	return md2man.Render(append([]byte(title), markdown...))
}

func writeCompletions(dir string, root *cobra.Command) error {
	for name, generate := range map[string]func(*bytes.Buffer) error{
		"hearth.bash": func(b *bytes.Buffer) error { return root.GenBashCompletionV2(b, true) },
		"_hearth":     func(b *bytes.Buffer) error { return root.GenZshCompletion(b) },
		"hearth.fish": func(b *bytes.Buffer) error { return root.GenFishCompletion(b, true) },
	} {
		var script bytes.Buffer
		if err := generate(&script); err != nil {
			return fmt.Errorf("write completion %s: %w", name, err)
		}
		if err := writeFile(filepath.Join(dir, name), script.Bytes()); err != nil {
			return err
		}
	}
	return nil
}

// writeFile writes a world-readable file, creating parent directories as needed.
func writeFile(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { //nolint:gosec // package contents are public
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := os.WriteFile(path, data, 0o644); err != nil { //nolint:gosec // package contents are public
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
