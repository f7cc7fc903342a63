package failover

import (
	"context"
	"fmt"
	"math/rand"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/simnet"
)

func TestRankCandidates_NewestLogThenID(t *testing.T) {
	voters := []voter{
		{"m5", LogEnd{Index: 7, Term: 3}},
		{"m4", LogEnd{Index: 9, Term: 2}},
		{"m3", LogEnd{Index: 8, Term: 3}},
		{"m2", LogEnd{Index: 8, Term: 3}},
		{"m1", LogEnd{}},
	}
	rankCandidates(voters)
	var got []model.MasterID
	for _, v := range voters {
		got = append(got, v.id)
	}
	if diff := cmp.Diff([]model.MasterID{"m2", "m3", "m5", "m4", "m1"}, got); diff != "" {
		t.Errorf("order (-want +got):\n%s", diff)
	}
}

func TestTimings_ScaleWithElectionTimeout(t *testing.T) {
	lan := timings{
		ask: 100 * time.Millisecond, step: 15 * time.Millisecond, grace: 5 * time.Millisecond,
		retry: 40 * time.Millisecond, election: 200 * time.Millisecond,
	}
	for timeout, want := range map[time.Duration]timings{
		50 * time.Millisecond: lan,
		time.Second:           lan,
		2 * time.Second: {
			ask: 200 * time.Millisecond, step: 30 * time.Millisecond, grace: 10 * time.Millisecond,
			retry: 80 * time.Millisecond, election: 400 * time.Millisecond,
		},
	} {
		got := timingsFor(timeout)
		if diff := cmp.Diff(fmt.Sprintf("%+v", want), fmt.Sprintf("%+v", got)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", timeout, diff)
		}
	}
}

func TestPortProbe_SharesAndCachesDials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := simnet.New(rand.New(rand.NewSource(1)))
		network.SetLatency(200*time.Microsecond, 100*time.Microsecond)
		var tasks sync.WaitGroup
		var dials int
		var mu sync.Mutex
		host := network.Host("prober")
		p := &portProbe{
			dial: func(ctx context.Context, addr string) (net.Conn, error) {
				mu.Lock()
				dials++
				mu.Unlock()
				return host.Dial(ctx, addr)
			},
			ports: func(id model.MasterID) (string, string, bool) {
				return string(id) + ":1", string(id) + ":2", id != "unknown"
			},
			limit: 25 * time.Millisecond, log: hclog.NewNullLogger(),
			ctx: func() (context.Context, context.CancelFunc) { return context.WithCancel(context.Background()) },
		}
		network.Host("dead")
		check := func(what string, target suspect, refused bool, want int) {
			t.Helper()
			for range 10 {
				tasks.Go(func() {
					if got := p.refused(t.Context(), target, tasks.Go); got != refused {
						t.Errorf("%s: refused = %v, want %v", what, got, refused)
					}
				})
			}
			tasks.Wait()
			if dials != want {
				t.Errorf("%s: %d dials so far, want %d", what, dials, want)
			}
		}
		dead := suspect{"dead", 3}
		check("concurrent callers", dead, true, 2)
		check("right after", dead, true, 2)
		time.Sleep(refusedPortTTL)
		check("a little later", dead, true, 4)
		check("in another term", suspect{"dead", 4}, true, 6)
		check("without an address", suspect{"unknown", 4}, false, 6)
		one, err := network.Host("dead").Listen(":1")
		if err != nil {
			t.Fatal(err)
		}
		check("one of two ports", suspect{"dead", 5}, false, 8)
		time.Sleep(refusedPortTTL)
		check("one of two ports, soon after", suspect{"dead", 5}, false, 8)
		p.invalidate("dead")
		check("one of two ports, after a connection has closed", suspect{"dead", 5}, false, 10)
		network.Isolate("dead")
		check("silence", suspect{"dead", 6}, false, 12)
		if err := one.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestSilence_ExtendsDeadlineAfterStall(t *testing.T) {
	const limit = 400 * time.Millisecond
	start := time.Unix(1, 0)
	at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
	s := silence{limit: limit}
	if got, want := s.next(at(0), at(0), true), 200*time.Millisecond; got != want {
		t.Fatalf("next check: got %s, want %s", got, want)
	}
	if got, want := s.remaining(at(100), at(0)), 300*time.Millisecond; got != want {
		t.Errorf("left: got %s, want %s", got, want)
	}
	if got, want := s.next(at(350), at(300), true), 150*time.Millisecond; got != want {
		t.Errorf("next check: got %s, want %s", got, want)
	}
	// The check is due at 500 ms but runs at 5,000 ms.
	if got, want := s.remaining(at(5000), at(300)), 100*time.Millisecond; got != want {
		t.Errorf("remaining after a stall: got %s, want %s", got, want)
	}
	if got := s.next(at(5000), at(300), true); got != 100*time.Millisecond {
		t.Errorf("next check: got %s", got)
	}
	if got := s.remaining(at(5100), at(300)); got != 0 {
		t.Errorf("left after a moment: got %s, want 0", got)
	}
	if got, want := s.remaining(at(5100), at(5050)), 350*time.Millisecond; got != want {
		t.Errorf("left once it was heard: got %s, want %s", got, want)
	}
}

// After any stall, detected or not, the process must have time to read buffered heartbeats.
func TestSilence_AlwaysLeavesMarginAfterStall(t *testing.T) {
	const limit = 400 * time.Millisecond
	start := time.Unix(1, 0)
	for heard := range 80 { // ms since the last contact
		for stood := range 1000 {
			s := silence{limit: limit}
			now := start.Add(time.Duration(heard) * time.Millisecond)
			woke := now.Add(time.Duration(stood) * time.Millisecond)
			for {
				now = now.Add(s.next(now, start, true))
				if now.Before(woke) {
					now = woke
				}
				if s.remaining(now, start) == 0 {
					break
				}
			}
			if had := now.Sub(woke); had < s.margin() {
				t.Fatalf("contact %d ms ago, stalled for %d ms: got a margin of %s, want %s", heard, stood, had, s.margin())
			}
		}
	}
}

func TestSilence_ExplainsDisagreement(t *testing.T) {
	start := time.Unix(1, 0)
	at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
	s := silence{limit: 400 * time.Millisecond}
	s.next(at(0), at(0), true)
	if got, want := s.why(at(300), at(0)), "had leader contact 300ms ago"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
	s.remaining(at(500), at(0)) // 400 ms late
	if got, want := s.why(at(520), at(0)), "stalled until 20ms ago"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}
