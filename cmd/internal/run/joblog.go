package run

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hearthd/hearth/executor/taskapp/tasksched"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

const joblogHeader = "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\n"

// joblog is a job log in GNU parallel's format: a header, then one line per completed task. A task
// is logged only after its files and output are written, so a killed client repeats tasks at worst.
type joblog struct {
	file    *os.File       // nil without --joblog
	entries map[int]logged // the last line of each task, if resuming
	lastSeq int
}

// logged is what resuming needs from one line.
type logged struct {
	command string
	failed  bool
}

// openJoblog opens, locks and, if resuming, reads the job log. A dry run only reads it. Errors wrap
// model.ErrInvalid.
func openJoblog(o *Options) (*joblog, error) {
	l := &joblog{entries: make(map[int]logged)}
	if o.Joblog == "" {
		return l, nil
	}
	name, appending := strings.CutPrefix(o.Joblog, "+")
	flags := os.O_RDWR | os.O_CREATE | os.O_APPEND
	if o.DryRun {
		flags = os.O_RDONLY
	}
	var err error
	l.file, err = os.OpenFile(name, flags, 0o666)
	if o.DryRun && errors.Is(err, os.ErrNotExist) {
		return l, nil
	}
	if err == nil {
		err = l.prepare(appending || o.Resume || o.ResumeFailed, o.DryRun)
	}
	if err != nil {
		l.close()
		return nil, fmt.Errorf("joblog %s: %w: %w", name, model.ErrInvalid, err)
	}
	return l, nil
}

// prepare leaves the file ready for appending. With keep, its complete lines stay.
func (l *joblog) prepare(keep, readOnly bool) error {
	st, err := l.file.Stat()
	if err != nil {
		return err
	}
	if !st.Mode().IsRegular() {
		return errors.New("must be a regular file")
	}
	// Other errors mean that the file system has no locks.
	if !readOnly && errors.Is(syscall.Flock(int(l.file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		return errors.New("in use by another hearth run; if that one is suspended, continue or kill it first")
	}
	var size int64
	if keep {
		size, err = l.read()
	}
	if err != nil || readOnly {
		return err
	}
	if err = l.file.Truncate(size); err == nil && size == 0 {
		_, err = l.file.WriteString(joblogHeader)
	}
	return err
}

// read loads the entries and returns the size of the log without a torn last line.
func (l *joblog) read() (size int64, err error) {
	r := bufio.NewReaderSize(l.file, maxJoblogLine)
	for n := 1; ; n++ {
		data, err := r.ReadSlice('\n')
		line := string(data)
		isJoblog := size > 0 || strings.HasPrefix(joblogHeader, line)
		switch {
		case errors.Is(err, io.EOF) && isJoblog:
			return size, nil
		case errors.Is(err, bufio.ErrBufferFull):
			return 0, fmt.Errorf("line %d has more than %d MiB; name another file", n, maxJoblogLine>>20)
		case err != nil && !errors.Is(err, io.EOF):
			return 0, err
		}
		size += int64(len(line))
		if line == joblogHeader {
			continue
		}
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), "\t", 9)
		seq, _ := strconv.Atoi(fields[0])
		if len(fields) < 9 || seq < 1 {
			return 0, fmt.Errorf("line %d is not a job log entry; remove it or name another file", n)
		}
		l.entries[seq] = logged{
			command: strings.ReplaceAll(fields[8], "\x00", "\n"),
			failed:  fields[6] != "0" || fields[7] != "0",
		}
		l.lastSeq = max(l.lastSeq, seq)
	}
}

func (l *joblog) close() {
	if l.file != nil {
		// Closing alone would leave the lock with a child process that has not yet called exec.
		_ = syscall.Flock(int(l.file.Fd()), syscall.LOCK_UN)
		_ = l.file.Close()
	}
}

// skip removes the logged tasks from in. It checks all of them before any task starts, and fails
// if one would now run a different command.
func (l *joblog) skip(in *inputs, p *plan, stderr io.Writer) error {
	changed := func(format string, args ...any) error {
		return fmt.Errorf("joblog %s: %w: the command or the inputs have changed: %s; "+
			"restore them, or start over without --resume and --resume-failed",
			l.file.Name(), model.ErrInvalid, fmt.Sprintf(format, args...))
	}
	var todo []record
	skipped, failed := 0, 0
	for seq := 1; seq <= l.lastSeq; seq++ {
		rec, err := in.next()
		if errors.Is(err, io.EOF) {
			return changed("task %d is logged, but there are only %d inputs", l.lastSeq, seq-1)
		} else if err != nil {
			return err
		}
		entry, ok := l.entries[seq]
		if now := p.command.Expand(rec.inputs, seq, anySlot); ok && !sameCommand(entry.command, now) {
			return changed("task %d was %q and is now %q", seq, entry.command, strings.ReplaceAll(now, anySlot, "{%}"))
		}
		runAgain := entry.failed && p.ResumeFailed
		if !ok || runAgain {
			todo = append(todo, rec)
			continue
		}
		skipped++
		if entry.failed {
			failed++
		}
	}
	in.ahead, l.entries = todo, nil
	if in.total >= 0 {
		in.total -= skipped
	}
	if failed > 0 {
		note(stderr, "skipping %d logged task(s) that failed; use --resume-failed to run them again", failed)
	}
	return nil
}

// anySlot stands for {%} in sameCommand. No command or input contains it.
const anySlot = "\x00"

// sameCommand reports whether was equals now for some slot number.
func sameCommand(was, now string) bool {
	at := strings.Index(now, anySlot)
	if at < 0 || len(was) < len(now) {
		return was == now
	}
	slot := was[at : at+1+(len(was)-len(now))/strings.Count(now, anySlot)]
	return strings.Trim(slot, "0123456789") == "" && was == strings.ReplaceAll(now, anySlot, slot)
}

// joblogLine formats the entry of a task that has just completed.
func joblogLine(j *item, code int, r *tasksched.Result) string {
	switch {
	case r.Outcome == wire.TaskTimedOut:
		code = -1
	case r.Signal != 0:
		code = 0
	}
	host := r.Host
	if host == "" {
		host = ":" // the local machine: the task failed before it was sent
	}
	took := time.Duration(r.RuntimeMicro) * time.Microsecond
	return fmt.Sprintf("%d\t%s\t%.3f\t%10.3f\t%d\t%d\t%d\t%d\t%s\n",
		j.seq, host, float64(time.Now().Add(-took).UnixMilli())/1000, took.Seconds(),
		fileBytes(j.task.Files), r.StdoutBytes+int64(fileBytes(r.Files)), code, r.Signal,
		strings.ReplaceAll(j.command, "\n", "\x00"))
}
