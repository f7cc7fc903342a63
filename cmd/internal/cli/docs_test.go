package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

var (
	codeSpan    = regexp.MustCompile("`(hearth [^`]+)`")
	codeBlock   = regexp.MustCompile("(?s)```[a-z]*\n(.*?)```")
	codeLine    = regexp.MustCompile(`(?m)(?:^ *|[$(;|&] ?|do |then )(hearth .*)`)
	endOfWords  = regexp.MustCompile(`#| -- | ::: |[|;&)<>]`)
	quoted      = regexp.MustCompile(`'[^']*'`)
	commandWord = regexp.MustCompile(`^[a-z][a-z-]*$`)
	flagName    = regexp.MustCompile(`^--([a-z][a-z-]*)`)
)

// commandsIn extracts the hearth command lines from a Markdown document. Each is cut at the first
// shell operator or "--".
func commandsIn(text string) []string {
	var lines []string
	for _, m := range codeSpan.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
		lines = append(lines, m[1])
	}
	for _, block := range codeBlock.FindAllStringSubmatch(strings.ReplaceAll(text, "\\\n", " "), -1) {
		for _, m := range codeLine.FindAllStringSubmatch(block[1], -1) {
			lines = append(lines, m[1])
		}
	}
	for i, line := range lines {
		line = quoted.ReplaceAllString(line, "ARG")
		lines[i] = line
		if at := endOfWords.FindStringIndex(line); at != nil {
			lines[i] = line[:at[0]]
		}
	}
	return lines
}

func TestDocs_UseExistingCommandsAndFlags(t *testing.T) {
	const top = "../../.."
	paths := []string{filepath.Join(top, "README.md")}
	for _, dir := range []string{"docs", "docs/*", "docs/*/*", "deploy", "examples/*"} {
		more, err := filepath.Glob(filepath.Join(top, dir, "*.md"))
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, more...)
	}
	seen, root := 0, Tree(cmdutil.Streams{})
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range commandsIn(string(text)) {
			seen++
			words := strings.Fields(strings.NewReplacer("[", " ", "]", " ", ",", " ").Replace(line))[1:]
			cmd, rest, err := root.Find(words)
			if err != nil {
				t.Errorf("%s: %s: %v", path, line, err)
				continue
			}
			if cmd.HasSubCommands() && len(rest) > 0 && commandWord.MatchString(rest[0]) {
				t.Errorf("%s: %s: %s has no subcommand %s", path, line, cmd.CommandPath(), rest[0])
			}
			for _, word := range rest {
				m := flagName.FindStringSubmatch(word)
				if m != nil && m[1] != "help" && cmd.Flag(m[1]) == nil {
					t.Errorf("%s: %s: %s has no --%s", path, line, cmd.CommandPath(), m[1])
				}
			}
		}
	}
	if seen < 100 {
		t.Errorf("only %d commands were found", seen)
	}
}
