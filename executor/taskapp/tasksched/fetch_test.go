package tasksched

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/executortest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

// memoryFile collects spilled output in memory.
type memoryFile struct {
	mu     sync.Mutex
	buf    bytes.Buffer
	closed bool
}

func (f *memoryFile) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.buf.Write(p)
}

func (f *memoryFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	return nil
}

func TestSpill_FetchesBeforeAck(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	var opened []*memoryFile
	var mu sync.Mutex
	r := start(t, func(c *Config) {
		c.Spill = func(s Spill) (io.WriteCloser, error) {
			if s.Tag != "t" || s.Stderr || s.Bytes != 10 {
				return nil, errors.New("unexpected spill")
			}
			mu.Lock()
			defer mu.Unlock()
			opened = append(opened, &memoryFile{})
			return opened[len(opened)-1], nil
		}
	})
	addr := r.addr
	r.cluster.place(0, 1)
	a := r.join(addr, 0)
	r.submit("t")
	task := a.Tasks(1)[0]
	long := executortest.Done(task)
	long.Stdout, long.StdoutBytes = []byte("01234"), 10
	a.Report(long)
	if m := a.Next(); m.Fetch == nil || *m.Fetch != (wire.OutputFetch{ID: 1, Offset: 5, Limit: fetchBytes}) {
		t.Fatalf("message %+v, want a fetch from 5 on", m)
	}
	// Reconnecting restarts the fetch.
	r.submit("u") // takes the slot freed during the fetch
	a.Tasks(1)
	b := r.join(addr, 0, 1, 2)
	b.Report(long)
	if m := b.Next(); m.Fetch == nil || m.Fetch.Offset != 5 {
		t.Fatalf("message %+v, want a fetch from 5 on", m)
	}
	send := func(offset int64, text string) {
		chunk := &wire.OutputChunk{ID: 1, Offset: offset, Data: []byte(text)}
		if err := b.Stream.Send(wire.ExecutorUp{Chunk: chunk}); err != nil {
			t.Fatal(err)
		}
	}
	send(5, "567")
	if m := b.Next(); m.Fetch == nil || m.Fetch.Offset != 8 {
		t.Fatalf("message %+v, want a fetch from 8 on, and no acknowledgement yet", m)
	}
	send(8, "89")
	if m := b.Next(); len(m.Ack) != 1 {
		t.Fatalf("message %+v, want the acknowledgement", m)
	}
	res := r.result()
	if res.OutputErr != nil || res.StderrFile != nil || res.StdoutFile != io.WriteCloser(opened[1]) {
		t.Fatalf("result %+v", res)
	}
	if got := opened[1].buf.String(); got != "0123456789" || opened[1].closed {
		t.Errorf("output %q, closed %v", got, opened[1].closed)
	}
	executortest.Eventually(t, "the first attempt to fetch is closed", func() error {
		opened[0].mu.Lock()
		defer opened[0].mu.Unlock()
		if !opened[0].closed {
			return errors.New("open")
		}
		return nil
	})
}

func TestSpill_RerunsTaskOnExecutorLoss(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, func(c *Config) {
		c.Spill = func(Spill) (io.WriteCloser, error) { return &memoryFile{}, nil }
	})
	addr := r.addr
	r.cluster.place(0, 1)
	a := r.join(addr, 0)
	r.submit("t")
	long := executortest.Done(a.Tasks(1)[0])
	long.StderrBytes = 10
	a.Report(long)
	if a.Next().Fetch == nil {
		t.Fatal("no fetch")
	}
	r.cluster.lost(0)
	r.cluster.place(1, 1)
	b := r.join(addr, 1)
	long.Attempt = b.Tasks(1)[0].Attempt
	b.Report(long)
	if b.Next().Fetch == nil {
		t.Fatal("no fetch")
	}
	// A fetch error must not suppress the result.
	chunk := &wire.OutputChunk{ID: 1, Stderr: true, Error: "the disk is full"}
	if err := b.Stream.Send(wire.ExecutorUp{Chunk: chunk}); err != nil {
		t.Fatal(err)
	}
	res := r.result()
	if res.Attempt != 2 || res.OutputErr == nil || !strings.Contains(res.OutputErr.Error(), "disk is full") {
		t.Errorf("result %+v", res)
	}
}

func TestReturn_RejectsBadTarballs(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	r := start(t, func(*Config) {})
	r.cluster.place(0, 1)
	a := r.join(r.addr, 0)

	r.submit("oversized")
	res := executortest.Done(a.Tasks(1)[0])
	res.TarballBytes = wire.MaxReturnBytes + 1
	a.Report(res)
	if got := r.result(); !errors.Is(got.OutputErr, model.ErrTooLarge) {
		t.Errorf("result %+v, want ErrTooLarge", got)
	}

	// The header promises more than the tarball holds, which must not be allocated.
	var tarball bytes.Buffer
	if err := tar.NewWriter(&tarball).WriteHeader(&tar.Header{Name: "f", Size: 1 << 50}); err != nil {
		t.Fatal(err)
	}
	r.submit("corrupt")
	res = executortest.Done(a.Tasks(1)[0])
	res.TarballBytes = int64(tarball.Len())
	a.Report(res)
	if m := a.Next(); m.Fetch == nil || !m.Fetch.Tarball {
		t.Fatalf("message %+v, want a fetch of the tarball", m)
	}
	if err := a.Stream.Send(wire.ExecutorUp{Chunk: &wire.OutputChunk{ID: res.ID, Data: tarball.Bytes()}}); err != nil {
		t.Fatal(err)
	}
	if got := r.result(); !errors.Is(got.OutputErr, model.ErrInvalid) {
		t.Errorf("result %+v, want ErrInvalid", got)
	}
}
