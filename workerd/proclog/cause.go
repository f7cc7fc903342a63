//go:build linux

package proclog

import (
	"path/filepath"
	"time"

	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	// maxTailBytes is how much of each stream is searched for the line that a failure reason quotes.
	maxTailBytes = 4 << 10
	// oldAfter is how much later than stderr a process must have written stdout for diagnose.Logs.OldStderr. It allows
	// for the flush at the exit, and for the supervisor, which copies the two streams independently.
	oldAfter = 500 * time.Millisecond
)

// withheldTail replaces the stderr tail of a process with secrets, which the masters would store. Masking the
// values would miss those that are encoded, truncated, or passed on by a driver.
func withheldTail(ref model.ExecutorRef) string {
	return "see `hearth logs " + ref.String() + "`; the output of a process with secrets is not quoted"
}

// Diagnoser finds the cause of a failure in the logs of a process. Its methods block if the work volume hangs.
type Diagnoser struct{ Dir jobfile.Tree }

// StderrTail returns the last line of an executor, usually from stderr, with secrets redacted, or "" if there is
// none. A known error is preceded by its cause and remedy.
func (d Diagnoser) StderrTail(ref model.ExecutorRef) string {
	rel, err := workdir.RefPath(ref)
	if err != nil {
		return ""
	}
	return Sanitize(d.Dir, ref, diagnose.Program(tails(d.Dir, rel, maxTailBytes))).String()
}

// SparkCause is like StderrTail for a JVM, whose last line is rarely the cause.
func (d Diagnoser) SparkCause(ref model.ExecutorRef) diagnose.Finding {
	rel, err := workdir.RefPath(ref)
	if err != nil {
		return diagnose.Finding{}
	}
	if model.IsDriver(ref.Job) {
		if _, err := d.Dir.Root().Lstat(filepath.Join(rel, launch.NoExceptionFile)); err == nil {
			return Sanitize(d.Dir, ref, diagnose.DriverWithoutException(JVMTails(d.Dir, rel)))
		}
		return Sanitize(d.Dir, ref, diagnose.Driver(JVMTails(d.Dir, rel)))
	}
	return Sanitize(d.Dir, ref, diagnose.Executor(JVMTails(d.Dir, rel)))
}

// TaskCause is like SparkCause for the last failed task of a Spark executor.
func (d Diagnoser) TaskCause(ref model.ExecutorRef) diagnose.Finding {
	rel, err := workdir.RefPath(ref)
	if err != nil {
		return diagnose.Finding{}
	}
	return Sanitize(d.Dir, ref, diagnose.LastTask(Tail(d.Dir, filepath.Join(rel, "stderr"), JVMTailBytes)))
}

// JVMTailBytes holds the stack traces of all attempts of a task.
const JVMTailBytes = 128 << 10

// JVMTails returns the ends of the logs in dir, which is relative to the work directory.
func JVMTails(w jobfile.Tree, dir string) diagnose.Logs { return tails(w, dir, JVMTailBytes) }

func tails(w jobfile.Tree, dir string, n int64) diagnose.Logs {
	stdout, stderr := filepath.Join(dir, "stdout"), filepath.Join(dir, "stderr")
	logs := diagnose.Logs{Stdout: Tail(w, stdout, n), Stderr: Tail(w, stderr, n)}
	stdoutInfo, _ := w.Root().Lstat(stdout) // the process may have deleted it
	stderrInfo, _ := w.Root().Lstat(stderr)
	if stdoutInfo != nil && stderrInfo != nil {
		logs.OldStderr = stdoutInfo.ModTime().Sub(stderrInfo.ModTime()) > oldAfter
	}
	return logs
}

// Sanitize makes f safe for the masters to store. For a process with secrets, it drops all that comes from the
// output, and points to the log if no known cause remains.
func Sanitize(w jobfile.Tree, ref model.ExecutorRef, f diagnose.Finding) diagnose.Finding {
	switch {
	case !hasSecrets(w, ref):
		f.Quote = jobfile.SanitizeLine(f.Quote)
	case f.Cause == "" && f.BuiltinException() != "":
		f.Host, f.Quote = "", f.BuiltinException()+"; "+withheldTail(ref)
	case f.Cause == "" && f.Quote != "":
		f.Host, f.Quote = "", withheldTail(ref)
	default:
		f.Host, f.Quote = "", ""
	}
	return f
}

// hasSecrets also works for a process that an earlier worker started.
func hasSecrets(w jobfile.Tree, ref model.ExecutorRef) bool {
	_, err := w.Root().Lstat(workdir.LaunchOf(ref.String()).SecretsDir())
	return err == nil
}
