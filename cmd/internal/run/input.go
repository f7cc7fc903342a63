package run

import (
	"bufio"
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

// Source is a list of inputs.
type Source struct {
	// File has one input per line, and "-" is standard input. If it is empty, Args are the inputs.
	File string
	Args []string
	// Linked pairs the inputs with those of the previous source instead of combining them.
	Linked bool
}

// SplitArgs splits a command line into the command and the sources that follow ":::" (inputs) and
// "::::" (files). A trailing "+" links them. Errors wrap model.ErrInvalid.
func SplitArgs(words []string) (command string, sources []Source, err error) {
	until := func(words []string) int {
		return slices.IndexFunc(append(slices.Clip(words), ":::"), func(w string) bool {
			return w == ":::" || w == ":::+" || w == "::::" || w == "::::+"
		})
	}
	n := until(words)
	command, words = strings.Join(words[:n], " "), words[n:]
	for len(words) > 0 {
		separator, linked := strings.CutSuffix(words[0], "+")
		args := words[1 : 1+until(words[1:])]
		switch {
		case linked && len(sources) == 0:
			return command, nil, fmt.Errorf("%w: %s must follow a ::: or :::: source", model.ErrInvalid, words[0])
		case separator == ":::":
			sources = append(sources, Source{Args: args, Linked: linked})
		case len(args) == 0 || slices.Contains(args, ""):
			return command, nil, fmt.Errorf("%w: %s must be followed by file names", model.ErrInvalid, words[0])
		default:
			for _, file := range args {
				sources = append(sources, Source{File: file, Linked: linked})
			}
		}
		words = words[1+len(args):]
	}
	return command, sources, nil
}

// source yields inputs one by one.
type source interface {
	// next returns io.EOF after the last input.
	next() (string, error)
}

type listSource struct{ rest []string }

func (l *listSource) next() (string, error) {
	if len(l.rest) == 0 {
		return "", io.EOF
	}
	s := l.rest[0]
	l.rest = l.rest[1:]
	return s, nil
}

// recordSource reads lines, or records that end with a NUL byte. The last one may lack its end.
type recordSource struct {
	name string
	sc   *bufio.Scanner
}

func newRecordSource(name string, r io.Reader, sep byte) *recordSource {
	sc := usertext.NewScanner(r)
	if sep == 0 { // these records are exact
		sc = bufio.NewScanner(r)
		sc.Split(splitAtNUL)
	}
	sc.Buffer(make([]byte, 0, 4096), MaxInputBytes+1)
	return &recordSource{name: name, sc: sc}
}

func splitAtNUL(data []byte, atEOF bool) (int, []byte, error) {
	if i := bytes.IndexByte(data, 0); i >= 0 {
		return i + 1, data[:i], nil
	}
	if atEOF && len(data) > 0 {
		return len(data), data, nil
	}
	return 0, nil, nil
}

func (r *recordSource) next() (string, error) {
	if !r.sc.Scan() {
		err := r.sc.Err()
		switch {
		case err == nil:
			return "", io.EOF
		case errors.Is(err, bufio.ErrTooLong):
			return "", fmt.Errorf("read inputs from %s: %w: input exceeds %d bytes",
				r.name, model.ErrTooLarge, MaxInputBytes)
		}
		return "", fmt.Errorf("read inputs from %s: %w", r.name, err)
	}
	s := r.sc.Text()
	if strings.IndexByte(s, 0) >= 0 {
		return "", fmt.Errorf("read inputs from %s: %w: input contains a NUL byte; "+
			"save the list as UTF-8, or add -0 if NUL bytes separate the inputs", r.name, model.ErrInvalid)
	}
	return s, nil
}

// inputs iterates over a single source or the Cartesian product of several.
type inputs struct {
	total   int // number of tasks; -1 if unknown
	single  source
	lists   [][]string // set if the sources are loaded
	linked  []bool     // lists[i] advances together with lists[i-1]
	index   []int      // next combination; nil when exhausted
	colsep  *regexp.Regexp
	seq     int      // number of the last record read
	ahead   []record // read but not yet consumed
	closers []io.Closer
}

// openInputs opens the sources. Standard input is the default.
func openInputs(p *plan, stdin io.Reader) (in *inputs, err error) {
	in = &inputs{total: -1, colsep: p.colsep}
	defer func() {
		if err != nil {
			in.close()
		}
	}()
	sep := byte('\n')
	if p.NullSeparated {
		sep = 0
	}
	var all []source
	for i, s := range p.Sources {
		switch s.File {
		case "":
			if len(s.Args) == 0 { // GNU parallel would read standard input
				return in, fmt.Errorf("%w: input source %d is empty; "+
					"put inputs after :::, or omit ::: to read standard input", model.ErrInvalid, i+1)
			}
			list := &listSource{}
			for _, arg := range s.Args { // as in GNU parallel, one argument can hold several lines
				list.rest = append(list.rest, strings.Split(arg, string(rune(sep)))...)
			}
			all, in.total = append(all, list), len(list.rest)
		case "-":
			all = append(all, newRecordSource("standard input", stdin, sep))
		default:
			f, err := os.Open(s.File)
			if err != nil {
				return in, fmt.Errorf("%w: inputs: %w", model.ErrInvalid, err)
			}
			in.closers = append(in.closers, f)
			all = append(all, newRecordSource(s.File, f, sep))
		}
		in.linked = append(in.linked, s.Linked)
	}
	if len(all) == 1 && p.Halt.FailPercent == 0 { // a percentage needs the total
		in.single = all[0]
		return in, nil
	}
	return in, in.load(all)
}

// load reads the sources into memory. Linked lists are cut to the shortest.
func (in *inputs) load(all []source) error {
	for i, s := range all {
		list, err := readAll(s)
		if err != nil {
			return fmt.Errorf("%w: %w", model.ErrInvalid, err)
		}
		if len(list) == 0 && len(all) > 1 { // GNU parallel would substitute one empty input
			return fmt.Errorf("%w: input source %d is empty, so there is nothing to combine", model.ErrInvalid, i+1)
		}
		in.lists = append(in.lists, list)
	}
	in.total = 1
	for i, list := range slices.Backward(in.lists) {
		if in.linked[i] {
			in.lists[i-1] = in.lists[i-1][:min(len(list), len(in.lists[i-1]))]
			continue
		}
		in.total *= len(list)
		if in.total > MaxCombinations {
			return fmt.Errorf("%w: more than %d input combinations", model.ErrTooLarge, MaxCombinations)
		}
	}
	if in.total > 0 {
		in.index = make([]int, len(all))
	}
	return nil
}

func readAll(s source) ([]string, error) {
	var out []string
	for {
		v, err := s.next()
		switch {
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return nil, err
		case len(out) >= MaxSourceInputs:
			return nil, fmt.Errorf("%w: more than %d inputs in a source that must be held in memory",
				model.ErrTooLarge, MaxSourceInputs)
		}
		out = append(out, v)
	}
}

// next returns the next task's record, or io.EOF.
func (in *inputs) next() (record, error) {
	if len(in.ahead) > 0 {
		rec := in.ahead[0]
		in.ahead = in.ahead[1:]
		return rec, nil
	}
	values, err := in.combination()
	if err != nil {
		return record{}, err
	}
	in.seq++
	if in.colsep == nil {
		return record{seq: in.seq, inputs: values}, nil
	}
	var columns []string
	for _, v := range values {
		split, err := in.split(v)
		if err != nil {
			return record{}, err
		}
		for _, column := range split {
			columns = append(columns, strings.Trim(column, " \t\n\v\f\r"))
		}
	}
	return record{seq: in.seq, inputs: columns}, nil
}

// split divides an input into columns. A spreadsheet quotes each cell that contains its separator, so such a line is
// read as CSV.
func (in *inputs) split(line string) ([]string, error) {
	columns := in.colsep.Split(line, -1)
	separator := strings.ReplaceAll(in.colsep.String(), `\t`, "\t")
	isCSV := slices.Contains([]string{",", ";", "\t"}, separator)
	isQuoted := func(column string) bool { return strings.HasPrefix(strings.TrimLeft(column, " "), `"`) }
	if !isCSV || !slices.ContainsFunc(columns, isQuoted) {
		return columns, nil
	}
	r := csv.NewReader(strings.NewReader(line))
	r.Comma = rune(separator[0])
	r.TrimLeadingSpace = r.Comma != '\t' // it would also trim the tab after an empty cell
	rows, err := r.ReadAll()
	if err != nil || len(rows) != 1 {
		return nil, fmt.Errorf("%w: input %d is not one row of CSV, because a quote is unpaired or a cell has several "+
			"lines; correct it, or take quotes literally with --colsep '[%s]'", model.ErrInvalid, in.seq, in.colsep)
	}
	return rows[0], nil
}

// combination returns one input from each source, or io.EOF. The last source varies fastest.
func (in *inputs) combination() ([]string, error) {
	if in.single != nil {
		s, err := in.single.next()
		return []string{s}, err
	}
	if in.index == nil {
		return nil, io.EOF
	}
	out := make([]string, len(in.lists))
	for i := range out {
		if in.linked[i] {
			in.index[i] = in.index[i-1]
		}
		out[i] = in.lists[i][in.index[i]]
	}
	for i, list := range slices.Backward(in.lists) {
		if in.linked[i] {
			continue
		}
		in.index[i]++
		if in.index[i] < len(list) {
			return out, nil
		}
		in.index[i] = 0
	}
	in.index = nil
	return out, nil
}

func (in *inputs) close() {
	for _, c := range in.closers {
		_ = c.Close() // read-only
	}
}

// record holds one task's inputs or a read error.
type record struct {
	seq    int // from 1
	inputs []string
	err    error
}

// feed sends records until the inputs are exhausted or ctx is done, then closes the channel. ctx
// does not interrupt a blocked read.
func (in *inputs) feed(ctx context.Context, to chan<- record) {
	defer close(to)
	for {
		rec, err := in.next()
		if errors.Is(err, io.EOF) {
			return
		}
		rec.err = err
		select {
		case to <- rec:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}
