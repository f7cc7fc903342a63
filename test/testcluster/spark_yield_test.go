//go:build linux

package testcluster_test

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
)

const yieldAfter = 30 * time.Second

// serverUse is how a yieldingServer behaves.
type serverUse int

const (
	noSession serverUse = iota
	openSession
	runsQuery
	queryWinsRace // a query starts just before the request to yield arrives
	ignoresYield
)

// yieldingServer responds to heartbeats like ConnectServer.java.
type yieldingServer struct {
	id    model.JobID
	app   model.JobID
	spark *sparkDriver
	since time.Time

	mu      sync.Mutex
	use     serverUse
	yielded string
	// onYield, if set, is called before the leader hears that the server has yielded.
	onYield func()
}

func (s *yieldingServer) handle(_ any, stream grpc.ServerStream) error {
	header := func(name string) string {
		return strings.Join(metadata.ValueFromIncomingContext(stream.Context(), name), "")
	}
	if header("hearth-heartbeat") == "" {
		return status.Error(codes.Unavailable, "reached "+string(s.id))
	}
	reason, _ := url.QueryUnescape(header("hearth-yield"))
	if ids := header("hearth-yield-executors"); ids != "" {
		s.spark.askMaster(sparktest.KillExecutors(string(s.app), strings.Split(ids, ",")...))
		reason = ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case reason == "" || s.use == ignoresYield:
	case s.use == queryWinsRace:
		s.use = runsQuery
	default: // even if it is busy, so that a wrong request shows
		if s.yielded = reason; s.onYield != nil {
			s.onYield()
		}
	}
	idle := time.Since(s.since)
	if s.use == runsQuery {
		idle = 0
	}
	sessions := 0
	if s.use == openSession || s.use == runsQuery {
		sessions = 1
	}
	stream.SetTrailer(metadata.Pairs("hearth-idle", idle.String(), "hearth-sessions", strconv.Itoa(sessions), "hearth-yielded", s.yielded))
	return status.Error(codes.Aborted, "")
}

// yieldRig is a fair cluster of two workers with two cores each. Servers go to them in turn.
type yieldRig struct {
	t       *testing.T
	c       *testcluster.Cluster
	servers []*yieldingServer
}

// withYieldRig starts one server for each use. The first is idle longest, and belongs to the anonymous client.
func withYieldRig(t *testing.T, uses []serverUse, test func(*testing.T, *yieldRig)) {
	t.Helper()
	withServersOf(t, []string{"spark-client", "ann", "bob"}, uses, test)
}

// withOwnServers is withYieldRig with servers that all belong to the anonymous client.
func withOwnServers(t *testing.T, uses []serverUse, test func(*testing.T, *yieldRig)) {
	t.Helper()
	withServersOf(t, slices.Repeat([]string{"spark-client"}, len(uses)), uses, test)
}

func withServersOf(t *testing.T, users []string, uses []serverUse, test func(*testing.T, *yieldRig)) {
	t.Helper()
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		sparkCluster(t, c, withConnect, func(cfg *masterd.Config) {
			servers := &cfg.Spark.Connect.Servers
			servers.YieldAfter, servers.IdleTimeout, servers.Properties["spark.dynamicAllocation.initialExecutors"] = yieldAfter, time.Hour, "0"
		})
		r := &yieldRig{t: t, c: c}
		r.set("policy=fair")
		if len(users) > 1 && users[0] == users[1] {
			r.set("driver_headroom=false") // which admits only two Spark jobs of one user to four cores
		}
		for i, use := range uses {
			host, port := []string{"spark-client", "ann", "bob"}[i], strconv.Itoa(4001+i)
			id, err := r.startWith(users[i], strings.Repeat("x", i))
			if err != nil {
				t.Fatal(err)
			}
			s := &yieldingServer{id: id, use: use, since: time.Now()}
			awaitDriver(c, s.id, driverstate.Running, 1, 5*time.Second)
			env := map[string]string{model.SparkDriverVar: s.id.Ref(1).String(), model.SparkConnectPortVar: port}
			s.spark = startSparkDriverOn(t, c, host, sparktest.App{Name: "server", Dynamic: true, Env: env}, c.Masters()...)
			defer s.spark.close()
			s.app = s.spark.awaitApp(5 * time.Second)
			defer serveOnWorker(t, c, s.id, port, s.handle).Stop()
			r.servers = append(r.servers, s)
		}
		time.Sleep(2 * time.Second)
		test(t, r)
	})
}

func (r *yieldRig) set(setting string) {
	r.t.Helper()
	name, value, _ := strings.Cut(setting, "=")
	if err := r.c.Client().SetSettings(r.t.Context(), map[string]string{name: value}); err != nil {
		r.t.Fatal(err)
	}
}

func (r *yieldRig) startServer(user string) model.JobID {
	r.t.Helper()
	resp, err := r.c.ClientAs(user, "client").StartConnectServer(r.t.Context(), api.StartConnectServerRequest{})
	if err != nil {
		r.t.Fatal(err)
	}
	return resp.Job
}

// startWith asks for the server that has one property, or none if value is empty.
func (r *yieldRig) startWith(user, value string) (model.JobID, error) {
	req := api.StartConnectServerRequest{Properties: map[string]string{"spark.a": value}, IgnoreSaved: true}
	resp, err := r.c.ClientAs(user, "client").StartConnectServer(r.t.Context(), req)
	return resp.Job, err
}

func (r *yieldRig) submit(cores int) model.JobID {
	spec := testcluster.Sleepers("waiter", 1)
	spec.Profile.Cores = cores
	return r.c.Submit(spec)
}

// wantYielded checks, once all is quiet, that exactly the given servers have stopped, and name the waiter.
func (r *yieldRig) wantYielded(waiter model.JobID, want ...int) {
	r.t.Helper()
	time.Sleep(5 * time.Second)
	var got []int
	for i, s := range r.servers {
		if d, _ := r.c.View().Job(s.id); driverstate.Of(d) != driverstate.Running {
			if got = append(got, i); !strings.Contains(d.Reason, "it was idle, and was stopped to make room for "+string(waiter)) {
				r.t.Errorf("server %d: got the reason %q, want one that names %s", i, d.Reason, waiter)
			}
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.t.Errorf("servers %v have stopped, want %v", got, want)
	}
}

// wantWhy checks the explanation of every master.
func (r *yieldRig) wantWhy(id model.JobID, text string) {
	r.t.Helper()
	for _, m := range r.c.Masters() {
		why, err := m.Parts.Views.Why(r.c.View(), api.Reader{}, string(id))
		if err != nil || !strings.Contains(why.Text, text) || strings.Contains(why.Text, "cannot preempt") {
			r.t.Errorf("%s: got %q, error %v, want %q", m.Host, why.Text, err, text)
		}
	}
}

func TestSimSparkYield_RelievesEachLimit(t *testing.T) {
	for setting, want := range map[string][]int{
		"driver_headroom=true": {1}, "max_drivers=2": {1, 2}, "driver_share=0.5": {1, 2}, "queue.default.max_cores=3": {1, 2},
		"max_drivers=1": nil, "policy=fifo": nil, "preempt_after=0": nil,
	} {
		t.Run(setting, func(t *testing.T) {
			withYieldRig(t, []serverUse{runsQuery, noSession, noSession}, func(_ *testing.T, r *yieldRig) {
				r.set(setting)
				id := r.startServer("cat")
				if want != nil {
					awaitDriver(r.c, id, driverstate.Running, 1, 6*time.Second)
				}
				r.wantYielded(id, want...)
			})
		})
	}
}

// The job needs a whole worker. Servers 0 and 2 share one.
func TestSimSparkYield_ChoosesServers(t *testing.T) {
	for name, tc := range map[string]struct {
		uses []serverUse
		want []int
	}{
		"longest idle":          {[]serverUse{openSession, openSession}, []int{0}},
		"without session first": {[]serverUse{openSession, noSession}, []int{1}},
		"only where it helps":   {[]serverUse{noSession, openSession, runsQuery}, []int{1}},
		"two together":          {[]serverUse{noSession, runsQuery, noSession}, []int{0, 2}},
		"a query wins the race": {[]serverUse{queryWinsRace, noSession}, []int{1}},
		"one does not comply":   {[]serverUse{ignoresYield, noSession}, []int{1}},
	} {
		t.Run(name, func(t *testing.T) {
			withYieldRig(t, tc.uses, func(_ *testing.T, r *yieldRig) {
				time.Sleep(yieldAfter)
				app := r.submit(2)
				r.c.Running(app, 1, 25*time.Second)
				r.wantYielded(app, tc.want...)
			})
		})
	}
}

func (r *yieldRig) userOf(s *yieldingServer) string {
	d, _ := r.c.View().Job(s.id)
	return d.Spec.User
}

func TestSimSparkYield_SessionKeepsIdleTimeAcrossFailover(t *testing.T) {
	withYieldRig(t, []serverUse{runsQuery, openSession}, func(_ *testing.T, r *yieldRig) {
		app, s := r.submit(2), r.servers[1]
		r.wantWhy(app, "idle Spark Connect server of "+r.userOf(s)+" will be stopped in 2")
		time.Sleep(10 * time.Second)
		newLeader(r.c)
		time.Sleep(time.Until(s.since.Add(yieldAfter - 6*time.Second)))
		r.wantYielded(app)
		r.c.Running(app, 1, 8*time.Second)
		r.wantYielded(app, 1)
	})
}

func TestSimSparkYield_NewLeaderFinishesStop(t *testing.T) {
	withYieldRig(t, []serverUse{noSession, noSession}, func(_ *testing.T, r *yieldRig) {
		s, asked := r.servers[0], make(chan struct{})
		s.mu.Lock()
		s.onYield = sync.OnceFunc(func() { close(asked) })
		s.mu.Unlock()
		app := r.submit(2)
		select {
		case <-asked:
		case <-time.After(5 * time.Second):
		}
		newLeader(r.c)
		r.c.Running(app, 1, 10*time.Second)
		r.wantYielded(app, 0)
	})
}

func TestSimSparkYield_NextCallGetsNewServer(t *testing.T) {
	withYieldRig(t, []serverUse{noSession, runsQuery}, func(t *testing.T, r *yieldRig) {
		old := r.servers[0]
		old.mu.Lock()
		old.yielded = "it was idle"
		old.mu.Unlock()
		cc, m := connectClient{t, r.c, insecure.NewCredentials()}, r.c.Masters()[0]
		cc.call(m, "")(codes.Unavailable, "") // which Spark's clients retry
		awaitDriver(r.c, old.id, driverstate.Killed, 1, 3*time.Second)
		cc.call(m, "")(codes.FailedPrecondition, "Spark is still starting")
		if id := awaitConnectServer(r.c); id == old.id {
			t.Errorf("got %s, want a new server", id)
		}
	})
}

func TestSimSparkYield_LastExecutorGoesBeforeServer(t *testing.T) {
	for name, use := range map[string]serverUse{"closed session": noSession, "open session": openSession} {
		t.Run(name, func(t *testing.T) {
			withYieldRig(t, []serverUse{use, runsQuery, runsQuery}, func(_ *testing.T, r *yieldRig) {
				request := func(s *yieldingServer, n int) {
					s.spark.askMaster(sparktest.RequestExecutors(string(s.app), message.Target{Total: n}))
				}
				holder, next := r.servers[0], r.servers[1]
				request(holder, 1)
				r.c.Running(holder.app, 1, 5*time.Second)
				request(holder, 0)
				request(next, 1)
				r.wantWhy(next.id, "an executor of the idle Spark Connect server of "+r.userOf(holder)+" will be stopped")
				r.c.Running(next.app, 1, yieldAfter)
				r.wantYielded(next.app)
			})
		})
	}
}

func TestSimSparkYield_ProtectedQueueKeepsSessions(t *testing.T) {
	withYieldRig(t, []serverUse{openSession, openSession}, func(_ *testing.T, r *yieldRig) {
		r.set("queue.default.preemptible=false")
		time.Sleep(yieldAfter)
		app := r.submit(2)
		r.wantYielded(app)
		r.set("queue.default.preemptible=true")
		r.wantYielded(app, 0)
	})
}

func TestSimSparkYield_ServerThatNeverStarted(t *testing.T) {
	withYieldRig(t, []serverUse{runsQuery}, func(_ *testing.T, r *yieldRig) {
		r.servers = append(r.servers, &yieldingServer{id: r.startServer("cat")})
		time.Sleep(yieldAfter)
		app := r.submit(2)
		r.wantYielded(app)
		r.c.Running(app, 1, 10*time.Second)
		r.wantYielded(app, 1)
	})
}

func TestSimSparkConnect_IdleServerMakesRoomForAFourth(t *testing.T) {
	for name, tc := range map[string]struct {
		uses []serverUse
		want int
	}{
		"without a session first": {[]serverUse{openSession, runsQuery, noSession}, 2},
		"then the longest idle":   {[]serverUse{runsQuery, openSession, openSession}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withOwnServers(t, tc.uses, func(t *testing.T, r *yieldRig) {
				var ids [2]model.JobID
				var notebooks sync.WaitGroup
				for i := range ids {
					notebooks.Go(func() { ids[i], _ = r.startWith("spark-client", "fourth") })
				}
				notebooks.Wait()
				if ids[0] != ids[1] || ids[0] == "" {
					t.Fatalf("two notebooks got %q, want one new server", ids)
				}
				time.Sleep(time.Second)
				for i, s := range r.servers {
					wantStatus := connectClient{t, r.c, insecure.NewCredentials()}.call(r.c.Masters()[0], "", "hearth-server", string(s.id))
					if i == tc.want {
						wantStatus(codes.FailedPrecondition, "it was idle, and made room for "+string(ids[0]))
					} else {
						wantStatus(codes.Unavailable, "reached "+string(s.id))
					}
				}
			})
		})
	}
}

func TestSimSparkConnect_BusyServersMakeNoRoom(t *testing.T) {
	withOwnServers(t, []serverUse{noSession, runsQuery, runsQuery}, func(t *testing.T, r *yieldRig) {
		server := r.servers[0]
		server.mu.Lock()
		server.use = runsQuery // after the last heartbeat, so the leader's latest report is wrong
		server.mu.Unlock()
		want := "all busy with a query or a stream (" + string(server.id)
		if _, err := r.startWith("spark-client", "fourth"); !errors.Is(err, model.ErrConflict) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a conflict with %q", err, want)
		}
		if id, err := r.startWith("spark-client", "x"); err != nil || id != r.servers[1].id {
			t.Errorf("with the same properties: got %s, error %v, want %s", id, err, r.servers[1].id)
		}
		connectClient{t, r.c, insecure.NewCredentials()}.call(r.c.Masters()[0], "")(codes.Unavailable, "reached "+string(server.id))
	})
}

func TestSimSparkConnect_KeepsAServerThatStartsForAnotherNotebook(t *testing.T) {
	withOwnServers(t, []serverUse{openSession, runsQuery}, func(t *testing.T, r *yieldRig) {
		for _, value := range []string{"third", "fourth"} {
			if _, err := r.startWith("spark-client", value); err != nil {
				t.Fatal(err)
			}
		}
		awaitDriver(r.c, r.servers[0].id, driverstate.Killed, 1, 3*time.Second)
	})
}

func TestSimSparkConnect_ClientCannotNameAnotherUsersServer(t *testing.T) {
	withYieldRig(t, []serverUse{noSession, noSession}, func(t *testing.T, r *yieldRig) {
		cc := connectClient{t, r.c, insecure.NewCredentials()}
		for _, id := range []model.JobID{r.servers[1].id, r.servers[1].app, r.servers[0].app, "driver-", "nonsense"} {
			cc.call(r.c.Masters()[0], "", "hearth-server", string(id))(codes.FailedPrecondition, "hearth job list --all")
		}
	})
}

func TestSimSparkYield_ToTheOwnersNewServerWithoutPreemption(t *testing.T) {
	withYieldRig(t, []serverUse{noSession, noSession}, func(_ *testing.T, r *yieldRig) {
		r.set("policy=fifo")
		r.set("max_drivers=2")
		id, _ := r.startWith("ann", "other")
		awaitDriver(r.c, id, driverstate.Running, 1, 15*time.Second)
		r.wantYielded(id, 1)
	})
}

func TestSimSparkYield_WhySaysThatExecutorsMayGoSooner(t *testing.T) {
	withYieldRig(t, []serverUse{openSession, runsQuery, runsQuery}, func(_ *testing.T, r *yieldRig) {
		holder := r.servers[0]
		holder.spark.askMaster(sparktest.RequestExecutors(string(holder.app), message.Target{Total: 1}))
		r.c.Running(holder.app, 1, 5*time.Second)
		r.wantWhy(r.submit(1), "the job may start as soon as Spark releases a notebook's idle executors")
	})
}
