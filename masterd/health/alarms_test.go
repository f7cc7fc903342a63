package health

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestAlarms_LogsRaiseAndClear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		b := NewAlarms(hclog.New(&hclog.LoggerOptions{Output: &out}), func() time.Time { return time.UnixMilli(1000) })
		if got := b.List(); got == nil || len(got) != 0 {
			t.Errorf("without alarms: got %v, want an empty list", got)
		}
		for _, texts := range []string{"first", "second", "third"} {
			b.set(api.AlarmMasterStuck, map[string]string{"m2": texts, "m3": texts})
			time.Sleep(time.Second)
		}
		b.set(api.AlarmStoreStalled, map[string]string{"m1": "disk"})
		b.set(api.AlarmMasterStuck, map[string]string{"m3": "still"})
		want := []api.AlarmView{
			{Kind: api.AlarmMasterStuck, Subject: "m3", Since: "1970-01-01T00:00:01.000Z", Text: "still"},
			{Kind: api.AlarmStoreStalled, Subject: "m1", Since: "1970-01-01T00:00:01.000Z", Text: "disk"},
		}
		if diff := cmp.Diff(want, b.List()); diff != "" {
			t.Errorf("alarms (-want +got):\n%s", diff)
		}
		b.set(api.AlarmMasterStuck, nil)
		b.set(api.AlarmStoreStalled, nil)
		if got := b.List(); len(got) != 0 {
			t.Errorf("after clearing: got %v, want none", got)
		}
		for line, n := range map[string]int{"[ERROR]": 3, "[INFO]": 3, "about=m2": 2, "after=3s": 2, "second": 0} {
			if got := strings.Count(out.String(), line); got != n {
				t.Errorf("lines with %q: got %d, want %d\n%s", line, got, n, out.String())
			}
		}
	})
}

func TestProgress_DetectsStuckVoter(t *testing.T) {
	type step struct {
		leader uint64
		voter  uint64
		gone   bool // not alive
	}
	seconds := func(n int, at func(i int) step) (out []step) {
		for i := range n {
			out = append(out, at(i))
		}
		return out
	}
	for name, c := range map[string]struct {
		steps []step
		stuck bool // after the last step
	}{
		"idle cluster": {seconds(60, func(int) step { return step{leader: 7, voter: 7} }), false},
		"slightly behind": {
			seconds(60, func(i int) step { return step{leader: uint64(10 + i), voter: uint64(9 + i)} }), false,
		},
		"far behind but advancing": {
			seconds(60, func(i int) step { return step{leader: 100000, voter: uint64(1 + i/9)} }), false,
		},
		"stalled": {
			seconds(12, func(i int) step { return step{leader: uint64(10 + i), voter: 10} }), true,
		},
		"stalled for nine seconds": {
			seconds(10, func(i int) step { return step{leader: uint64(10 + i), voter: 10} }), false,
		},
		"never receives last entry": {
			seconds(12, func(int) step { return step{leader: 11, voter: 10} }), true,
		},
		"no stats": {
			seconds(12, func(int) step { return step{leader: 11} }), true,
		},
		"recovered": {
			append(seconds(30, func(i int) step { return step{leader: uint64(10 + i), voter: 10} }), step{leader: 41, voter: 11}), false,
		},
		"temporarily dead": {
			append(seconds(8, func(int) step { return step{leader: 11, voter: 10} }),
				append([]step{{gone: true}}, seconds(8, func(int) step { return step{leader: 11, voter: 10} })...)...), false,
		},
	} {
		p := newProgress()
		now := time.Now()
		var stuck map[model.MasterID]uint64
		for _, s := range c.steps {
			voters := map[model.MasterID]uint64{"m2": s.voter}
			if s.gone {
				voters = nil
			}
			stuck = p.observe(now, s.leader, voters)
			now = now.Add(time.Second)
		}
		if got := len(stuck) > 0; got != c.stuck {
			t.Errorf("%s: stuck = %v, want %v", name, got, c.stuck)
		}
	}
}

func TestSharedAccounts_OneAlarmForPresentWorkers(t *testing.T) {
	tokens := []*model.Token{{Name: "ann"}}
	workers := []*model.Worker{
		{State: model.WorkerAlive, Offer: model.Offer{Name: "separate"}},
		{State: model.WorkerLeft, Offer: model.Offer{Name: "left", SharedAccount: true}},
	}
	if got := (&Monitor{Workers: slices.Values(workers), Tokens: slices.Values(tokens)}).sharedAccounts(); got != nil {
		t.Errorf("got %v, want no alarm", got)
	}
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		workers = append(workers, &model.Worker{State: model.WorkerAlive, Offer: model.Offer{Name: name, SharedAccount: true}})
	}
	want := map[string]string{"workers": "on a, b, c and 2 more, " + api.SharedAccountAdvice}
	if diff := cmp.Diff(want, (&Monitor{Workers: slices.Values(workers), Tokens: slices.Values(tokens)}).sharedAccounts()); diff != "" {
		t.Errorf("alarms (-want +got):\n%s", diff)
	}
}

func TestSharedAccounts_NoAlarmForOneUserOnLoopback(t *testing.T) {
	workers := []*model.Worker{{State: model.WorkerAlive, Offer: model.Offer{GRPCAddr: "127.0.0.1:7073", SharedAccount: true}}}
	for second, want := range map[string]int{"ann": 0, "bob": 1} {
		m := &Monitor{Workers: slices.Values(workers), Tokens: slices.Values([]*model.Token{{Name: "ann"}, {Name: second}})}
		if got := m.sharedAccounts(); len(got) != want {
			t.Errorf("with tokens of ann and %s: got %v, want %d alarms", second, got, want)
		}
	}
}
