package requirements

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/hearthd/hearth/internal/usertext"
)

// MaxScriptBytes bounds a Python script that is submitted, which the CLI searches for its dependencies.
const MaxScriptBytes = 16 << 20

var (
	// scriptBlock captures the comment lines of inline metadata (PEP 723).
	scriptBlock   = regexp.MustCompile(`(?m)^# /// script[ \t]*\n((?:#(?: .*)?\n)*)# ///[ \t]*$`)
	commentPrefix = regexp.MustCompile(`(?m)^# ?`)
)

// inlineMetadata returns the TOML in a Python script. It returns "" if there is none, or no such file on this machine.
func inlineMetadata(script string) string {
	info, err := os.Stat(script)
	if err != nil || !info.Mode().IsRegular() || !strings.EqualFold(filepath.Ext(script), ".py") {
		return ""
	}
	data, _ := usertext.ReadFileBytes(script, MaxScriptBytes)   // the submission reports the error
	m := scriptBlock.FindStringSubmatch(usertext.Lenient(data)) // a script may declare any encoding
	if m == nil {
		return ""
	}
	return commentPrefix.ReplaceAllString(m[1], "")
}

// HasInlineMetadata reports whether path is a Python script that names its own dependencies (PEP 723).
func HasInlineMetadata(path string) bool { return inlineMetadata(path) != "" }

// ReadScript returns the environment of a script's inline metadata. It needs uv only if the script has a lock or
// settings for uv.
func (r *Reader) ReadScript(ctx context.Context, script string) (Environment, error) {
	var inline struct {
		RequiresPython string `toml:"requires-python"`
		Dependencies   []string
		Tool           struct{ UV *uvTable }
	}
	block := inlineMetadata(script)
	if len(block) > maxTOMLBytes {
		return Environment{}, fmt.Errorf("the block `# /// script` of %s: %w",
			script, usertext.TooLargeError{Limit: maxTOMLBytes})
	}
	if _, err := parseTOML(block, &inline); err != nil {
		return Environment{}, fmt.Errorf("the block `# /// script` of %s: %w", script, err)
	}
	r.version = versionRange(inline.RequiresPython)
	dir, selectScript := filepath.Dir(script), "--script="+filepath.Base(script)
	r.dir, r.inline = dir, inline.Tool.UV
	r.script, _ = filepath.Abs(script) // it has been read
	var lines []string
	var err error
	switch {
	case exists(script + ".lock"):
		lines, err = r.export(ctx, dir, script+".lock", selectScript, "--locked")
	case inline.Tool.UV != nil:
		lines, err = r.export(ctx, dir, script+".lock", selectScript)
	default:
		file := requirementsFile{reader: r, location: script, base: dir, source: metadata}
		lines, err = file.expand(ctx, strings.Join(inline.Dependencies, "\n"))
	}
	if err != nil {
		return Environment{}, err
	}
	return r.finish(ctx, lines)
}
