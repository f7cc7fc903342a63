package cmdutil

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mattn/go-runewidth"
)

func render(t *testing.T, format string, view any, table func(io.Writer) error) string {
	t.Helper()
	var text strings.Builder
	out := Output{Format: format}
	if err := out.Print(&text, view, table); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func TestTable_FitsWidthUnlessWide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id, name, reason := strings.Repeat("i", 40), strings.Repeat("名", 40), strings.Repeat("r", 200)
		submitted := Time(time.Now().Add(-3 * time.Hour).UTC().Format("2006-01-02T15:04:05.000Z"))
		table := func(w io.Writer) error {
			table := NewTable(w, "ID", "NAME", "KIND", "DUE", "SUBMITTED", "REASON").WideOnly("KIND").OmitEmpty("DUE").Shorten("NAME", "REASON")
			table.Row(id, name, "batch", "", submitted, reason)
			return table.Flush()
		}
		narrow := render(t, FormatTable, nil, table)
		head, row, _ := strings.Cut(strings.TrimSpace(narrow), "\n")
		if got := strings.Join(strings.Fields(head), " "); got != "ID NAME SUBMITTED REASON" {
			t.Errorf("columns %q", got)
		}
		if runewidth.StringWidth(row) != Width || !strings.HasPrefix(row, id) || !strings.Contains(row, "3h ago") || strings.Count(row, ellipsis) != 2 {
			t.Errorf("row of %d columns: %s", runewidth.StringWidth(row), row)
		}
		wide := render(t, FormatWide, nil, table)
		for _, want := range []string{name, reason, "batch", "DUE", "1999-12-31T21:00:00Z"} {
			if !strings.Contains(wide, want) {
				t.Errorf("-o wide lacks %q:\n%s", want, wide)
			}
		}
	})
}

func TestTable_RejectsAmbiguousTitles(t *testing.T) {
	if err := NewTable(io.Discard, "USED", "USED").Flush(); err == nil {
		t.Error("two columns of one name are accepted")
	}
	if err := NewTable(io.Discard, "NAME").Shorten("NAMES").Flush(); err == nil {
		t.Error("an unknown column is accepted")
	}
}

func TestParagraph_IndentsWrappedLines(t *testing.T) {
	var text strings.Builder
	Paragraph(&text, "- ", strings.Repeat("word ", 30)+"end")
	want := "-" + strings.Repeat(" word", 19) + "\n " + strings.Repeat(" word", 11) + " end\n"
	if text.String() != want {
		t.Errorf("got\n%swant\n%s", text.String(), want)
	}
}

func TestParagraph_KeepsACommandOnOneLine(t *testing.T) {
	start, long := strings.Repeat("word ", 17)+"run", "`"+strings.Repeat("arg ", 30)+"`"
	for text, want := range map[string]string{
		start + " `hearth worker restart` or `b c`": start + "\n`hearth worker restart` or `b c`\n",
		start + " " + long + " then":                start + "\n" + long + "\nthen\n",
		start + " `one stray backtick\x00":          start + " `one stray\nbacktick\\x00\n",
	} {
		var got strings.Builder
		if Paragraph(&got, "", text); got.String() != want {
			t.Errorf("got\n%swant\n%s", &got, want)
		}
	}
}

func TestSpan_KeepsTwoUnits(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Second: "0s", 45900 * time.Millisecond: "45s", 200 * time.Second: "3m20s", 7510 * time.Second: "2h5m", 76*time.Hour + time.Minute: "3d4h",
	} {
		if got := Span(d); got != want {
			t.Errorf("Span(%v) = %q, want %q", d, got, want)
		}
	}
}

func TestPrintCSV_HasTheKeysOfJSON(t *testing.T) {
	type amount struct {
		Cores *float64 `json:"cores"`
	}
	type Common struct {
		Queue string `json:"queue"`
	}
	type row struct {
		Name string `json:"name"`
		Common
		Used   *amount           `json:"used,omitempty"`
		Labels map[string]string `json:"labels"`
	}
	view := struct {
		Version int   `json:"version"`
		Rows    []row `json:"rows"`
	}{Rows: []row{{"=1+1", Common{"etl"}, &amount{new(2.0 / 3)}, map[string]string{"rack": "a"}}, {Name: "a,b"}}}
	want := `name,queue,used.cores,labels
'=1+1,etl,0.666667,"{""rack"":""a""}"
"a,b",,,
`
	if got := render(t, FormatCSV, view, nil); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestTable_UsesAWideTerminal(t *testing.T) {
	for columns, want := range map[int]int{0: Width, 80: Width, 150: 150} {
		var out strings.Builder
		table := NewTable(sizedWriter{&out, columns}, "REASON").Shorten("REASON")
		table.Row(strings.Repeat("x", 200))
		if err := table.Flush(); err != nil {
			t.Fatal(err)
		}
		if got := len([]rune(strings.Fields(out.String())[1])); got != want {
			t.Errorf("terminal of %d columns: got a row of %d, want %d", columns, got, want)
		}
	}
}
