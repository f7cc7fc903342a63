//go:build e2e && spark

package chaos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// startCounters runs a service whose executors print lines that all differ.
func (c *chaosRun) startCounters(t *testing.T) model.JobID {
	t.Helper()
	spec := e2e.CommandSpec("counters", 1, "sh", "-c", `i=0; while :; do seq -f "$$ $((i += 1)) %g" 200; sleep 1; done`)
	spec.Executors = len(c.Workers)
	ctx, cancel := context.WithTimeout(t.Context(), recoverWithin)
	defer cancel()
	r, err := c.Client.SubmitJob(ctx, spec)
	if err != nil {
		t.Fatal(err)
	}
	return r.Job
}

// checkArchive stops the counters and deletes their logs from the workers. The archive must then return
// the same bytes.
func (c *chaosRun) checkArchive(t *testing.T, app model.JobID) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*recoverWithin)
	defer cancel()
	if err := c.Client.KillJob(ctx, app, "the round is over"); err != nil {
		t.Fatal(err)
	}
	for _, h := range c.hosts {
		work := filepath.Join(h.disk.Dir, "work")
		c.await(t, "the counters' logs are archived", func() string {
			pending, _ := filepath.Glob(filepath.Join(work, ".unarchived", string(app)+"_*"))
			return strings.Join(pending, " ")
		})
		logs, _ := filepath.Glob(filepath.Join(work, string(app), "*", "stdout"))
		for _, path := range logs {
			want, _ := os.ReadFile(path) // it may have been pruned
			if len(want) == 0 {
				continue
			}
			os.Remove(path)
			ref, _ := model.ParseExecutorRef(strings.TrimPrefix(filepath.Dir(path), work+"/"))
			var got strings.Builder
			err := c.Client.ReadLog(ctx, api.LogRequest{Ref: ref, Stream: api.LogStdout}, func(k api.LogChunk) error {
				if k.Offset != int64(got.Len()) || k.Unfinished {
					return fmt.Errorf("the next chunk is at %d, unfinished: %t", k.Offset, k.Unfinished)
				}
				got.Write(k.Data)
				return nil
			})
			if err != nil || got.String() != string(want) {
				t.Errorf("the archived stdout of %s differs: got %d bytes, %v; want %d", ref, got.Len(), err, len(want))
			}
			c.seen["archived logs"]++
		}
	}
}
