//go:build linux

package proclog

import (
	"path/filepath"
	"strings"

	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

const (
	// maxTailBytes is how much of stderr is searched for the line that a failure reason quotes.
	maxTailBytes = 4 << 10
)

// withheldTail replaces the stderr tail of a process with secrets, which the masters would store. Masking the
// values would miss those that are encoded, truncated, or passed on by a driver.
func withheldTail(ref model.ExecutorRef) string {
	return "see `hearth logs " + ref.String() + "`; the output of a process with secrets is not quoted"
}

// Diagnoser finds the cause of a failure in the logs of a process. Its methods block if the work volume hangs.
type Diagnoser struct{ Dir jobfile.Tree }

// StderrTail returns the last line of an executor's stderr with secrets redacted, or "" if there is
// none. A known error is preceded by its cause and remedy.
func (d Diagnoser) StderrTail(ref model.ExecutorRef) string {
	rel, err := workdir.RefPath(ref)
	if err != nil {
		return ""
	}
	text := strings.TrimSpace(Tail(d.Dir, filepath.Join(rel, "stderr"), maxTailBytes))
	return Sanitize(d.Dir, ref, diagnose.Program(text[strings.LastIndexAny(text, "\r\n")+1:])).String()
}

// SparkCause is like StderrTail for a JVM, whose last line is rarely the cause.
func (d Diagnoser) SparkCause(ref model.ExecutorRef) diagnose.Finding {
	rel, err := workdir.RefPath(ref)
	if err != nil {
		return diagnose.Finding{}
	}
	if model.IsDriver(ref.App) {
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
func JVMTails(w jobfile.Tree, dir string) (stdout, stderr string) {
	return Tail(w, filepath.Join(dir, "stdout"), JVMTailBytes), Tail(w, filepath.Join(dir, "stderr"), JVMTailBytes)
}

// Sanitize makes f safe for the masters to store. For a process with secrets, it drops all that comes from the
// output, and points to the log if no known cause remains.
func Sanitize(w jobfile.Tree, ref model.ExecutorRef, f diagnose.Finding) diagnose.Finding {
	switch {
	case !hasSecrets(w, ref):
		f.Quote = jobfile.SanitizeLine(f.Quote)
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
