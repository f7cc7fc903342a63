package recurring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/simnet"
	"github.com/hearthd/hearth/test/support/teststate"
	"github.com/hearthd/hearth/wire"
)

// deliveryRig runs the loop on a real FSM, with receivers on a simulated network.
type deliveryRig struct {
	t        *testing.T
	net      *simnet.Network
	hub      *watch.Hub
	webhooks *Webhooks
	stop     func()
	blocked  atomic.Bool // all schedules have a problem

	mu        sync.Mutex
	state     *teststate.State
	commitErr error
	requests  []request
	streams   map[model.JobID][]model.Stream
}

type request struct {
	message
	at time.Time
}

func withDelivery(t *testing.T, test func(t *testing.T, r *deliveryRig)) {
	t.Helper()
	leaktest.Bubble(t, func(t *testing.T) {
		r := &deliveryRig{t: t, net: simnet.New(rand.New(rand.NewSource(1))), hub: watch.NewHub(), state: teststate.New(t)}
		r.webhooks = &Webhooks{
			View: r.state.View, Wall: time.Now, WebURL: func() string { return "https://ui" },
			Transport: NewTransport(r.net.Host("leader").Dial, nil),
			URL: func(name string) (*url.URL, error) {
				return url.Parse("http://bot:hunter2@" + r.net.Host(name).IP().String() + "/hooks/hunter_two")
			},
		}
		ctx, cancel := context.WithCancel(t.Context())
		var loop sync.WaitGroup
		loop.Go(func() {
			Run(ctx, Deps{
				Node: r, View: r.state.View, Hub: r.hub, Wall: time.Now, Log: hclog.NewNullLogger(), Webhooks: r.webhooks,
				Problems: r.problemsOf, Streams: r.sampledStreams,
			})
		})
		r.stop = func() { cancel(); loop.Wait() }
		defer r.stop()
		test(t, r)
	})
}

func (r *deliveryRig) ClusterTick() int64 { return r.state.View().Tick() }

func (r *deliveryRig) Propose(_ context.Context, cmd *replogv1.Command) (fsm.Result, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.commitErr != nil {
		return fsm.Result{}, r.commitErr
	}
	defer r.hub.Publish(0, nil)
	return r.state.Commit(cmd), nil
}

func (r *deliveryRig) ProposeAll(ctx context.Context, cmds []*replogv1.Command) (results []fsm.Result, err error) {
	for _, cmd := range cmds {
		res, err := r.Propose(ctx, cmd)
		if err != nil {
			return nil, err
		}
		results = append(results, res)
	}
	return results, nil
}

// receiver creates a webhook, and serves it on the host with the same name.
func (r *deliveryRig) receiver(webhook string, respond func(http.ResponseWriter, *http.Request, message)) {
	stored := &model.StoredSecret{Owner: model.WebhookOwner, Name: webhook, KeyID: model.NoKey, Ciphertext: []byte("url")}
	r.Propose(r.t.Context(), &replogv1.Command{Kind: &replogv1.Command_SetSecret{SetSecret: &replogv1.SetSecret{Secret: codec.StoredSecretToProto(stored)}}})
	lis, err := r.net.Host(webhook).Listen(":80")
	if err != nil {
		r.t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		var m message
		body, _ := io.ReadAll(req.Body)
		_, password, _ := req.BasicAuth()
		if err := json.Unmarshal(body, &m); err != nil || password != "hunter2" || req.Header.Get("Content-Type") != "application/json" {
			r.t.Errorf("got %s with the headers %v, want JSON and the password", body, req.Header)
		}
		r.mu.Lock()
		r.requests = append(r.requests, request{m, time.Now()})
		r.mu.Unlock()
		respond(w, req, m)
	})}
	go server.Serve(lis)
	r.t.Cleanup(func() { server.Close() })
}

// finish runs a job that notifies a webhook, and lets it exit with a code.
func (r *deliveryRig) finish(name, webhook string, code int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	spec := teststate.DriverSpec()
	spec.Name, spec.Notify = name, webhook
	exit := model.ExecutorReport{Ref: r.state.Place(r.state.Submit(spec)), State: model.ExecutorExited, Cause: model.CauseClean}
	if code != 0 {
		exit.State, exit.Cause, exit.ExitCode, exit.Reason = model.ExecutorFailed, model.CauseApp, code, "Traceback"
	}
	w, _ := r.state.View().Worker(teststate.Worker)
	r.state.Commit(command.ReportExecutors(teststate.Worker, wire.WorkerReport{Incarnation: 1, Seq: w.ReportSeq + 1, Executors: []model.ExecutorReport{exit}}))
	r.hub.Publish(0, nil)
}

// after waits, and returns the requests since the last call.
func (r *deliveryRig) after(d time.Duration) []request {
	time.Sleep(d)
	r.mu.Lock()
	defer r.mu.Unlock()
	got := r.requests
	r.requests = nil
	return got
}

func (r *deliveryRig) wantAfter(d time.Duration, want ...string) []request {
	r.t.Helper()
	requests := r.after(d)
	var got []string
	for _, req := range requests {
		got = append(got, req.Name+" "+req.Event)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		r.t.Fatalf("requests (-want +got):\n%s", diff)
	}
	return requests
}

func (r *deliveryRig) wantPending(webhook string, want int) {
	r.t.Helper()
	if got := r.webhooks.Pending()[webhook]; got != want {
		r.t.Errorf("got %d pending events, want %d", got, want)
	}
}

func accept(http.ResponseWriter, *http.Request, message) {}

func TestDelivery_OutageEndsWithBacklogInOrderAtPoliteRate(t *testing.T) {
	withDelivery(t, func(t *testing.T, r *deliveryRig) {
		repaired := time.Now().Add(time.Hour)
		r.receiver("chat", func(w http.ResponseWriter, _ *http.Request, _ message) {
			if time.Now().Before(repaired) {
				w.WriteHeader(http.StatusBadGateway)
			}
		})
		r.finish("a", "chat", 1)
		r.finish("a", "chat", 0)
		r.finish("a", "chat", 1)
		retries := r.after(time.Hour)
		if n := len(retries); n < 110 || n > 130 || retries[0].ID != retries[n-1].ID {
			t.Errorf("got %d requests in an hour, want the first event about every 30 s", n)
		}
		if got := r.webhooks.LastError("chat"); got != "the receiver responded 502 Bad Gateway" {
			t.Errorf("got the error %q, want the status", got)
		}
		got := r.wantAfter(time.Minute, "a failed", "a recovered", "a failed")
		if got[1].at.Sub(got[0].at) < time.Second || got[0].ID != retries[0].ID || got[0].ID == got[2].ID {
			t.Errorf("got %+v, want a second between requests, and one ID for each event", got)
		}
		r.wantPending("chat", 0)
		if got := r.webhooks.LastError("chat"); got != "" {
			t.Errorf("got the error %q after the repair", got)
		}
	})
}

func TestDelivery_HangingReceiverDelaysNothingElse(t *testing.T) {
	withDelivery(t, func(t *testing.T, r *deliveryRig) {
		r.receiver("hangs", func(_ http.ResponseWriter, req *http.Request, _ message) { <-req.Context().Done() })
		r.receiver("unreachable", accept)
		r.receiver("chat", accept)
		r.net.Isolate("unreachable")
		r.finish("a", "hangs", 1)
		r.finish("b", "unreachable", 1)
		r.wantAfter(time.Second, "a failed")
		r.finish("c", "chat", 1)
		r.wantAfter(time.Second, "c failed")
		r.wantAfter(12*time.Second, "a failed")
		if got := r.webhooks.LastError("hangs"); got != "no response within 10s" {
			t.Errorf("got the error %q, want a timeout", got)
		}
		began := time.Now()
		r.stop()
		if took := time.Since(began); took > 0 {
			t.Errorf("the loop took %s to stop", took)
		}
		r.wantPending("hangs", 1)
	})
}

func TestDelivery_WaitsForRetryAfter(t *testing.T) {
	withDelivery(t, func(t *testing.T, r *deliveryRig) {
		waits := []string{"120", time.Now().Add(5 * time.Minute).UTC().Format(http.TimeFormat), "86400", "soon"}
		r.receiver("chat", func(w http.ResponseWriter, _ *http.Request, _ message) {
			if len(waits) > 0 {
				w.Header().Set("Retry-After", waits[0])
				w.WriteHeader(http.StatusTooManyRequests)
				waits = waits[1:]
			}
		})
		began := time.Now()
		r.finish("a", "chat", 1)
		var minutes []int
		for _, req := range r.after(time.Hour) {
			minutes = append(minutes, int(req.at.Sub(began).Minutes()))
		}
		if diff := cmp.Diff([]int{0, 2, 5, 15, 15}, minutes); diff != "" {
			t.Errorf("minutes of the requests (-want +got):\n%s", diff)
		}
	})
}

func TestDelivery_RejectedEventBlocksNothing(t *testing.T) {
	withDelivery(t, func(t *testing.T, r *deliveryRig) {
		r.receiver("chat", func(w http.ResponseWriter, _ *http.Request, m message) {
			poison := m.Name == "poison" && m.Event == "failed"
			if poison || strings.Contains(m.Text, "Traceback") {
				w.WriteHeader(http.StatusBadRequest)
			}
		})
		r.finish("poison", "chat", 1)
		r.wantAfter(time.Minute, "poison failed", "poison failed")

		r.finish("other", "chat", 1)
		if got := r.wantAfter(4*time.Second, "other failed", "other failed"); got[0].ID != got[1].ID || got[1].Reason != reasonOmitted {
			t.Errorf("got %+v, want the same event without its reason", got)
		}
		r.wantAfter(rejectedInterval, "poison failed", "poison failed")
		r.wantPending("chat", 1)

		r.finish("poison", "chat", 0)
		last := r.wantAfter(time.Hour, "poison failed", "poison failed", "poison recovered")[2]
		if last.Dropped != 1 || !strings.Contains(last.Text, "could not be delivered: 1") {
			t.Errorf("got %+v, want it to report one dropped event", last)
		}
		r.wantPending("chat", 0)
	})
}

func TestDelivery_EventThatAlwaysFailsBlocksNoOtherJob(t *testing.T) {
	withDelivery(t, func(t *testing.T, r *deliveryRig) {
		r.receiver("chat", func(w http.ResponseWriter, _ *http.Request, m message) {
			if m.Name == "poison" {
				w.WriteHeader(http.StatusInternalServerError)
			}
		})
		r.finish("poison", "chat", 1)
		time.Sleep(time.Hour)
		r.finish("other", "chat", 1)
		time.Sleep(3*maxBackoff + time.Second)
		r.wantPending("chat", 1)
	})
}

func TestDelivery_LeaderThatCannotCommitPostsOnce(t *testing.T) {
	withDelivery(t, func(t *testing.T, r *deliveryRig) {
		failCommits := func(err error) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.commitErr = err
		}
		r.receiver("chat", accept)
		failCommits(errors.New("disk full"))
		r.finish("a", "chat", 1)
		r.wantAfter(10*time.Minute, "a failed")
		failCommits(nil)
		r.wantAfter(time.Minute)
		r.wantPending("chat", 0)
	})
}

func TestWebhooks_ErrorOmitsURL(t *testing.T) {
	status := func(code int, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, req *http.Request) {
			w.Header().Set("Location", req.URL.Path+"/moved")
			w.WriteHeader(code)
			io.WriteString(w, body)
		}
	}
	responses := map[string]http.HandlerFunc{
		"the receiver responded 410 Gone (channel_is_archived)":                              status(410, "channel_is_archived\n"),
		"the receiver responded 404 Not Found (Cannot POST ***)":                             status(404, "Cannot POST /hooks/hunter_two"),
		"the receiver responded 401 Unauthorized (***)":                                      status(401, "hunter_two"),
		"the receiver responded 302 Found; redirects are not followed, so set the final URL": status(302, ""),

		`the receiver responded 400 Bad Request ({ "message": "Cannot send an empty message" })`: status(400,
			"{\n  \"message\": \"Cannot send an empty message\"\n}"),

		`the receiver responded 400 Bad Request ({"path":"\/hooks\/***","auth":"***="})`: status(400, `{"path":"\/hooks\/hunter_two","auth":"Ym90Omh1bnRlcjI="}`),

		"the receiver responded 502 Bad Gateway (Down & out)":                       status(502, "<html><style>p {}</style><p>Down &amp; out</p></html>"),
		`the receiver responded 403 Forbidden (no\x1b[2J way)`:                      status(403, "no\x1b[2J\r\nway"),
		"the receiver responded 409 Conflict (" + strings.Repeat("a ", 198) + "a…)": status(409, strings.Repeat("a ", 1<<16)),
		`the receiver responded 200 OK with an error ({"ok":false})`:                status(200, `{"ok":false}`),
		`the receiver responded 200 OK with an error ({"errcode":93000})`:           status(200, `{"errcode":93000}`),
		"no response within 4s": func(_ http.ResponseWriter, req *http.Request) {
			<-req.Context().Done()
		},
		"net/http: HTTP/1.x transport connection broken: malformed HTTP status code": func(w http.ResponseWriter, req *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			fmt.Fprintf(conn, "POST %s HTTP/1.1\r\n\r\n", req.URL.Path)
			conn.Close()
		},
		"the receiver responded 500 Internal Server Error": func(w http.ResponseWriter, req *http.Request) {
			w.WriteHeader(http.StatusInternalServerError)
			for req.Context().Err() == nil { // an endless body
				io.WriteString(w, strings.Repeat("x", 4096))
				time.Sleep(time.Millisecond)
			}
		},
	}
	for want, respond := range responses {
		withDelivery(t, func(t *testing.T, r *deliveryRig) {
			r.receiver("chat", func(w http.ResponseWriter, req *http.Request, _ message) { respond(w, req) })
			if err := r.webhooks.Test(t.Context(), "chat"); err == nil || err.Error() != want {
				t.Errorf("got %v, want %s", err, want)
			}
			r.wantAfter(time.Second, " test")
		})
	}
}

func TestWebhooks_ErrorInBodyKeepsEventPending(t *testing.T) {
	for body, pending := range map[string]int{
		`{"success":false,"error":"no room"}`: 1, `{"error":{"message":"no room"}}`: 1,
		`{"code":19002,"msg":"params error"}`: 1, `{"code":200,"msg":"ok"}`: 0,
		"ok": 0, `{"ok":true}`: 0, `{"errcode":0,"errmsg":"ok"}`: 0, `{"error":null}`: 0,
	} {
		withDelivery(t, func(t *testing.T, r *deliveryRig) {
			r.receiver("chat", func(w http.ResponseWriter, _ *http.Request, _ message) { io.WriteString(w, body) })
			r.finish("a", "chat", 1)
			time.Sleep(time.Minute)
			r.wantPending("chat", pending)
			if got := r.webhooks.LastError("chat"); strings.Contains(got, body) != (pending > 0) {
				t.Errorf("%s: got the last error %q", body, got)
			}
		})
	}
}

func TestWebhooks_DeletionDiscardsPendingEventsAndSaysSo(t *testing.T) {
	withDelivery(t, func(t *testing.T, r *deliveryRig) {
		r.receiver("chat", accept)
		r.net.Isolate("chat")
		r.finish("a", "chat", 1)
		time.Sleep(time.Minute)
		deletion := &replogv1.DeleteSecrets{Owner: model.WebhookOwner, Name: "chat"}
		r.Propose(t.Context(), &replogv1.Command{Kind: &replogv1.Command_DeleteSecrets{DeleteSecrets: deletion}})
		r.finish("a", "", 0) // its recovery has no webhook to go to
		r.wantPending("chat", 0)
		var lines []string
		for _, line := range r.state.View().Audit(0) {
			lines = append(lines, line.Action+" "+line.Object)
		}
		if want := "delete webhook chat (undelivered events: 1)"; !slices.Contains(lines, want) {
			t.Errorf("got the audit lines %q, want %q", lines, want)
		}
	})
}

func TestDelivery_OneUsersBacklogDelaysNobodyAndIsNoAlarm(t *testing.T) {
	withDelivery(t, func(t *testing.T, r *deliveryRig) {
		alarmedWithin := func(d time.Duration) (alarmed bool) {
			for range d / time.Second {
				time.Sleep(time.Second)
				alarmed = len(r.webhooks.Alarms()) > 0 || alarmed
			}
			return alarmed
		}
		r.receiver("chat", accept)
		r.state.Sender = "bob"
		for i := range 200 {
			r.finish(fmt.Sprint(i), "chat", 1)
		}
		r.after(1500 * time.Millisecond)
		r.state.Sender = "ann"
		r.finish("page", "chat", 1)
		r.wantAfter(time.Second, "page failed")

		r.webhooks.Alarms()
		if alarmedWithin(alarmAge + 10*time.Second) {
			t.Error("got an alarm while the backlog is being delivered")
		}
		r.net.Isolate("chat")
		if !alarmedWithin(alarmAge + 10*time.Second) {
			t.Error("got no alarm for a dead receiver")
		}
	})
}

func TestDeliver_NamesTheWorker(t *testing.T) {
	withDelivery(t, func(t *testing.T, r *deliveryRig) {
		r.receiver("chat", func(http.ResponseWriter, *http.Request, message) {})
		w, _ := r.state.View().Worker(teststate.Worker)
		hello := wire.WorkerHello{Worker: w.ID, Incarnation: 1, Offer: w.Offer}
		hello.Offer.Name = "node1"
		rename := command.RegisterWorker(hello)
		rename.GetRegisterWorker().Certificate = string(w.ID)
		r.Propose(t.Context(), rename)
		r.finish("etl", "chat", 1)
		const want = "on worker node1"
		if got := r.after(time.Second); len(got) != 1 || !strings.Contains(got[0].Text, want) {
			t.Errorf("got %+v, want one message with %q", got, want)
		}
	})
}
