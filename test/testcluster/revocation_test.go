//go:build linux

package testcluster_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/testcluster"
)

// A stream makes no new handshake or request, at which the server would notice the revocation.
func TestSimRevocation_ClosesOpenStreams(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		ca := testca.New(t)
		dir := ca.Issue(t, tlsconf.RoleMaster, "m1", time.Hour, c.Addr("m1"))
		master, eve := testca.Load(t, dir), ca.Source(t, tlsconf.RoleClient, "eve").Client()
		c.Tune = func(_ string, _ *masterd.Config, deps *masterd.Deps) {
			deps.ServerTLS, deps.ClientTLS = master.Server(), master.Client()
		}
		c.StartMasters(1)
		m, dial := c.Settled(20*time.Second), c.Net.Host("client").Dial
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		conn, err := rpc.Dial(m.GRPCAddr(), rpc.DialConfig{TLS: eve, Dial: dial})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		app, err := rpc.ClusterClient(conn).SubmitJob(ctx, rpc.CallInfo{RequestID: "r"}, testcluster.Sleepers("waits", 1))
		if err != nil {
			t.Fatal(err)
		}
		transport := &http.Transport{
			TLSClientConfig: tlsconf.ForHost(eve, c.Addr("m1")),
			DialContext:     func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) },
		}
		defer transport.CloseIdleConnections()
		// The job has no worker, so this request waits for its executor.
		log := "https://" + m.HTTPAddr() + "/v1/logs/" + string(app.Job) + "/0/stdout?follow=true"
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, log, nil)
		closed := make(chan string)
		go func() {
			_, _ = rpc.ClusterClient(conn).WaitJob(ctx, api.WaitJobRequest{Job: app.Job, After: app.Index + 1000})
			closed <- "gRPC"
		}()
		go func() {
			if resp, err := transport.RoundTrip(req); err == nil {
				_, _ = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
			}
			closed <- "HTTP"
		}()

		time.Sleep(2 * tlsconf.MonitorInterval)
		ca.RevokeAt(t, "client/eve", dir, master)
		revoked := time.Now()
		for range 2 {
			if stream, after := <-closed, time.Since(revoked); after == 0 || after > 10*time.Second {
				t.Errorf("the %s stream ended %s after the revocation, want it open until then and closed within 10s", stream, after)
			}
		}
	})
}
