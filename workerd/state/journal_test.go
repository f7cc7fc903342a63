//go:build linux

package state

import (
	"errors"
	"io"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/internal/recordlog"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/supervisor"
)

const app1 = model.JobID("app-20261130061500-0001")

func ref(n int) model.ExecutorRef {
	return model.ExecutorRef{Job: app1, Executor: model.ExecutorID(n)}
}

func sampleRecords() []Record {
	end := model.ExecutorReport{Ref: ref(1), State: model.ExecutorExited, Cause: model.CauseClean, PID: 7}
	return []Record{
		{Kind: RecordLaunch, Ref: ref(1), JobKind: model.KindService, MemoryMiB: 512},
		{Kind: RecordStart, Ref: ref(1), Proc: &supervisor.Proc{PID: 7, StartTicks: 8, BootID: "b"}},
		{Kind: RecordKill, Ref: ref(1), Reason: "because", ByWorker: true},
		{Kind: RecordEnd, Ref: ref(1), Report: &end},
		{Kind: RecordAck, Ref: ref(1)},
		{Kind: RecordAppEnded, App: app1},
		{Kind: RecordAppCleaned, App: app1},
	}
}

func reopen(t *testing.T, path string) OpenedJournal {
	t.Helper()
	o, err := OpenJournal(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = o.Journal.Close() })
	return o
}

func TestJournal_RoundTrip(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	o := reopen(t, path)
	for _, r := range sampleRecords() {
		if err := o.Journal.Append(r); err != nil {
			t.Fatal(err)
		}
	}
	again := reopen(t, path)
	if diff := cmp.Diff(sampleRecords(), again.Records); diff != "" || again.Warning != "" {
		t.Errorf("note %q, records (-want +got):\n%s", again.Warning, diff)
	}
	if err := again.Journal.Append(sampleRecords()[0]); err != nil {
		t.Fatal(err)
	}
	if got := len(reopen(t, path).Records); got != len(sampleRecords())+1 {
		t.Errorf("after a second append: %d records, want %d", got, len(sampleRecords())+1)
	}
}

func TestJournal_TornTail(t *testing.T) {
	whole := encodeAll(t, sampleRecords())
	ends := []int{len(journalHeader)}
	for i := range sampleRecords() {
		ends = append(ends, len(encodeAll(t, sampleRecords()[:i+1])))
	}
	for n := range whole {
		records, valid, err := scanJournal(whole[:n])
		complete := 0
		for i, end := range ends {
			if n >= end {
				complete = i
			}
		}
		if len(records) != complete {
			t.Fatalf("cut at %d: %d records, want %d", n, len(records), complete)
		}
		if atEnd := n == ends[complete]; (err == nil) != atEnd || (err != nil && !errors.Is(err, io.ErrUnexpectedEOF)) {
			t.Fatalf("cut at %d (valid to %d): error %v", n, valid, err)
		}
	}
}

func encodeAll(t *testing.T, records []Record) []byte {
	t.Helper()
	b := []byte(journalHeader)
	for _, r := range records {
		var err error
		if b, err = appendRecord(b, r); err != nil {
			t.Fatal(err)
		}
	}
	return b
}

func appendRecord(b []byte, r Record) ([]byte, error) {
	payloads, err := encodeRecords([]Record{r})
	if err != nil {
		return nil, err
	}
	return recordlog.AppendFrame(b, payloads[0], maxJournalRecord)
}

// scanJournal reads a journal from memory.
func scanJournal(b []byte) (records []Record, valid int, err error) {
	valid, err = recordlog.Scan(b, journalFormat(), func(payload []byte) error {
		r, err := decodeRecord(payload)
		if err == nil {
			records = append(records, r)
		}
		return err
	})
	return records, valid, err
}
