//go:build linux

package flood

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/test/testcluster"
)

// The tests lower the quota and the length of the history, so that they reach them quickly.
const (
	quotaMiB       = 1
	quotaBytes     = quotaMiB << 20
	historyRecords = 30
)

// The bounds.
const (
	// maxActiveBytes is the memory that a user's active work may add to the replicated state.
	maxActiveBytes = 2 * quotaBytes
	// maxStateBytes also has room for what is remembered of his ended work.
	maxStateBytes = maxActiveBytes + maxResidueBytes +
		model.MaxUserEndedAppBytes + model.MaxUserEndedDriverBytes + model.MaxUserSubmissionBytes
	// maxResidueBytes may remain after his removal: audit lines, the history, and results for retried requests.
	maxResidueBytes = 3 << 20
	// maxLogBytes is the disk space of the Raft log, whatever was sent.
	maxLogBytes = 64 << 20
	// maxResponseBytes bounds every response. JSON and HTML need up to six bytes for one of a name.
	maxResponseBytes = 6 << 20
	// A list may have maxRowBytes for each job or schedule, besides listBytes. The names of a driver's resources
	// can take 16 KiB.
	maxRowBytes, listBytes = 20 << 10, 128 << 10
	// maxEntriesPerRepeats is how many Raft entries may follow from repeating a read or a refused request.
	// It is not zero, because a master writes the audit lines that it has collected every few seconds.
	maxEntriesPerRepeats, repeats = 2, 20
)

const (
	// heavyBytes is the size in memory from which an input is repeated until the quota is full.
	heavyBytes  = 12 << 10
	callTimeout = 5 * time.Minute
)

// kind says what a submitter can do with a method, route or message.
type kind int

const (
	forbidden    kind = iota + 1 // the master denies it to submitters
	reads                        // it changes nothing
	lists                        // it reads a row for each job or schedule
	findsNothing                 // it reads what a simulated cluster lacks, such as the output of a process
	submits                      // it creates something that belongs to the caller
	changes                      // it acts on an existing object, and the master refuses it for another user's
)

// An entry describes one gRPC method, HTTP route or Spark message.
type entry struct {
	name    string
	alias   string // another name for the same handler
	variant string // tells entries of one name apart
	kind    kind
	// request returns a pointer to a small request about the objects of u. Unless its kind says otherwise, the
	// master must accept it from u. A list or map whose elements have a format needs a sample: see takeSample.
	request func(u *user) any
	// send sends a request as Bob, and returns the size of the response and the reason for a refusal.
	send   func(c *cluster, name string, request any) (int, error)
	logs   string // the small Raft entry that each call of a read appends, if any
	worker bool   // the cluster has a worker
	ends   bool   // each request also ends the work of the previous one
	// only is a regular expression for the names of the shapes to try, because another entry covers the rest of
	// the request. HEARTH_TEST_FULL tries them all, except with a worker, which could not run them.
	only string
}

func (e entry) String() string {
	return strings.TrimSpace(e.name + " " + e.variant)
}

// The errors of entry.send that tests tell apart.
var (
	errDenied     = errors.New("denied")
	errOverloaded = errors.New("overloaded")
)

func sentBy(send func(*cluster, string, any) (int, error), entries []entry) []entry {
	for i := range entries {
		if entries[i].send == nil {
			entries[i].send = send
		}
	}
	return entries
}

func entriesOf(kinds ...kind) []entry {
	all := slices.Concat(grpcEntries(), webEntries(), restEntries(), sparkEntries(), []entry{connectEntry(), thriftEntry()})
	return slices.DeleteFunc(all, func(e entry) bool { return !slices.Contains(kinds, e.kind) })
}

func smallLimits() map[string]string {
	return map[string]string{
		model.SettingUserWaitingSize: fmt.Sprint(quotaMiB, "m"), model.SettingHistoryMaxRecords: fmt.Sprint(historyRecords),
	}
}

// It sends nothing, but test/archtest sees that the entries refer to timers.
func TestFlood_EveryEndpointHasEntry(t *testing.T) { leaktest.Bubble(t, everyEndpointHasEntry) }

func everyEndpointHasEntry(t *testing.T) {
	for _, table := range []struct {
		function string
		entries  []entry
		served   []string
	}{
		{"grpcEntries", grpcEntries(), grpcMethods()},
		{"webEntries", webEntries(), webRoutes()},
		{"restEntries", restEntries(), restActions(t)},
		{"sparkEntries", sparkEntries(), sparkMessages(t)},
	} {
		for _, name := range table.served {
			if !slices.ContainsFunc(table.entries, func(e entry) bool { return e.name == name || e.alias == name }) {
				t.Errorf("%q has no entry: add one to %s in test/flood", name, table.function)
			}
		}
		for _, e := range table.entries {
			if !slices.Contains(table.served, e.name) {
				t.Errorf("%s has an entry for %q, which is not served", table.function, e.name)
			}
		}
	}
}

// A request that Bob may not make must not cost the masters any disk space.
func TestSimFlood_Refusals(t *testing.T) {
	testtier.Long(t)
	run(t, smallLimits(), func(c *cluster) {
		c.startWorker()
		for _, e := range entriesOf(forbidden, changes) {
			request := e.request(c.ann)
			time.Sleep(5 * time.Second) // for her work to start
			c.wantNothingLogged(e, func() {
				_, err := c.send(e, request)
				if e.kind == forbidden && !errors.Is(err, errDenied) {
					c.t.Fatalf("%s: got error %v, want it denied to a submitter", e, err)
				}
				if err == nil {
					c.t.Fatalf("%s: Bob may change Ann's work", e)
				}
			})
			c.ann.makeRoom()
		}
	})
}

func TestSimFlood_Reads(t *testing.T) {
	testtier.Long(t)
	run(t, smallLimits(), func(c *cluster) {
		for _, e := range entriesOf(reads, lists, findsNothing) {
			request := e.request(c.bob)
			c.wantNothingLogged(e, func() {
				if _, err := c.send(e, request); err != nil && e.kind != findsNothing {
					c.t.Fatalf("%s: the small request is refused: %v", e, err)
				}
			})
			c.largestInputs(e, func() {})
		}
	})
}

// With the default quota, Bob can have more jobs than fit into one response.
func TestSimFlood_ManyJobs(t *testing.T) {
	testtier.Long(t)
	const callers = 50
	jobs := testtier.Scale(2000, model.DefaultSettings().UserWaiting/2) // of each kind
	run(t, nil, func(c *cluster) {
		var wg sync.WaitGroup
		for caller := range callers {
			wg.Go(func() {
				for n := caller; n < jobs; n += callers {
					spec := testcluster.Sleepers(fmt.Sprint(n, strings.Repeat("<", 240)), 1) // JSON and HTML escape it
					spec.Require = map[string]string{"label": spec.Name}                     // no two wait for the same reason
					_, appErr := c.bob.client.SubmitJob(c.t.Context(), spec)
					driver := model.JobSpec{
						Name: spec.Name, Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
						ProcessSpec: spec.ProcessSpec,
					}
					_, err := c.bob.client.SubmitJob(c.t.Context(), driver)
					if err := errors.Join(appErr, err); err != nil {
						c.t.Error(err)
						return
					}
				}
			})
		}
		wg.Wait()
		c.wantAllReadable()
		for _, list := range grpcLists() {
			if size, _ := c.send(list, list.request(c.bob)); size > listBytes+api.MaxPageBytes {
				c.t.Errorf("%s has %d KiB, want one page", list, size>>10)
			}
		}
		c.wantOthersServed()
		c.must(c.operator.RemoveUser(c.t.Context(), c.bob.name))
	})
}

// Accepted requests leave little in the state, but each is in the log until that is compacted.
func TestSimFlood_LogIsCompacted(t *testing.T) {
	testtier.Long(t)
	run(t, smallLimits(), func(c *cluster) {
		for sent := 0; sent < maxLogBytes*3/2; sent += largeFileBytes {
			c.bob.endedJob()
		}
		if got := c.logBytes(); got > maxLogBytes {
			c.t.Errorf("the Raft log takes %d MiB, want at most %d", got>>20, maxLogBytes>>20)
		}
	})
}

func TestSimFlood_Changes(t *testing.T) {
	testtier.Long(t)
	for _, e := range entriesOf(submits, changes) {
		t.Run(strings.ReplaceAll(e.String(), "/", "-"), func(t *testing.T) { // go test -run splits at slashes
			run(t, smallLimits(), func(c *cluster) { c.flood(e) })
		})
	}
}

// flood sends the largest and the most repeated requests of one entry.
func (c *cluster) flood(e entry) {
	if e.worker {
		c.startWorker()
	}
	empty := c.stateBytes()
	if _, err := c.send(e, e.request(c.bob)); err != nil {
		c.t.Fatalf("the small request is refused: %v", err)
	}
	c.bob.makeRoom()

	// Fill the quota with each large input, and end that work again.
	var worst input
	most := 0
	for _, in := range c.largestInputs(e, c.bob.makeRoom) {
		if added := c.fill(e, in); added > most {
			worst, most = in, added
		}
		c.bob.makeRoom()
	}
	// Go through more jobs than the history holds.
	for n := 0; e.kind == submits && n <= historyRecords; n++ {
		_, _ = c.send(e, e.request(c.bob)) // the quota of uploads may refuse it
		c.bob.makeRoom()
	}
	c.fill(e, worst)
	c.wantStateWithin("with a full quota", empty+maxStateBytes)
	if e.kind == submits {
		c.wantAllReadable()
	}
	c.wantOthersServed()

	c.must(c.operator.RemoveUser(c.t.Context(), c.bob.name))
	time.Sleep(15 * time.Second) // for his processes to stop
	c.wantStateWithin("after Bob's removal", empty+maxResidueBytes)
}

// send sends a request as often as the master asks for it, and checks the size of the response.
func (c *cluster) send(e entry, request any) (size int, err error) {
	for {
		size, err = e.send(c, e.name, request)
		if !errors.Is(err, errOverloaded) {
			break
		}
		time.Sleep(time.Second)
	}
	if size > maxResponseBytes {
		c.t.Errorf("%s: the response has %d bytes, want at most %d", e, size, maxResponseBytes)
	}
	return size, err
}

// largestInputs returns the largest accepted input of each shape, if it is heavy. It calls undo after each request.
func (c *cluster) largestInputs(e entry, undo func()) (heavy []input) {
	only := regexp.MustCompile(e.only)
	tryAll := testtier.Full() && !e.worker
	for _, s := range shapesOf(reflect.ValueOf(e.request(c.bob))) {
		if !tryAll && !only.MatchString(s.name) {
			continue
		}
		in, ok := largest(s, func(in input) bool {
			defer undo()
			_, err := c.send(e, in.apply(e.request(c.bob)))
			return err == nil
		})
		if ok && heapBytes(in.apply(e.request(c.bob))) >= heavyBytes {
			heavy = append(heavy, in)
		}
	}
	undo()
	return heavy
}

// fill repeats an input until it is refused, or until Bob has sent twice what he may keep. It checks the state
// and the lists, and returns how much the state has grown.
func (c *cluster) fill(e entry, in input) (added int) {
	c.state.newBytes(c.master.View())
	accepted := 0
	for sent := 0; sent < 2*maxActiveBytes; accepted++ {
		request := in.apply(e.request(c.bob))
		if _, err := c.send(e, request); err != nil {
			break
		}
		sent += max(heapBytes(request), 2*heavyBytes)
		if in.grow == nil && accepted == repeats { // a small request would take too long to fill the quota
			break
		}
		if e.worker {
			time.Sleep(100 * time.Millisecond) // for the work to start
		}
	}
	added = c.state.newBytes(c.master.View())
	c.t.Logf("%s: %d requests add %d KiB", in, accepted, added>>10)
	limit := maxActiveBytes
	if e.ends {
		limit += model.MaxUserEndedDriverBytes
	}
	if added > limit {
		c.t.Errorf("%s: %d requests add %d KiB to the state, want at most %d", in, accepted, added>>10, limit>>10)
	}
	for _, list := range grpcLists() {
		c.wantShortRows(list, in)
	}
	return added
}

// grpcLists returns the lists that HTTP also serves, without the bytes that JSON and HTML add.
func grpcLists() []entry {
	return slices.DeleteFunc(grpcEntries(), func(e entry) bool { return e.kind != lists })
}

// wantAllReadable reads every list.
func (c *cluster) wantAllReadable() {
	time.Sleep(time.Second) // the web UI caches its view
	for _, list := range entriesOf(lists) {
		if _, err := c.send(list, list.request(c.bob)); err != nil {
			c.t.Errorf("%s: %v", list, err)
		}
	}
}

func (c *cluster) wantShortRows(list entry, in input) {
	v := c.master.View()
	rows := v.CountActiveApps() + v.CountActiveDrivers() + v.CountEndedApps() + v.CountEndedDrivers() + len(c.bob.schedules())
	size, err := c.send(list, list.request(c.bob))
	if err != nil || size > listBytes+rows*maxRowBytes {
		c.t.Errorf("%s: %s has %d KiB for %d rows (error %v), want at most %d KiB for each", in, list, size>>10, rows, err, maxRowBytes>>10)
	}
}

func (c *cluster) wantStateWithin(when string, limit int) {
	memory, snapshot := c.stateBytes(), c.snapshotBytes()
	c.t.Logf("%s, the state takes %d KiB, a snapshot %d KiB and the log %d KiB", when, memory>>10, snapshot>>10, c.logBytes()>>10)
	if max(memory, snapshot) > limit {
		c.t.Errorf("%s, the state takes %d KiB and a snapshot %d KiB, want at most %d", when, memory>>10, snapshot>>10, limit>>10)
	}
}

// wantNothingLogged repeats a request, and checks that the Raft log does not grow with it.
func (c *cluster) wantNothingLogged(e entry, send func()) {
	before := c.master.Node.LastIndex()
	for range repeats {
		send()
	}
	if entries := c.master.Node.LastIndex() - before; entries > maxEntriesPerRepeats && e.logs == "" {
		c.t.Errorf("%s: %d requests that change nothing add %d entries to the Raft log", e, repeats, entries)
	}
}

// wantOthersServed checks that an operator sees the cluster, and that Ann has her history and can submit.
func (c *cluster) wantOthersServed() {
	ctx := c.t.Context()
	if _, err := c.operator.Status(ctx); err != nil {
		c.t.Errorf("the operator's status: %v", err)
	}
	list, err := c.ann.client.Jobs(ctx, api.JobsRequest{All: true, User: c.ann.name})
	ended := slices.DeleteFunc(list.Jobs, func(job api.JobView) bool { return !job.Terminal })
	if _, inHistory := c.master.View().HistoryRecord(c.annsJob); err != nil || len(ended) != 1 || !inHistory {
		c.t.Errorf("Ann has %d terminated jobs (error %v), want her job; it is in the history: %t", len(ended), err, inHistory)
	}
	if _, err := c.ann.client.Rerun(ctx, api.RerunRequest{ID: c.annsJob}); err != nil {
		c.t.Errorf("Ann's rerun: %v", err)
	}
	c.ann.makeRoom()
}
