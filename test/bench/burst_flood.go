package bench

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
)

const (
	// The users of the floods.
	flooder, bystander = 0, 1
	// floodConns is the number of connections of a flood. Each repeats its request without a pause.
	floodConns = 100
	// floodedOverIdle is the most that a flood may multiply the bystander's median time to submit.
	floodedOverIdle = 3
	// bystanderPause separates the bystander's submissions.
	bystanderPause = 50 * time.Millisecond
	// floodRest lets the flooder's allowance fill up again, so that each flood starts with a burst.
	floodRest = 9 * time.Second
)

// floodKind is a request that the flooder repeats at the leader. He ignores all errors and all advice to wait.
type floodKind struct {
	name string
	send func(context.Context, rpc.MasterClient)
}

func (b *burst) floodKinds(leaderHTTP string, base uint64) []floodKind {
	call := func() rpc.CallInfo { return rpc.CallInfo{RequestID: rand.Text(), Base: base} }
	submitAndKill := func(spec model.JobSpec) func(context.Context, rpc.MasterClient) {
		return func(ctx context.Context, m rpc.MasterClient) {
			if st, err := m.Staleness(ctx); err == nil { // the other floods make base too old
				fresh := rpc.CallInfo{RequestID: rand.Text(), Base: st.AppliedIndex}
				resp, _ := m.SubmitJob(ctx, fresh, spec)
				fresh.RequestID = rand.Text()
				_ = m.KillJob(ctx, fresh, resp.Job, "")
			}
		}
	}
	large := waitingJob()
	large.Command.Argv = slices.Repeat([]string{strings.Repeat("x", 1000)}, 200)
	transport := &http.Transport{MaxIdleConnsPerHost: floodConns}
	if b.tls != nil {
		transport.TLSClientConfig = tlsconf.ForHost(b.tls, "127.0.0.1")
	}
	pages := &http.Client{Transport: transport}
	return []floodKind{
		{"probes", func(ctx context.Context, m rpc.MasterClient) { _, _ = m.Staleness(ctx) }},
		{"status", func(ctx context.Context, m rpc.MasterClient) { _, _ = m.Status(ctx) }},
		{"lists of jobs", func(ctx context.Context, m rpc.MasterClient) { _, _ = m.Jobs(ctx, api.JobsRequest{}) }},
		{"a leap-day schedule", func(ctx context.Context, m rpc.MasterClient) {
			_, _ = m.Schedule(ctx, rpc.CallInfo{}, api.ScheduleRef{Name: waitingJob().Name})
		}},
		{"web pages", func(ctx context.Context, _ rpc.MasterClient) { b.getPage(ctx, pages, leaderHTTP) }},
		{"refused kills", func(ctx context.Context, m rpc.MasterClient) {
			_ = m.KillJob(ctx, call(), "app-20260101000000-9999999", "")
		}},
		{"an operator's call", func(ctx context.Context, m rpc.MasterClient) { _, _ = m.Tokens(ctx) }},
		{"submissions and kills", submitAndKill(waitingJob())},
		{"large submissions", submitAndKill(large)},
	}
}

func (b *burst) getPage(ctx context.Context, pages *http.Client, addr string) {
	scheme := "http"
	if b.cfg.Secure {
		scheme = "https"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+addr+"/jobs", nil)
	if err != nil {
		return
	}
	if b.cfg.Secure {
		req.Header.Set("Authorization", "Bearer "+b.tokens[flooder].Reveal())
	}
	if resp, err := pages.Do(req); err == nil {
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
	}
}

// floods compares the bystander's time to submit during each kind of flood with that just before it.
func (b *burst) floods(ctx context.Context) error {
	b.oneBurst(ctx, 500) // for the lists and pages
	var st api.Staleness
	err := b.as(ctx, flooder, func(ctx context.Context, c *client.Client) (err error) {
		spec := waitingJob()
		_, err = c.SetSchedule(ctx, api.SetScheduleRequest{
			Submission: spec, Cron: "59 23 29 2 */7", TimeZone: "Europe/Berlin",
		})
		if err == nil {
			st, err = c.Staleness(ctx)
		}
		return err
	})
	if err != nil {
		return err
	}
	leaderHTTP := b.cluster.http[slices.Index(b.cluster.grpc, st.LeaderAddr)]
	for _, kind := range b.floodKinds(leaderHTTP, st.AppliedIndex) {
		if err := retry.Sleep(ctx, floodRest-b.cfg.Flood/4); err != nil {
			return err
		}
		idle, err := b.submitTimes(ctx, b.cfg.Flood/4)
		if err != nil {
			return err
		}
		stop := b.flood(ctx, st.LeaderAddr, kind)
		flooded, err := b.submitTimes(ctx, b.cfg.Flood)
		sent := stop()
		if err != nil {
			return fmt.Errorf("submit during a flood of %s: %w", kind.name, err)
		}
		b.cfg.progress("%d requests of %s: a submission took %.1f ms, and %.1f ms before; the slowest %.0f ms",
			sent, kind.name, Median(flooded), Median(idle), slices.Max(flooded))
		b.report.Figure("submission during a flood of "+kind.name, "ms", flooded)
		b.report.AtMost("flood of "+kind.name+" / idle", Median(flooded)/Median(idle), floodedOverIdle)
	}
	return nil
}

// flood starts a flood at addr. stop ends it, and returns how often its request was sent.
func (b *burst) flood(ctx context.Context, addr string, kind floodKind) (stop func() int64) {
	ctx, cancel := context.WithCancel(ctx)
	var sent atomic.Int64
	var conns sync.WaitGroup
	for range floodConns {
		conns.Go(func() {
			conn, err := rpc.Dial(addr, rpc.DialConfig{TLS: b.tls, Principal: userName(flooder), Token: b.tokens[flooder]})
			if err != nil {
				return
			}
			defer func() { _ = conn.Close() }()
			for m := rpc.NewMasterClient(conn); ctx.Err() == nil; sent.Add(1) {
				kind.send(ctx, m)
			}
		})
	}
	return func() int64 {
		cancel()
		conns.Wait()
		return sent.Load()
	}
}

// submitTimes returns the milliseconds that the bystander's submissions take for the given time. Each has a new
// client, as on the command line.
func (b *burst) submitTimes(ctx context.Context, length time.Duration) (times []float64, err error) {
	for end := time.Now().Add(length); time.Now().Before(end); {
		began := time.Now()
		if err := b.as(ctx, bystander, submitWaitingJob); err != nil {
			return nil, err
		}
		times = append(times, float64(time.Since(began))/float64(time.Millisecond))
		if err := retry.Sleep(ctx, bystanderPause); err != nil {
			return nil, err
		}
	}
	return times, nil
}
