//go:build linux

package logship

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/supervisor/logfile"
	"github.com/hearthd/hearth/workerd/workdir"
)

func newDriver(t *testing.T) (p *process, work *workdir.Dir, dir string) {
	work, err := workdir.Open(filepath.Join(t.TempDir(), "work"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { work.Close() })
	p = newProcess(model.ExecutorRef{Job: "driver-20260101000000-0001", Executor: 1}, "", nil)
	dir = filepath.Join(work.Path(), p.ref.String())
	os.MkdirAll(filepath.Join(dir, model.EventLogDir), 0o700)
	return p, work, dir
}

func TestProcess_OffsetsSurviveConcurrentRotation(t *testing.T) {
	var want strings.Builder
	for i := range 2000 {
		fmt.Fprintln(&want, i)
	}
	for _, keep := range []int{1, 4} {
		p, work, dir := newDriver(t)
		log, err := logfile.Open(filepath.Join(dir, "stdout"), logfile.Options{MaxBytes: 50, KeepFiles: keep}, &sync.Pool{})
		if err != nil {
			t.Fatal(err)
		}
		written := make(chan bool, 1)
		go func() { log.Print(want.String()); log.Discard(); written <- true }()
		end := 0
		for !p.done() {
			pieces := p.read(work, wire.ArchiveLimits{}, len(written) > 0)
			for _, x := range pieces {
				if end = int(x.Offset) + len(x.Data); end > want.Len() || string(x.Data) != want.String()[x.Offset:end] {
					t.Errorf("with %d files: got %q at %d", keep, x.Data, x.Offset)
				}
			}
			p.acknowledge(pieces)
		}
		if end != want.Len() {
			t.Errorf("with %d files: the last piece ends at %d, want %d", keep, end, want.Len())
		}
	}
}

func TestProcess_SendsNothing(t *testing.T) {
	for name, prepare := range map[string]func(dir string){
		"no output": func(dir string) {
			os.WriteFile(dir+"/stdout", nil, 0o600)
			os.WriteFile(dir+"/stderr", []byte(api.LogHeaderStart+" true\n"+api.LogHeaderRule+"\n"), 0o600)
		},
		"links and FIFOs": func(dir string) {
			os.WriteFile(dir+"/secret", []byte("secret"), 0o600)
			os.Symlink("secret", dir+"/stdout")
			os.Symlink("../secret", filepath.Join(dir, model.EventLogDir, "0"))
			syscall.Mkfifo(dir+"/stderr", 0o600)
			syscall.Mkfifo(dir+"/stderr"+logfile.MarkSuffix, 0o600)
		},
	} {
		p, work, dir := newDriver(t)
		prepare(dir)
		for range maxReadFailures {
			if got := p.read(work, wire.ArchiveLimits{}, true); len(got) > 0 {
				t.Errorf("%s: got %v", name, got)
			}
		}
		if !p.done() {
			t.Errorf("%s: the process would hold up a drain", name)
		}
	}
}

func TestProcess_DriverTailDoesNotCutTheEventLog(t *testing.T) {
	p, work, dir := newDriver(t)
	os.WriteFile(dir+"/stdout", []byte("abcdef"), 0o600)
	for name, content := range map[string]string{"7": "one", "10": "two", ".keep": "other"} {
		os.WriteFile(filepath.Join(dir, model.EventLogDir, name), []byte(content), 0o600)
	}
	got := p.read(work, wire.ArchiveLimits{DriverTail: 2}, true)
	if len(got) != 2 || got[0].Offset != 4 || string(got[0].Data) != "ef" || string(got[1].Data) != "onetwo" {
		t.Errorf("got %v, want ef at 4 and onetwo", got)
	}
}

func TestProcess_ShipsEventLogPastItsLimit(t *testing.T) {
	p, work, dir := newDriver(t)
	for i := range int64(3) { // the driver deletes each file after it has started the next
		offset, events := wire.MaxEventLogBytes+i*minPieceBytes, strings.Repeat(fmt.Sprint(i), minPieceBytes)
		os.WriteFile(filepath.Join(dir, model.EventLogDir, fmt.Sprint(offset)), []byte(events), 0o600)
		os.Remove(filepath.Join(dir, model.EventLogDir, fmt.Sprint(offset-minPieceBytes)))
		got := p.read(work, wire.ArchiveLimits{}, false)
		if len(got) != 1 || got[0].Offset != offset || string(got[0].Data) != events {
			t.Fatalf("file %d: got %.40v, want its content at %d", i, got, offset)
		}
		p.acknowledge(got)
	}
}
