package run

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
)

// body is one output stream of a task, held in memory or in an unlinked temporary file.
type body struct {
	data []byte
	file *os.File
}

// tempFile creates an unlinked file, which disappears when closed.
func tempFile() (*os.File, error) {
	f, err := os.CreateTemp("", "hearth-run-*")
	if err != nil {
		return nil, fmt.Errorf("buffer output: %w", err)
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(fmt.Errorf("buffer output: %w", err), f.Close())
	}
	return f, nil
}

func bodyOf(data []byte, spilled io.WriteCloser) body {
	if f, ok := spilled.(*os.File); ok {
		return body{file: f}
	}
	return body{data: data}
}

func (b *body) copyTo(w io.Writer) error {
	if b.file == nil {
		if len(b.data) == 0 {
			return nil
		}
		_, err := w.Write(b.data)
		return err //nolint:wrapcheck // the caller adds context
	}
	if _, err := b.file.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("read buffered output: %w", err)
	}
	_, err := io.Copy(w, b.file)
	return err //nolint:wrapcheck // the caller adds context
}

// toFile moves the stream out of memory.
func (b *body) toFile() error {
	if b.file != nil || len(b.data) == 0 {
		return nil
	}
	f, err := tempFile()
	if err != nil {
		return err
	}
	if _, err := f.Write(b.data); err != nil {
		return errors.Join(fmt.Errorf("buffer output: %w", err), f.Close())
	}
	b.data, b.file = nil, f
	return nil
}

func (b *body) close() {
	if b.file != nil {
		_ = b.file.Close() // the contents are no longer needed
	}
}

// taskOutput is the output of one task.
type taskOutput struct {
	stdout, stderr body
	notes          string // Hearth's messages, printed after the task's stderr
	tag            string // prefix of each line
	logLine        string // appended to the job log once the output is printed
}

func outputOf(r *tasksched.Result) *taskOutput {
	return &taskOutput{stdout: bodyOf(r.Stdout, r.StdoutFile), stderr: bodyOf(r.Stderr, r.StderrFile)}
}

func (o *taskOutput) bytes() int { return len(o.stdout.data) + len(o.stderr.data) }

func (o *taskOutput) close() {
	o.stdout.close()
	o.stderr.close()
}

// prepareResults creates the --results directory and checks that it is writable before any task
// runs.
func prepareResults(dir string) error {
	if dir == "" {
		return nil
	}
	fail := func(err error) error { return fmt.Errorf("results %q: %w: %w", dir, model.ErrInvalid, err) }
	if err := os.MkdirAll(dir, 0o777); err != nil { //nolint:gosec // the user's umask applies
		return fail(err)
	}
	f, err := os.CreateTemp(dir, ".hearth-run-*")
	if err != nil {
		return fail(err)
	}
	if err := errors.Join(f.Close(), os.Remove(f.Name())); err != nil {
		return fail(err)
	}
	return nil
}

// save writes the task's files under the --results directory, in GNU parallel's layout.
func (o *taskOutput) save(dir string, inputs []string, seq, code int) error {
	for i, in := range inputs {
		name := strings.ReplaceAll(strings.ReplaceAll(in, `\`, `\\`), "/", `\_`)
		if name == "." || name == ".." {
			name = `\` + name
		}
		dir = filepath.Join(dir, strconv.Itoa(i+1), name[:min(len(name), maxNameBytes)])
	}
	if err := os.MkdirAll(dir, 0o777); err != nil { //nolint:gosec // the user's umask applies
		return fmt.Errorf("save the results of task %d: %w", seq, err)
	}
	exit := body{data: fmt.Appendf(nil, "%d\n", code)}
	for _, x := range []struct {
		name string
		from *body
	}{{"stdout", &o.stdout}, {"stderr", &o.stderr}, {"seq", &body{data: []byte(strconv.Itoa(seq))}}, {"exit", &exit}} {
		f, err := os.Create(filepath.Join(dir, x.name))
		if err == nil {
			err = errors.Join(x.from.copyTo(f), f.Close())
		}
		if err != nil {
			return fmt.Errorf("save the results of task %d: %w", seq, err)
		}
	}
	return nil
}

// printer writes each task's output contiguously, in completion order or input order.
type printer struct {
	stdout, stderr io.Writer
	joblog         io.Writer
	keepOrder      bool
	due            int // next task to print with keepOrder
	held           map[int]*taskOutput
	bytes          int // in-memory size of held
}

func newPrinter(stdout, stderr io.Writer, keepOrder bool) *printer {
	return &printer{stdout: stdout, stderr: stderr, keepOrder: keepOrder, due: 1, held: make(map[int]*taskOutput)}
}

// add prints or holds a task's output, which may be nil. It must be called exactly once per task.
// seq counts the tasks of this run, which differs from the input number when resuming.
func (p *printer) add(seq int, o *taskOutput) error {
	if o == nil {
		o = &taskOutput{}
	}
	if !p.keepOrder {
		return p.print(o)
	}
	if seq != p.due && p.bytes+o.bytes() > maxHeldBytes {
		if err := errors.Join(o.stdout.toFile(), o.stderr.toFile()); err != nil {
			return err
		}
	}
	p.held[seq] = o
	p.bytes += o.bytes()
	for {
		next := p.held[p.due]
		if next == nil {
			return nil
		}
		delete(p.held, p.due)
		p.bytes -= next.bytes()
		p.due++
		if err := p.print(next); err != nil {
			return err
		}
	}
}

// print writes, logs and closes an output.
func (p *printer) print(o *taskOutput) error {
	defer o.close()
	if err := write(p.stdout, &o.stdout, o.tag); err != nil {
		return fmt.Errorf("write to standard output: %w", err)
	}
	err := write(p.stderr, &o.stderr, o.tag)
	if err == nil && o.notes != "" {
		_, err = io.WriteString(p.stderr, o.notes)
	}
	if err != nil {
		return fmt.Errorf("write to standard error: %w", err)
	}
	if o.logLine != "" {
		if _, err := io.WriteString(p.joblog, o.logLine); err != nil {
			return fmt.Errorf("write to the job log: %w", err)
		}
	}
	return nil
}

// tagWriter starts each line with a tag. As in GNU parallel, a carriage return also ends a line.
type tagWriter struct {
	w       io.Writer
	tag     string
	midLine bool
}

// Write makes one write to the underlying writer.
func (t *tagWriter) Write(b []byte) (int, error) {
	var out []byte
	for _, c := range b {
		if !t.midLine {
			out = append(out, t.tag...)
		}
		out, t.midLine = append(out, c), c != '\n' && c != '\r'
	}
	_, err := t.w.Write(out)
	return len(b), err
}

func write(w io.Writer, b *body, tag string) error {
	to := w
	if tag != "" {
		to = &tagWriter{w: w, tag: tag}
	}
	err := b.copyTo(to)
	if l, ok := w.(*lineWriter); ok && err == nil {
		err = l.flush()
	}
	return err
}

// close releases output that was never printed.
func (p *printer) close() {
	for _, o := range p.held {
		o.close()
	}
}

// maxTail limits the partial line that lineWriter buffers.
const maxTail = 64 << 10

// lineWriter writes only complete lines, so that output never shares a line with the progress bar.
// flush terminates a partial line.
type lineWriter struct {
	w    io.Writer
	tail []byte
}

// Write buffers the bytes after the last newline.
func (l *lineWriter) Write(b []byte) (int, error) {
	n := len(b)
	if i := bytes.LastIndexByte(b, '\n'); i >= 0 {
		if _, err := l.w.Write(append(l.tail, b[:i+1]...)); err != nil {
			return 0, err //nolint:wrapcheck // the caller adds context
		}
		l.tail, b = nil, b[i+1:]
	}
	l.tail = append(l.tail, b...)
	if len(l.tail) >= maxTail {
		return n, l.flush()
	}
	return n, nil
}

func (l *lineWriter) flush() error {
	if len(l.tail) == 0 {
		return nil
	}
	_, err := l.w.Write(append(l.tail, '\n'))
	l.tail = nil
	return err //nolint:wrapcheck // the caller adds context
}
