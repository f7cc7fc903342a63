package cmdutil

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/mattn/go-runewidth"
	"github.com/mitchellh/go-wordwrap"
	"golang.org/x/term"

	"github.com/hearthd/hearth/internal/safetext"
)

const (
	// Width is the number of columns that help, tables and sentences fit, unless -o wide is given.
	Width = 100
	// gap separates two columns of a table.
	gap = "  "
	// minShortened is the width below which a table does not shorten a column.
	minShortened = 8
	// readableWidth is how much free text a table keeps, as long as it has a spare column or a name to abbreviate.
	readableWidth = 20
	ellipsis      = "…"
)

// wideWriter is the writer that Output.Print passes on for -o wide.
type wideWriter struct{ io.Writer }

// sizedWriter is the writer that Output.Print passes on for -o table.
type sizedWriter struct {
	io.Writer
	columns int // of the terminal, or 0
}

// terminalColumns returns 0 unless w is a terminal.
func terminalColumns(w io.Writer) int {
	file, ok := w.(*os.File)
	if !ok {
		return 0
	}
	columns, _, _ := term.GetSize(int(file.Fd()))
	return columns
}

// Columns returns the width of the terminal behind a writer from Output.Print, or Width if there is none.
func Columns(w io.Writer) int {
	if sized, _ := w.(sizedWriter); sized.columns > 0 {
		return sized.columns
	}
	return Width
}

// IsWide reports whether w comes from Output.Print with -o wide.
func IsWide(w io.Writer) bool {
	_, ok := w.(wideWriter)
	return ok
}

// Table writes aligned columns. To fit Width, it leaves out the columns of WideOnly. If that is not enough, it cuts
// the free text of Shorten to a width that is still readable, then leaves out the columns of Spare, and only then cuts
// further, also the names of Abbreviate. With -o wide it does none of this.
//
// It never cuts other columns. So an ID can always be copied, and so can a name that is the only ID of its row.
type Table struct {
	w                       io.Writer
	width                   int
	head                    []string
	rows                    [][]string
	wideOnly, sparse, spare []string
	shorten, abbreviate     []string
	favored                 map[string]int // the least width by title
}

// NewTable returns a table with an optional header row. On a terminal that is wider than Width, it uses the room.
func NewTable(w io.Writer, head ...string) *Table {
	sized, _ := w.(sizedWriter)
	return &Table{w: w, width: max(Width, sized.columns), head: head, favored: map[string]int{}}
}

// WideOnly names the columns that only -o wide shows.
func (t *Table) WideOnly(titles ...string) *Table {
	t.wideOnly = titles
	return t
}

// OmitEmpty names the columns that are left out if no row has a value in them, except with -o wide.
func (t *Table) OmitEmpty(titles ...string) *Table {
	t.sparse = titles
	return t
}

// Spare names the columns that may be left out to make room, the least important first.
func (t *Table) Spare(titles ...string) *Table {
	t.spare = titles
	return t
}

// Shorten names the columns of free text, such as reasons, which may be cut at the end. The widest is cut first.
func (t *Table) Shorten(titles ...string) *Table {
	t.shorten = titles
	return t
}

// Abbreviate names the columns of names that may be cut, because the row also has an ID. They are cut in the middle,
// since similar names often differ only at the end, as etl_daily_eu.py and etl_daily_us.py do. The first of the
// columns is cut last.
func (t *Table) Abbreviate(titles ...string) *Table {
	t.abbreviate = titles
	return t
}

// Favor keeps one of the columns of Shorten from being cut below width.
func (t *Table) Favor(title string, width int) *Table {
	t.favored[title] = width
	return t
}

// Row adds a row. Unsafe text is escaped, and empty cells are shown as "-".
func (t *Table) Row(cells ...any) {
	text := make([]string, len(cells))
	for i, cell := range cells {
		if at, ok := cell.(Time); ok && IsWide(t.w) {
			cell = at.Exact()
		}
		text[i] = OrDash(safetext.Line(fmt.Sprint(cell)))
	}
	t.rows = append(t.rows, text)
}

// column is a column that a table shows.
type column struct {
	title        string
	index, width int
	// minWidth is less than width only if the column may be cut.
	minWidth int
	// goodWidth is what the column needs to be useful. It lies between minWidth and width.
	goodWidth int
	cutMiddle bool
}

// cell cuts or pads text to the column's width.
func (c column) cell(text string) string {
	if c.cutMiddle && runewidth.StringWidth(text) > c.width {
		start := runewidth.Truncate(text, (c.width-1)/2, "")
		text = start + runewidth.TruncatePrefix(text, c.width-runewidth.StringWidth(start), ellipsis)
	}
	return runewidth.FillRight(runewidth.Truncate(text, c.width, ellipsis), c.width)
}

// Flush writes the table. It fails if two columns have one title, or if a title that an option names does not exist.
func (t *Table) Flush() error {
	if err := t.checkTitles(); err != nil {
		return err
	}
	columns := t.columns()
	if !IsWide(t.w) {
		columns = t.dropSpare(columns)
		t.shrink(columns, func(c *column) int { return c.goodWidth })
		t.shrink(columns, func(c *column) int { return c.minWidth })
	}
	rows := t.rows
	if len(t.head) > 0 {
		rows = slices.Insert(rows, 0, t.head)
	}
	var out strings.Builder
	for _, row := range rows {
		var cells []string
		for _, c := range columns {
			if c.index < len(row) {
				cells = append(cells, c.cell(row[c.index]))
			}
		}
		out.WriteString(strings.TrimRight(strings.Join(cells, gap), " ") + "\n")
	}
	if _, err := io.WriteString(t.w, out.String()); err != nil {
		return fmt.Errorf("write table: %w", err)
	}
	return nil
}

func (t *Table) checkTitles() error {
	for i, title := range t.head {
		if slices.Index(t.head, title) != i {
			return fmt.Errorf("internal error: a table has two columns %q", title)
		}
	}
	for _, title := range slices.Concat(t.wideOnly, t.sparse, t.spare, t.shorten, t.abbreviate) {
		if !slices.Contains(t.head, title) {
			return fmt.Errorf("internal error: a table has no column %q", title)
		}
	}
	return nil
}

// columns returns the columns to show, each as wide as its widest cell.
func (t *Table) columns() []column {
	count := len(t.head)
	for _, row := range t.rows {
		count = max(count, len(row))
	}
	var columns []column
	for i := range count {
		title := ""
		if i < len(t.head) {
			title = t.head[i]
		}
		width, empty := len(title), true
		for _, row := range t.rows {
			if i < len(row) {
				width = max(width, runewidth.StringWidth(row[i]))
				empty = empty && row[i] == OrDash("")
			}
		}
		omitted := empty && slices.Contains(t.sparse, title)
		hidden := omitted || slices.Contains(t.wideOnly, title)
		if hidden && !IsWide(t.w) {
			continue
		}
		columns = append(columns, t.newColumn(title, i, width))
	}
	return columns
}

func (t *Table) newColumn(title string, index, width int) column {
	c := column{title: title, index: index, width: width, minWidth: width, goodWidth: width}
	least := max(len(title), minShortened, t.favored[title])
	switch {
	case slices.Contains(t.shorten, title):
		c.minWidth, c.goodWidth = min(width, least), min(width, max(least, readableWidth))
	case slices.Contains(t.abbreviate, title):
		c.minWidth, c.cutMiddle = min(width, least), true
		if title != t.abbreviate[0] {
			c.goodWidth = c.minWidth
		}
	}
	return c
}

// dropSpare removes spare columns until each of the others can have its goodWidth.
func (t *Table) dropSpare(columns []column) []column {
	for _, title := range t.spare {
		needed := -len(gap)
		for _, c := range columns {
			needed += len(gap) + c.goodWidth
		}
		if needed <= t.width {
			break
		}
		columns = slices.DeleteFunc(columns, func(c column) bool { return c.title == title })
	}
	return columns
}

// shrink narrows the widest of the columns that are wider than their floor, until all fit or none is.
func (t *Table) shrink(columns []column, floor func(*column) int) {
	total := -len(gap)
	for _, c := range columns {
		total += len(gap) + c.width
	}
	for ; total > t.width; total-- {
		var widest *column
		for i := range columns {
			c := &columns[i]
			wider := widest == nil || c.width > widest.width
			if wider && c.width > floor(c) {
				widest = c
			}
		}
		if widest == nil {
			return
		}
		widest.width--
	}
}

// backticked matches a command in a sentence.
var backticked = regexp.MustCompile("`[^`\n]*`")

// Paragraph writes text after prefix, wrapped at Width. Further lines are indented as far as the prefix reaches. With
// -o wide, only the text's own newlines begin a line. A `command in backticks` stays on one line, so that it can be
// copied.
func Paragraph(w io.Writer, prefix, text string) {
	indent := strings.Repeat(" ", runewidth.StringWidth(prefix))
	text = safetext.Lines(text)
	if !IsWide(w) {
		const glue = "\x00" // safetext has escaped any in the text
		text = backticked.ReplaceAllStringFunc(text, func(s string) string { return strings.ReplaceAll(s, " ", glue) })
		text = wordwrap.WrapString(text, uint(max(minShortened, Width-len(indent))))
		text = strings.ReplaceAll(text, glue, " ")
	}
	_, _ = fmt.Fprintln(w, prefix+strings.ReplaceAll(text, "\n", "\n"+indent))
}

// OrDash returns s, or "-" if s is empty.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
