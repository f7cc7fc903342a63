package cmdutil

import (
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/safetext"
)

// hintIntro matches what precedes a suggested command in a message, as opposed to a job's own command line.
const hintIntro = "(?:`|\\(|\\b(?:see|run|with|from|in|again|it:)\\s+)"

// hints makes the commands that messages suggest reach the cluster that the messages are about. After
// `hearth submit --cluster dev`, "hearth kill ID" becomes "hearth kill --cluster dev ID". It edits the output, because
// many messages come from the masters, which do not know how the user has chosen them.
//
// The zero value changes nothing. A command sets the fields when it connects, before it starts goroutines.
type hints struct {
	command *regexp.Regexp
	flags   string
}

// hintWriter applies hints to each write.
type hintWriter struct {
	w     io.Writer
	hints *hints
}

func (h hintWriter) Write(p []byte) (int, error) {
	if h.hints.flags == "" {
		return h.w.Write(p)
	}
	text := h.hints.command.ReplaceAllStringFunc(string(p), func(found string) string { return found + h.hints.flags })
	if _, err := io.WriteString(h.w, text); err != nil {
		return 0, err
	}
	return len(p), nil
}

// withHintsOf returns a writer to w that applies the hints of stderr, if that has any.
func withHintsOf(stderr, w io.Writer) io.Writer {
	if h, ok := stderr.(hintWriter); ok {
		return hintWriter{w, h.hints}
	}
	return w
}

// Verbatim returns the writer behind Streams.Err, for a job's own output and for drawing on a terminal.
func Verbatim(stderr io.Writer) io.Writer {
	if h, ok := stderr.(hintWriter); ok {
		return h.w
	}
	return stderr
}

// directHints makes later hints reach the cluster of conf.
func directHints(cmd *cobra.Command, s Streams, conf config.ClientConfig) {
	h, ok := s.Err.(hintWriter)
	flags := connectionFlags(cmd, s, conf)
	if !ok || flags == "" {
		return
	}
	pattern := hintIntro + "(?:" + strings.Join(clientCommands(cmd.Root()), "|") + `)\b`
	*h.hints = hints{command: regexp.MustCompile(pattern), flags: flags}
}

// clientCommands returns a pattern for each command below parent that connects to a cluster.
func clientCommands(parent *cobra.Command) (patterns []string) {
	for _, cmd := range parent.Commands() {
		patterns = append(patterns, clientCommands(cmd)...)
		if cmd.Flags().Lookup("cluster") != nil && cmd.Flags().Lookup("config") != nil {
			patterns = append(patterns, strings.ReplaceAll(cmd.CommandPath(), " ", `\s+`))
		}
	}
	return patterns
}

// connectionFlags returns the flags that keep the user's next command from reaching another cluster than that of conf.
// Each begins with a space.
func connectionFlags(cmd *cobra.Command, s Streams, conf config.ClientConfig) string {
	if conf.Cluster != "" {
		return ClusterFlag(s, conf.Cluster)
	}
	plain, _, err := config.LoadClient("", s.Env, nil)
	isOurs := func(addr string) bool { return slices.Contains(conf.Masters, addr) }
	if err != nil || slices.ContainsFunc(plain.Masters, isOurs) {
		return ""
	}
	var flags strings.Builder
	for _, name := range connectionFlagNames() {
		if flag := cmd.Flag(name); flag.Changed {
			flags.WriteString(" --" + name + " " + safetext.ShellWord(flag.Value.String(), "VALUE"))
		}
	}
	return flags.String()
}

// ClusterFlag returns " --cluster NAME", or "" if commands use that login anyway. HEARTH_CLUSTER is not enough for
// that, because it may be set for this command only.
func ClusterFlag(s Streams, name string) string {
	plain, _, _ := config.LoadClient("", s.Env, nil) // after an error, commands need the flag
	if plain.Cluster == name && config.FindLogins(s.Env).Current() == name {
		return ""
	}
	return " --cluster " + name
}
