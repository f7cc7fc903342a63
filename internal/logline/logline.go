package logline

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/hearthd/hearth/internal/safetext"
)

// Line limits. The longest value that Hearth logs is an 8 KiB panic stack.
const (
	// Max is the maximum line length in bytes, including the newline.
	Max = 16 << 10
	// A truncated JSON line keeps keepFields fields of at most keepText bytes each.
	keepText   = 1 << 10
	keepFields = 12
)

// Writer escapes unsafe text and truncates lines to Max bytes. Each Write makes one call to the underlying
// writer, so it is safe for concurrent use if that writer is.
type Writer struct {
	out  io.Writer
	json bool
}

// NewWriter returns a Writer to out. Set asJSON if each line is a JSON object.
func NewWriter(out io.Writer, asJSON bool) *Writer { return &Writer{out: out, json: asJSON} }

// Write treats p as a single line, even if it has embedded newlines.
func (w *Writer) Write(p []byte) (int, error) {
	line := w.escape(p)
	if len(line) > Max {
		if w.json {
			line = shortJSON(line)
		} else {
			line = shortText(line)
		}
	}
	if _, err := w.out.Write(line); err != nil {
		return 0, err
	}
	return len(p), nil // truncation is not a short write
}

// escape makes one record safe. It indents the lines after the first, as hclog does only for values,
// so that they cannot pass for records.
func (w *Writer) escape(p []byte) []byte {
	if w.json {
		return safetext.JSON(p)
	}
	out := make([]byte, 0, len(p))
	for line := range strings.Lines(safetext.Lines(string(p))) {
		if len(out) > 0 && !strings.HasPrefix(line, "  ") {
			out = append(out, "  | "...)
		}
		out = append(out, line...)
	}
	return out
}

func shortText(p []byte) []byte {
	end := fmt.Sprintf(" … (%d bytes cut)\n", len(p)-Max)
	return append([]byte(strings.ToValidUTF8(string(p[:Max-len(end)-8]), "")), end...)
}

// shortJSON truncates values and drops excess fields. It always keeps hclog's own fields.
func shortJSON(p []byte) []byte {
	var fields map[string]any
	if err := json.Unmarshal(p, &fields); err != nil {
		fields = map[string]any{"@message": "unparsable log line: " + cut(string(bytes.TrimSpace(p)))}
	}
	kept := make(map[string]any, keepFields)
	for _, name := range []string{"@level", "@message", "@module", "@timestamp", "@caller"} {
		if v, there := fields[name]; there {
			kept[name] = cutValue(v)
			delete(fields, name)
		}
	}
	for name, v := range fields {
		if len(kept) >= keepFields {
			break
		}
		kept[cut(name)] = cutValue(v)
	}
	kept["bytes_cut"] = len(p)
	line, err := json.Marshal(kept)
	line = safetext.JSON(line)
	if err != nil || len(line) >= Max {
		line = []byte(`{"@level":"error","@message":"log line too long"}`)
	}
	return append(line, '\n')
}

// cutValue truncates a string. An object or array becomes a prefix of its JSON encoding.
func cutValue(v any) any {
	switch x := v.(type) {
	case string:
		return cut(x)
	case map[string]any, []any:
		data, err := json.Marshal(x)
		if err != nil {
			return "…"
		}
		return cut(string(data))
	}
	return v
}

func cut(s string) string {
	if len(s) <= keepText {
		return s
	}
	return strings.ToValidUTF8(s[:keepText], "") + "…"
}
