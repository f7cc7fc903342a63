//go:build e2e

package chaos

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode/transport"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/e2e/history"
)

// singletonScript holds a lock for as long as it lives, so the kernel detects any overlap. It logs
// to the file $0 and ignores SIGTERM.
const singletonScript = `trap '' TERM; exec 9>>"$0.lock"
flock -n 9 || echo "overlap at $(date +%T.%N) on $HEARTH_WORKER_ID" >>"$0"
flock 9; echo start >>"$0"; exec sleep infinity`

// checkSingleton reads the log of singletonScript.
func checkSingleton(log string) (starts int, violations []string) {
	for line := range strings.Lines(log) {
		if line == "start\n" {
			starts++
		} else {
			violations = append(violations, strings.TrimSpace(line))
		}
	}
	return starts, violations
}

// checkBatch compares the submissions of batch jobs with the cluster's applications, and with a
// ledger to which every successful run has appended its index, if any, and the name of its job.
func checkBatch(ops []history.Operation, apps []api.JobView, ledger string) (violations []string) {
	named := map[string][]history.Held{}
	for _, a := range apps {
		if !slices.ContainsFunc(ops, func(op history.Operation) bool { return op.Key == a.Name }) {
			continue
		}
		named[a.Name] = append(named[a.Name], history.Held{App: string(a.ID), Ended: a.Terminal})
		if runs := strings.Count(ledger, a.Name+"\n"); a.State != model.JobFinished || runs < a.Completions {
			violations = append(violations, fmt.Sprintf("%s (%s) is %s after %d of %d runs: %s", a.Name, a.ID, a.State,
				runs, a.Completions, a.Reason))
		}
		for i := 0; a.Batch != nil && i < a.Completions; i++ {
			if !strings.Contains(ledger, fmt.Sprintf("%d:%s\n", i, a.Name)) {
				violations = append(violations, fmt.Sprintf("%s (%s) did not run index %d", a.Name, a.ID, i))
			}
		}
	}
	return append(violations, history.Compare(ops, named)...)
}

// footprint is what an idle daemon holds. Its goroutines and sockets exclude those of the connections.
type footprint struct {
	goroutines, files, sockets int
	connections
}

// connections have no baseline, because daemons dial their peers on first use and keep the result.
type connections struct {
	dialed   int // open rpc.Conns, whether connected or not
	accepted int // gRPC
	raft     int // accepted
}

// fullPools returns the most that an idle daemon can need, with three masters and three workers.
func fullPools(role string) connections {
	const masters, peers, workers = 3, 2, 3
	if role == "worker" {
		return connections{dialed: 1, accepted: masters}
	}
	const (
		toEveryMaster = 2 // the general pool and the Spark gateway, which also dial their own master
		toEveryPeer   = 2 // failover requests and forwarded calls
		forFiles      = 1 // to every peer, and disconnected when idle
		toLeader      = 1 // the forwarder's own, if the pooled one had failed
		testClients   = 3 // the operator, the monitor and the user of chaosRun.share
	)
	mesh := masters*toEveryMaster + peers*toEveryPeer + workers
	return connections{
		dialed:   mesh + peers*forFiles + toLeader,
		accepted: mesh + peers*toLeader + testClients,
		raft:     peers * (transport.PoolSize + 1), // and a pipeline
	}
}

// serializersPerConn is how many goroutines a grpc.ClientConn has without a socket.
const serializersPerConn = 3

// connHelper matches the goroutines that accompany the reader of a gRPC socket.
var connHelper = regexp.MustCompile(`http2(Client|Server)\)\.keepalive|loopyWriter`)

const helpersPerSocket = 2

// newFootprint reads a goroutine profile in the format debug=1, and the targets of /proc/PID/fd/*.
func newFootprint(profile string, descriptors []string) (f footprint) {
	var serializers, connected, helpers int
	_, stacks, _ := strings.Cut(profile, "\n")
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		var n int
		_, _ = fmt.Sscan(stack, &n) // the last one is empty
		switch {
		case strings.Contains(stack, "CallbackSerializer"):
			serializers += n
		case strings.Contains(stack, "http2Client).reader"):
			connected += n
		case strings.Contains(stack, "http2Server).HandleStreams+"):
			f.accepted += n
		case strings.Contains(stack, "NetworkTransport).handleConn"):
			f.raft += n
		case connHelper.MatchString(stack):
			helpers += n
		default:
			f.goroutines += n
		}
	}
	f.goroutines += max(0, helpers-helpersPerSocket*(connected+f.accepted))
	f.dialed = max(serializers/serializersPerConn, connected)
	for _, target := range descriptors {
		if strings.HasPrefix(target, "socket:") {
			f.sockets++
		} else {
			f.files++
		}
	}
	f.sockets -= connected + f.accepted + f.raft
	return f
}

// exceeds reports a leak. Dialed Raft connections have no goroutine, so they count as sockets.
func (f footprint) exceeds(baseline footprint, most connections) bool {
	return f.goroutines > baseline.goroutines+2 || f.files > baseline.files+1 || f.sockets > baseline.sockets+1+most.raft ||
		f.dialed > most.dialed || f.accepted > most.accepted || f.raft > most.raft
}

func TestChaos_DetectsSingletonOverlap(t *testing.T) {
	if _, err := exec.LookPath("flock"); err != nil {
		t.Skip(err)
	}
	path := filepath.Join(t.TempDir(), "singleton")
	start := func(wantStarts, wantOverlaps int) (kill func()) {
		cmd := exec.Command("sh", "-c", singletonScript, path)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		kill = func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
		t.Cleanup(kill)
		e2e.Eventually(t, e2e.SettleWithin, "the singleton logs", func() string {
			log, _ := os.ReadFile(path) // it may not exist yet
			if starts, overlaps := checkSingleton(string(log)); starts != wantStarts || len(overlaps) != wantOverlaps {
				return fmt.Sprintf("%q, want %d starts and %d overlaps", log, wantStarts, wantOverlaps)
			}
			return ""
		})
		return kill
	}
	start(1, 0)()
	start(2, 0)
	start(2, 1)
}

func TestChaos_DetectsBatchViolations(t *testing.T) {
	ops := []history.Operation{{Key: "job", Kind: history.Register, Outcome: history.Done, GotApp: "app-1"}}
	job := func(id model.JobID, state model.JobState) api.JobView {
		return api.JobView{ID: id, Name: "job", State: state, Completions: 2}
	}
	finished := job("app-1", model.JobFinished)
	array := finished
	array.Batch = &api.BatchView{}
	for _, tc := range []struct {
		apps         []api.JobView
		ledger, want string
	}{
		{[]api.JobView{finished, {Name: "other"}}, "job\njob\njob\n", ""},
		{nil, "job\njob\n", "app-1 is lost"},
		{[]api.JobView{finished}, "job\n", "after 1 of 2 runs"},
		{[]api.JobView{job("app-1", model.JobFailed)}, "job\njob\n", "is FAILED"},
		{[]api.JobView{finished, job("app-2", model.JobFinished)}, "job\njob\n", "exists 2 times"},
		{[]api.JobView{array}, "1:job\n0:job\n", ""},
		{[]api.JobView{array}, "0:job\n0:job\n", "did not run index 1"},
	} {
		got := strings.Join(checkBatch(ops, tc.apps, tc.ledger), "; ")
		if !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

func TestChaos_DetectsOrphans(t *testing.T) {
	got := e2e.ExecutorRoots([]e2e.FoundProc{
		{PID: 10, Parent: 1},            // the supervisor
		{PID: 11, Parent: 10, App: "a"}, // an executor
		{PID: 12, Parent: 11, App: "a"}, // its child
		{PID: 13, Parent: 1, App: "a"},  // an orphan
	})
	if diff := cmp.Diff([]int{11, 13}, got); diff != "" {
		t.Errorf("roots (-want +got):\n%s", diff)
	}
}

func TestChaos_DetectsLeaks(t *testing.T) {
	type counts struct{ loops, strayWriters, serializers, readers, accepted, raft, files, sockets int }
	measure := func(c counts) footprint {
		profile := "goroutine profile:\n"
		for frame, n := range map[string]int{
			"main.loop": c.loops, "(*CallbackSerializer).run": c.serializers, "(*http2Client).reader": c.readers,
			"(*http2Server).HandleStreams": c.accepted, "(*NetworkTransport).handleConn": c.raft,
			"(*loopyWriter).run":       c.readers + c.accepted + c.strayWriters,
			"(*http2Client).keepalive": c.readers, "(*http2Server).keepalive": c.accepted,
		} {
			profile += fmt.Sprintf("%d @ 0x1\n#\t%s+0x2\n\n", n, frame)
		}
		return newFootprint(profile, append(slices.Repeat([]string{"/log"}, c.files), slices.Repeat([]string{"socket:[1]"}, c.sockets)...))
	}
	baseline := measure(counts{accepted: 3, raft: 1, sockets: 11}) // before the master has dialed its peers
	for _, tc := range []struct {
		name, role string
		now        counts
		want       bool
	}{
		{"pools after seed 520595394", "standby", counts{serializers: 42, readers: 10, accepted: 9, raft: 3, sockets: 31}, false},
		{"goroutines", "standby", counts{loops: 3}, true},
		{"writers without a reader", "standby", counts{strayWriters: 3, readers: 2}, true},
		{"files", "standby", counts{files: 2}, true},
		{"sockets", "standby", counts{sockets: 17}, true},
		{"disconnected clients", "standby", counts{serializers: 51}, true},
		{"accepted gRPC connections", "leader", counts{accepted: 20}, true},
		{"Raft connections", "standby", counts{raft: 9}, true},
		{"a worker's second client", "worker", counts{serializers: 6}, true},
	} {
		if now := measure(tc.now); now.exceeds(baseline, fullPools(tc.role)) != tc.want {
			t.Errorf("%s: %+v is a leak: %t, want %t", tc.name, now, !tc.want, tc.want)
		}
	}
}
