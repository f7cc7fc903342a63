package safetext

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode"
)

const hostile = "é\x1b[2J\u009b\x9b\u202e\x7f\r\n\t世\\\r😀"

func TestLine_EscapesOnce(t *testing.T) {
	const want = `é\x1b[2J\u009b\x9b\u202e\x7f\r\n\t世\\r😀`
	if got := Line(hostile); got != want || Line(got) != want {
		t.Errorf("got %q and then %q, want %q", got, Line(got), want)
	}
}

func TestUnsafe_MatchesUnicode(t *testing.T) {
	for r := range rune(0x10000) {
		if want := unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control); Unsafe(r) != want {
			t.Errorf("%U: got %t, want %t", r, !want, want)
		}
	}
}

func TestJSON_KeepsTheValue(t *testing.T) {
	want, got := strings.ToValidUTF8(hostile, ""), ""
	data, _ := json.Marshal(want)
	data = JSON(data)
	if err := json.Unmarshal(data, &got); err != nil || got != want || strings.ContainsFunc(string(data), Unsafe) {
		t.Errorf("%q decodes to %q (error %v), want safe JSON for %q", data, got, err, want)
	}
}

func TestCell_IsNoFormula(t *testing.T) {
	for name, want := range map[string]string{"": "", "a-b@c": "a-b@c", "=1": "'=1", " @x": "' @x", "a;+1": "a;'+1", "\t=1": `\t=1`} {
		if got := Cell(name); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}

func TestWriter_IgnoresWriteBoundaries(t *testing.T) {
	const want = `é\x1b[2J\u009b\x9b\u202e\x7f` + "\n\t世\\\n😀"
	for cut := range len(hostile) {
		var got strings.Builder
		w := NewWriter(&got)
		w.Write([]byte(hostile[:cut]))
		w.Write([]byte(hostile[cut:]))
		if got.String() != want {
			t.Errorf("cut at %d: got %q, want %q", cut, &got, want)
		}
	}
}
