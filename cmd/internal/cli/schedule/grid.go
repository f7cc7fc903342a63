package schedule

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/mattn/go-runewidth"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// chainTable prints the grid of a pipeline, which may be nil. If a column for each step does not fit the terminal, the
// steps become rows.
func chainTable(w io.Writer, chain *api.ChainView) error {
	if chain == nil {
		return nil
	}
	rows := slices.Clone(chain.Rows)
	for i := range rows {
		rows[i].Due = cmdutil.FormatLabel(cmp.Or(rows[i].Due, rows[i].DueAt))
	}
	for _, row := range chain.ByHand {
		row.Due = cmdutil.FormatLabel(row.Due) + " (by hand)"
		rows = append(rows, row)
	}
	text := gridByDueTime(chain.Steps, rows)
	header, _, _ := strings.Cut(text, "\n")
	// The last column may be wider than its heading.
	if !cmdutil.IsWide(w) && runewidth.StringWidth(header)+len(model.DueSucceeded) > cmdutil.Columns(w) {
		text = gridByStep(chain.Steps, rows, cmdutil.Columns(w))
	}
	_, err := fmt.Fprint(w, "\n"+text)
	return err
}

func gridByDueTime(steps []api.ChainStep, rows []api.ChainRow) string {
	var text strings.Builder
	t := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0) // a cmdutil.Table needs fixed names for its columns
	cells := []string{"DUE"}
	for _, step := range steps {
		cells = append(cells, safetext.Line(step.Name))
	}
	_, _ = fmt.Fprintln(t, strings.Join(cells, "\t"))
	for _, row := range rows {
		cells = []string{row.Due}
		for _, cell := range row.Cells {
			cells = append(cells, cmdutil.OrDash(cmp.Or(string(cell.Status), string(cell.State))))
		}
		_, _ = fmt.Fprintln(t, strings.Join(cells, "\t"))
	}
	_ = t.Flush() // a strings.Builder never fails
	return text.String()
}

// gridByStep has one character for each cell, under a letter that stands for the due time.
func gridByStep(steps []api.ChainStep, rows []api.ChainRow, columns int) string {
	const letters = "abcdefghijklmnopqrstuvwxyz"
	rows = rows[:min(len(rows), len(letters))]
	marks := map[model.DueStatus]string{
		model.DueSucceeded: ".", model.DueFailed: "F", model.DueRunning: "R",
		model.DueWaiting: "W", model.DueNotRun: "-",
	}
	nameWidth := len("STEP")
	for _, step := range steps {
		nameWidth = max(nameWidth, runewidth.StringWidth(safetext.Line(step.Name)))
	}
	nameWidth = max(len("STEP"), min(nameWidth, columns-2*len(rows)-1))
	var text strings.Builder
	line := func(name string, cell func(row int) string) {
		text.WriteString(runewidth.FillRight(runewidth.Truncate(name, nameWidth, "…"), nameWidth+1))
		for row := range rows {
			text.WriteString(" " + cell(row))
		}
		text.WriteString("\n")
	}
	line("STEP", func(row int) string { return letters[row : row+1] })
	for i, step := range steps {
		line(safetext.Line(step.Name), func(row int) string { return cmp.Or(marks[rows[row].Cells[i].Status], "?") })
	}
	var legend []string
	for i, row := range rows {
		legend = append(legend, fmt.Sprintf("%c=%s", letters[i], row.Due))
	}
	cmdutil.Paragraph(&text, "", strings.Join(legend, ", "))
	cmdutil.Paragraph(&text, "", ". succeeded, F failed, R running, W waiting, - not run, ? unknown")
	return text.String()
}
