//go:build linux

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// Deadlines for a wait reason to appear everywhere, and to disappear after placement.
const (
	reportedWithin = 5 * time.Second
	goneWithin     = time.Second
)

// httpGet returns the body of a page or API response from a master.
func (s *simCLI) httpGet(m *testcluster.Master, path string) string {
	s.t.Helper()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return s.c.Net.Host("operator").Dial(ctx, addr)
	}}
	defer transport.CloseIdleConnections()
	resp, err := (&http.Client{Transport: transport, Timeout: 10 * time.Second}).Get("http://" + m.HTTPAddr() + path)
	if err != nil {
		s.t.Fatal(err)
	}
	body, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		s.t.Fatal(err)
	}
	return string(body)
}

// explanations returns what the CLI, HTTP API and web UI report about an application.
func (s *simCLI) explanations(m *testcluster.Master, app model.JobID) map[string]string {
	s.t.Helper()
	return map[string]string{
		"hearth why": s.run("why", "-o", "wide", string(app)), "hearth job list": s.run("job", "list", "--state", "waiting", "-o", "wide"),
		"API": s.httpGet(m, "/v1/jobs/"+string(app)+"/why"), "page": s.httpGet(m, "/jobs/"+string(app)),
		"list page": s.httpGet(m, "/jobs?state=waiting"),
	}
}

// awaitReason waits until every explanation contains text.
func (s *simCLI) awaitReason(m *testcluster.Master, app model.JobID, text string) {
	s.t.Helper()
	s.c.Until(fmt.Sprintf("%q of %s", text, app), reportedWithin, func() error {
		for source, got := range s.explanations(m, app) {
			if !strings.Contains(got, text) {
				return fmt.Errorf("%s output:\n%s", source, got)
			}
		}
		return nil
	})
}

func TestSimWhy_NeverFitsVersusBusy(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		s := newSimCLI(t, c, m)
		for _, host := range []string{"w1", "w2"} {
			c.StartWorkerOn(host, workerd.Config{Cores: 4, MemoryMiB: 8192})
		}
		c.AwaitWorkers(2, 10*time.Second)
		large := s.submit("large", model.Profile{Cores: 1, MemoryMiB: 16384}, model.KindService, "sleep", "forever")
		s.awaitReason(m, large, "needs 16 GiB per executor; the largest worker offers 8 GiB")
		var why api.Why
		if err := json.Unmarshal([]byte(s.httpGet(m, "/v1/jobs/"+string(large)+"/why")), &why); err != nil {
			t.Fatal(err)
		}
		if r := why.Reasons[0]; r.Code != api.WhyNeverFits || !r.Never || r.Missing != 8192 {
			t.Errorf("API returned %+v, want NEVER_FITS with 8192 MiB missing", r)
		}

		var holders []model.JobID
		for i := range 2 {
			holders = append(holders, s.submit(fmt.Sprint("holder", i), model.Profile{Cores: 4, MemoryMiB: 1024}, model.KindService, "sleep", "forever"))
		}
		for _, id := range holders {
			c.Running(id, 1, 10*time.Second)
		}
		busy := s.submit("busy", model.Profile{Cores: 1, MemoryMiB: 1024}, model.KindService, "sleep", "forever")
		s.awaitReason(m, busy, "holds 8 cores (holder0 and holder1)")
		if v := runJSON[api.Why](s, "why", string(busy)); v.Reasons[0].Code != api.WhyBusy || v.Reasons[0].Never {
			t.Errorf("got reasons %+v, want BUSY", v.Reasons)
		}
		for _, id := range append(holders, large) {
			c.Kill(id)
		}
	})
}

// Without default_cores the first application takes every core and is named as the cause. With it,
// both applications run.
func TestSimWhy_NamesResourceHolder(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		s := newSimCLI(t, c, m)
		c.StartWorkerOn("w1", workerd.Config{Cores: 4, MemoryMiB: 8192})
		c.AwaitWorkers(1, 10*time.Second)
		greedy := func(name string) model.JobID { return c.Submit(testcluster.Sleepers(name, 100)) }
		first, second := greedy("a"), greedy("b")
		s.awaitReason(m, second, "holds 4 cores (a)")
		c.Kill(second)
		c.Kill(first)

		s.run("settings", "set", "default_cores=2")
		first, second = greedy("c"), greedy("d")
		c.Running(second, 2, 5*time.Second)
		c.Running(first, 2, time.Second)
		c.Kill(second)
		c.Kill(first)
	})
}

func TestSimWhy_NoStaleReasonAfterResubmit(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		m := c.Settled(20 * time.Second)
		s := newSimCLI(t, c, m)
		c.StartWorkerOn("w1", workerd.Config{Cores: 4, MemoryMiB: 8192})
		c.AwaitWorkers(1, 10*time.Second)
		const old = "16 GiB"
		wrong := s.submit("job, wrong", model.Profile{Cores: 1, MemoryMiB: 16384}, model.KindService, "sleep", "forever")
		s.awaitReason(m, wrong, old)
		c.Kill(wrong)
		right := s.submit("job", model.Profile{Cores: 1, MemoryMiB: 1024}, model.KindService, "sleep", "forever")
		c.Until("application is placed", 10*time.Second, func() error {
			placed := false
			c.View().Executors(right, func(*model.Executor) bool { placed = true; return false })
			if !placed {
				return errors.New("not placed")
			}
			return nil
		})
		c.Until("stale reason is gone", goneWithin, func() error {
			for source, got := range s.explanations(m, right) {
				if strings.Contains(got, old) || strings.Contains(got, string(api.WhyNeverFits)) {
					return fmt.Errorf("%s output:\n%s", source, got)
				}
			}
			return nil
		})
		if v := runJSON[api.JobsResponse](s, "job", "list", "--state", "waiting"); len(v.Jobs) > 0 {
			t.Errorf("still waiting: %+v", v.Jobs)
		}
		c.Kill(right)
	})
}
