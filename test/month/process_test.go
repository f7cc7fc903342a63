//go:build month && linux

package month

import (
	"fmt"
	"os"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/fetch"
	"github.com/hearthd/hearth/workerd/launcher"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

const exitOnSIGTERM = 143

// process is a simulated executor or driver attempt.
type process struct {
	ref            model.ExecutorRef
	worker         model.WorkerID
	user           string
	cores          int
	started, ended time.Time
	stdout         string // a path
	output         []byte
}

// launch prepares the files of a placed process, and reports that it runs.
func (w *worker) launch(e *model.Executor) {
	ref := e.Ref()
	if w.processes[ref] != nil {
		return
	}
	p := &process{ref: ref, worker: w.id, user: w.master.View().VerifiedOwner(e.Job), cores: e.Cores, started: time.Now()}
	w.processes[ref] = p
	// A plain command needs no Spark installation, and gets the same directory.
	request := &wire.LaunchRequest{Ref: ref, Owner: p.user, Cores: e.Cores, MemoryMiB: e.MemoryMiB, Secret: e.Secret}
	request.Spec.Kind, request.Spec.Command = model.KindBatch, anyCommand()
	w.table.Launch(request)
	if d, ok := w.master.View().Job(e.Job); ok && d.IsDriver() {
		w.download(p.user, d.Spec.Artifacts)
	}
	must(w.t, w.dir.CreateTemp(ref.String(), nil))
	prepared, err := w.launcher.Prepare(request, nil, nil)
	must(w.t, err)
	p.stdout = prepared.Stdout

	request.Spec.Kind, request.Spec.Spark = model.KindSpark, &model.SparkSpec{}
	must(w.t, w.launcher.RecordBlocks(request))
	blocks := fmt.Sprintf("%s/%s/scratch/executor-%d", w.dir.Path(), ref.Job, ref.Executor)
	must(w.t, os.Mkdir(blocks, 0o700)) // as Spark does

	w.table.Started(ref, supervisor.Started{}, time.Now())
	w.table.Settle(time.Now().Add(step))
}

// download fills the cache from the master's copies.
func (w *worker) download(user string, artifacts []model.Artifact) {
	for _, a := range artifacts {
		a.URL = "file://" + w.promises.uploads[a.SHA256].path
		_, release, err := w.cache.Artifact(w.t.Context(), a, fetch.Owner{Name: user, Open: os.Open}, func() {})
		must(w.t, err)
		release()
	}
}

// exit ends a process, if it is running.
func (w *worker) exit(ref model.ExecutorRef, code int) {
	p := w.processes[ref]
	if p == nil {
		return
	}
	delete(w.processes, ref)
	w.print(p, fmt.Sprintf("exit code %d", code), true)
	exit := supervisor.Exit{Code: code, KillRequested: code == exitOnSIGTERM}
	w.table.Exited(ref, 1, exit)
	w.dir.RecordExit(ref)
	launch := workdir.LaunchOf(ref.String())
	must(w.t, launcher.RemoveBlocks(w.dir, launch))
	must(w.t, w.dir.RemoveTemp(launch))
	w.promises.exited(p, code != 0 && !exit.KillRequested)
}

// print writes a line and archives it. Like the real shipper, it resends a short log from its start.
func (w *worker) print(p *process, line string, last bool) {
	p.output = fmt.Appendf(p.output, "%s: %s\n", p.ref, line)
	must(w.t, os.WriteFile(p.stdout, p.output, 0o600))
	piece := wire.LogPiece{
		Ref: p.ref, Stream: string(api.LogStdout), Data: p.output, Final: last,
		Ticket: wire.LogTicket(w.master.View().TicketKey(), w.id, p.ref),
	}
	_, err := w.master.archive.ArchiveLogs(w.t.Context(), wire.LogBatch{Worker: w.id, Pieces: []wire.LogPiece{piece}})
	must(w.t, err)
}

func anyCommand() model.Command { return model.Command{Argv: []string{"true"}} }
