//go:build linux

package masterd_test

import (
	"context"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/test/testcluster"
)

// gRPC redials an address every second after a call has failed, unless the connection may become idle.
func TestSimMaster_StopsDialingWorkerThatIsGone(t *testing.T) {
	testcluster.RunSeed(t, 0, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		c.AwaitLeader(20 * time.Second)
		w := c.StartFakeWorker("gone")
		app := c.Submit(testcluster.Sleepers("work", 1))
		ref := w.Next("launch", testcluster.IsLaunch).Launch.Ref
		w.Report(testcluster.RunningReport(ref))
		_ = w.Listener.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		request := api.LogRequest{Ref: ref, Stream: api.LogStdout}
		if c.Client().ReadLog(ctx, request, func(api.LogChunk) error { return nil }) == nil {
			t.Fatal("precondition failed: read a log from a closed port")
		}
		w.Die()
		c.Kill(app)
		time.Sleep(3 * time.Minute)

		successor, err := c.Net.Host("gone").Listen(w.Hello.Offer.GRPCAddr)
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(10*time.Second, func() { _ = successor.Close() })
		if conn, err := successor.Accept(); err == nil {
			t.Errorf("%s still dials the worker after three minutes", conn.RemoteAddr())
			_ = conn.Close()
		}
	})
}
