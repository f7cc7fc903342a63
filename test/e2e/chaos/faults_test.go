//go:build e2e && spark

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
)

// faultKind is a way to break one host.
type faultKind struct {
	name string
	// fatal faults end the daemon, which is restarted afterwards.
	fatal bool
	// operator faults are requests to the cluster about a worker.
	operator bool
	// inject starts the fault. heal ends it and reports whether it was seen to take effect.
	inject func(t *testing.T, f fault, victim *chaosHost, peers []*chaosHost) (heal func() bool)
}

var faultKinds = []faultKind{
	{name: "kill", fatal: true, inject: injectKill},
	{name: "power-off", fatal: true, inject: injectPowerOff},
	{name: "full disk", inject: injectFullDisk},
	{name: "pause", inject: injectPause},
	{name: "partition", inject: dropPackets(true, true, false)},
	{name: "inbound partition", inject: dropPackets(true, false, false)},
	{name: "outbound partition", inject: dropPackets(false, true, false)},
	{name: "packet loss", inject: dropPackets(true, true, true)},
	{name: "drain", operator: true, inject: injectDrain},
	{name: "executor kill", operator: true, inject: injectExecutorKills},
}

// A fault names its victim by role, because the seed does not determine which host has the role.
const (
	theLeader        = "the leader"
	aStandby         = "a standby"
	aSingletonWorker = "a singleton's worker"
	aDriverWorker    = "a supervised driver's worker"
	aSparkWorker     = "a Spark executor's worker"
)

// The hosts whose traffic with the victim a network fault affects.
const (
	allHosts   = "all hosts"
	allMasters = "the masters"
	oneMaster  = "one master"
)

// fault is one entry of a schedule.
type fault struct {
	id         int
	from, to   time.Duration // since the start of the round
	kind       int           // index into faultKinds
	role       string
	peers      string
	lossPct    int
	tieBreaker int // chooses among the hosts that qualify
}

func (f fault) String() string {
	kind := faultKinds[f.kind].name
	switch {
	case kind == "packet loss":
		kind = fmt.Sprintf("%d%% packet loss with %s", f.lossPct, f.peers)
	case strings.HasSuffix(kind, "partition"):
		kind += " from " + f.peers
	}
	return fmt.Sprintf("#%d %s to %s, %s: %s", f.id, f.from, f.to, f.role, kind)
}

// newSchedule returns the faults of one round. At most two overlap, which can cost the quorum. They
// last up to 20 s, twice the singleton lease. All kinds occur before one repeats.
func newSchedule(rnd *rand.Rand, length time.Duration) (faults []fault) {
	upTo := func(d time.Duration) time.Duration {
		return time.Duration(1 + rnd.Int64N(int64(d))).Round(100 * time.Millisecond)
	}
	var kinds []int
	for free := [2]time.Duration{}; ; {
		slices.Sort(free[:])
		f := fault{id: len(faults) + 1, from: free[0] + upTo(8*time.Second), lossPct: 10 + rnd.IntN(41), tieBreaker: rnd.IntN(6)}
		if f.from >= length {
			return faults
		}
		if len(kinds) == 0 {
			kinds = rnd.Perm(len(faultKinds))
		}
		f.kind, kinds = kinds[0], kinds[1:]
		f.to = min(length, f.from+time.Second+upTo(19*time.Second))
		roles := []string{aSingletonWorker, aDriverWorker, aSparkWorker}
		if !faultKinds[f.kind].operator {
			roles = append(roles, theLeader, theLeader, theLeader, aStandby)
		}
		f.role = roles[rnd.IntN(len(roles))]
		f.peers = []string{allHosts, allHosts, allMasters, oneMaster}[rnd.IntN(4)]
		faults = append(faults, f)
		free[0] = f.to + 100*time.Millisecond
	}
}

func injectKill(t *testing.T, _ fault, victim *chaosHost, _ []*chaosHost) func() bool {
	victim.node.Proc.Kill9(t)
	<-victim.Exited
	return func() bool { return !victim.Cmd.ProcessState.Exited() }
}

func injectPowerOff(t *testing.T, _ fault, victim *chaosHost, _ []*chaosHost) func() bool {
	e2e.Eventually(t, recoverWithin, victim.node.Name+" is off", func() string {
		victim.PowerOff(t) // misses processes that are just being forked
		if pids := victim.PIDs(t); len(pids) > 0 {
			return fmt.Sprint(pids)
		}
		return ""
	})
	<-victim.Exited
	return func() bool {
		e2e.RunTool(t, "", "ip", "-n", victim.Space, "link", "set", "eth0", "up")
		return !victim.Cmd.ProcessState.Exited()
	}
}

func injectFullDisk(t *testing.T, _ fault, victim *chaosHost, _ []*chaosHost) func() bool {
	victim.disk.Fill(t)
	return func() bool {
		_, unready := victim.fetch("/readyz")
		victim.disk.Free(t)
		return unready != nil && strings.Contains(unready.Error(), victim.disk.Dir)
	}
}

// injectPause leaves a worker's supervisor running, since it has to enforce singleton leases.
func injectPause(t *testing.T, _ fault, victim *chaosHost, _ []*chaosHost) func() bool {
	victim.node.Stop(t)
	return func() bool {
		state, _ := e2e.ProcStat(victim.node.Proc.PID)
		victim.node.Cont(t)
		return state == "T"
	}
}

// inBackground runs a request that may wait for a quorum. The result cancels it and reports whether it
// had succeeded.
func inBackground(t *testing.T, request func(context.Context) bool) func() bool {
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan bool, 1)
	go func() { result <- request(ctx) }()
	return func() bool {
		cancel()
		return <-result
	}
}

// injectDrain sets a deadline, so that batch jobs and Spark executors are stopped too.
func injectDrain(t *testing.T, f fault, victim *chaosHost, _ []*chaosHost) func() bool {
	cl, worker := victim.node.Of.Client, api.WorkerChoice{IDs: []string{victim.node.ID}}
	drained := inBackground(t, func(ctx context.Context) bool {
		terms := model.DrainTerms{DeadlineMs: (f.to - f.from).Milliseconds() / 2}
		_, err := cl.DrainWorkers(ctx, api.DrainRequest{Workers: worker, Terms: terms})
		return err == nil
	})
	return func() bool {
		effective := drained()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _ = cl.UndrainWorkers(ctx, worker) // without a quorum, it lasts until the end of the round
		return effective
	}
}

// injectExecutorKills does what `hearth kill APP/N` does, for each executor on the worker.
func injectExecutorKills(t *testing.T, _ fault, victim *chaosHost, _ []*chaosHost) func() bool {
	byApp := map[model.JobID][]model.ExecutorID{}
	for _, p := range victim.processes() {
		if id, err := strconv.Atoi(p.Exec); err == nil {
			byApp[model.JobID(p.App)] = append(byApp[model.JobID(p.App)], model.ExecutorID(id))
		}
	}
	return inBackground(t, func(ctx context.Context) (killed bool) {
		for app, ids := range byApp {
			err := victim.node.Of.Client.KillExecutors(ctx, api.KillExecutorsRequest{App: app, Executors: ids})
			killed = killed || err == nil
		}
		return killed
	})
}

// processes returns the processes that a worker has started.
func (h *chaosHost) processes() []e2e.FoundProc {
	return e2e.ScanProcs(map[string]bool{"HEARTH_WORKER_ID=" + h.node.ID: true})
}

var droppedPackets = regexp.MustCompile(`counter packets [1-9]`)

// dropPackets drops at the receiver, because the kernel would report a local drop to the sender.
// Clients still reach the victim, so they would see any stale response.
func dropPackets(inbound, outbound, random bool) func(*testing.T, fault, *chaosHost, []*chaosHost) func() bool {
	return func(t *testing.T, f fault, victim *chaosHost, peers []*chaosHost) func() bool {
		senders := map[*chaosHost][]string{} // by receiver
		for _, p := range peers {
			if inbound {
				senders[victim] = append(senders[victim], p.Addr)
			}
			if outbound {
				senders[p] = []string{victim.Addr}
			}
		}
		table, chance := fmt.Sprintf("table ip fault%d", f.id), ""
		if random {
			chance = fmt.Sprintf("numgen random mod 100 < %d", f.lossPct)
		}
		for h, addrs := range senders {
			h.nft(t, fmt.Sprintf("%s { chain in { type filter hook input priority 0; ip saddr { %s } %s counter drop; }; }",
				table, strings.Join(addrs, ", "), chance))
		}
		return func() (dropped bool) {
			for h := range senders {
				dropped = dropped || droppedPackets.MatchString(h.nft(t, "list "+table))
				h.nft(t, "delete "+table)
			}
			return dropped
		}
	}
}

func (h *chaosHost) nft(t testing.TB, command string) string {
	t.Helper()
	out, err := exec.Command("ip", "netns", "exec", h.Space, "nft", command).CombinedOutput()
	if err != nil {
		t.Fatalf("nft %s: %v: %s", command, err, out)
	}
	return string(out)
}

func TestChaos_ScheduleDependsOnlyOnSeed(t *testing.T) {
	schedule := func(seed uint64) string { return fmt.Sprint(newSchedule(rand.New(rand.NewPCG(seed, 0)), roundLength)) }
	if diff := cmp.Diff(schedule(1), schedule(1)); diff != "" {
		t.Errorf("one seed gave two schedules:\n%s", diff)
	}
	if schedule(1) == schedule(2) {
		t.Error("two seeds gave one schedule")
	}
}
