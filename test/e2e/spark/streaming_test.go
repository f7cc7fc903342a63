//go:build e2e && spark

package spark

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// relaunchWithin is the time that docs/concepts/reliability.md promises for a supervised driver.
const relaunchWithin = 15 * time.Second

// One query with a checkpoint goes through each row of the table of supervised drivers in
// docs/concepts/reliability.md, while its input keeps arriving.
func TestSparkDeployment_SupervisedStreaming(t *testing.T) {
	forEachSpark(t, testSupervisedStreaming)
}

func testSupervisedStreaming(t *testing.T, install e2e.SparkInstall) {
	r := newRig(t, rigOptions{security: requiredTokens, installs: []e2e.SparkInstall{install}})
	s := startStream(t, r)
	s.awaitProgress(t)

	for _, h := range r.hosts[:2] {
		h.master.Kill()
	}
	s.keepsRunning(t, "without a quorum")
	r.hosts[2].stopMaster(t)
	s.keepsRunning(t, "without masters")
	for _, h := range r.hosts {
		h.startMaster(t)
	}
	r.awaitHealthy(t)
	s.awaitProgress(t)
	s.wantAttempt(t, 1)

	host := s.relaunchAfter(t, "was cut off", (*rigHost).cut)
	host.restore(t)
	r.awaitHealthy(t)
	s.awaitProgress(t)
	s.wantAttempt(t, 2)

	s.relaunchAfter(t, "lost power", (*rigHost).PowerOff)
	s.stopInput()
	s.awaitProgress(t)
	s.wantAttempt(t, 3)

	output, rows := s.output(t), int(s.rows.Load())
	for row := range rows {
		if n := output[strconv.Itoa(row)]; n != 1 {
			t.Errorf("row %d is in the output %d times, want once", row, n)
		}
	}
	if len(output) != rows {
		t.Errorf("the output has %d different rows, want %d", len(output), rows)
	}
	t.Logf("checked %d rows", rows)
}

// stream is a supervised driver that runs stream.py, and the source of its input.
type stream struct {
	*rig
	id        string
	dir       string
	rows      atomic.Int64 // written so far, numbered from 0
	stopInput func()
}

func startStream(t *testing.T, r *rig) *stream {
	t.Helper()
	s := &stream{rig: r, dir: r.tempDir(t)}
	if err := os.Mkdir(filepath.Join(s.dir, "in"), 0o755); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() { s.writeInput(ctx, t) })
	s.stopInput = func() { cancel(); writer.Wait() }
	t.Cleanup(s.stopInput)
	s.id = strings.TrimSpace(r.hearth(t, rigSubmitter, "spark", "submit", "--supervise", "--conf", "spark.ui.enabled=false",
		r.share(t, e2e.SparkTestdata(t, "stream.py")), s.dir).WantCode(t, 0).Stdout)
	return s
}

// writeInput adds a file with one row every second until ctx is canceled.
func (s *stream) writeInput(ctx context.Context, t *testing.T) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		row, partial := strconv.FormatInt(s.rows.Load(), 10), filepath.Join(s.dir, "partial")
		err := os.WriteFile(partial, []byte(row+"\n"), 0o644)
		if err == nil {
			err = os.Rename(partial, filepath.Join(s.dir, "in", row))
		}
		if err != nil {
			t.Error(err)
			return
		}
		s.rows.Add(1)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// output counts the rows in the files that the sink has committed. Like Spark's own reader, it takes
// them from the sink's log, whose compacted batches repeat earlier entries.
func (s *stream) output(t *testing.T) map[string]int {
	t.Helper()
	batches, _ := filepath.Glob(filepath.Join(s.dir, "out", "_spark_metadata", "[0-9]*")) // the pattern is valid
	files := map[string]bool{}
	for _, batch := range batches {
		for _, line := range strings.Split(strings.TrimSpace(e2e.ReadText(t, batch)), "\n")[1:] { // after the version
			var entry struct{ Path string }
			if err := json.Unmarshal([]byte(line), &entry); err != nil {
				t.Fatalf("%s: %v", batch, err)
			}
			files[filepath.Base(entry.Path)] = true
		}
	}
	rows := map[string]int{}
	for name := range files {
		for row := range strings.FieldsSeq(e2e.ReadText(t, filepath.Join(s.dir, "out", name))) {
			rows[row]++
		}
	}
	return rows
}

// awaitProgress waits until the output has the newest input row.
func (s *stream) awaitProgress(t *testing.T) {
	t.Helper()
	row := strconv.FormatInt(max(s.rows.Load()-1, 0), 10)
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	e2e.Eventually(t, e2e.SparkWithin, "the output has row "+row, func() string {
		<-tick.C
		if output := s.output(t); output[row] == 0 {
			return fmt.Sprint("it has ", len(output), " rows")
		}
		return ""
	})
}

// keepsRunning checks that the query makes progress for longer than an isolated worker would keep it.
func (s *stream) keepsRunning(t *testing.T, when string) {
	t.Helper()
	for began := time.Now(); time.Since(began) < 10*time.Second; {
		s.awaitProgress(t)
	}
	t.Logf("the query kept running %s", when)
}

func (s *stream) wantAttempt(t *testing.T, want int) {
	t.Helper()
	if v := s.driver(t, s.id); v.State != model.JobRunning || v.Attempt != want {
		t.Fatalf("the driver is %s at attempt %d, want RUNNING at %d: %+v", v.State, v.Attempt, want, v.Attempts)
	}
}

// relaunchAfter applies a fault to the driver's host and returns that host. The old process must be
// gone before the next attempt is placed, and the new process must start in time.
func (s *stream) relaunchAfter(t *testing.T, what string, fault func(*rigHost, testing.TB)) *rigHost {
	t.Helper()
	before := s.driver(t, s.id)
	host, old := s.host(t, before.Driver.WorkerName), pidOfAttempt(before)
	if old == 0 {
		t.Fatalf("the driver has no process: %+v", before)
	}
	// The CLI would lose time on the failed host's master.
	masters := addrs(s.others(host), "7070")
	began := time.Now()
	fault(host, t)
	s.await(t, "the next attempt starts", func() string {
		v := s.driver(t, s.id, "--masters", masters)
		if v.Attempt > before.Attempt && syscall.Kill(old, 0) == nil {
			t.Fatalf("attempt %d was placed while process %d of the previous one exists", v.Attempt, old)
		}
		if v.Attempt == before.Attempt || pidOfAttempt(v) == 0 {
			return fmt.Sprintf("the driver is %s at attempt %d", v.State, v.Attempt)
		}
		return ""
	})
	took := time.Since(began).Round(100 * time.Millisecond)
	t.Logf("the next attempt started %s after %s %s", took, host.name, what)
	if took > relaunchWithin {
		testtier.Timed(t).Errorf("want the next attempt within %s", relaunchWithin)
	}
	return host
}

// pidOfAttempt returns the process of the driver's latest attempt, or 0 if it has none yet.
func pidOfAttempt(v api.JobView) int {
	for _, e := range v.Attempts {
		if int(e.ID) == v.Attempt {
			return e.PID
		}
	}
	return 0
}
