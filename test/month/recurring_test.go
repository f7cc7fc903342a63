//go:build month && linux

package month

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/endpoint"
	"github.com/hearthd/hearth/masterd/recurring"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// The team's webhooks. The second never accepts a message.
const (
	liveWebhook = "oncall"
	deadWebhook = "retired"
)

// loopTime is how long the loop of package recurring runs in each step.
const loopTime = 5 * time.Second

// namedJobs is the Raft node and the receivers of the loop that starts schedules and delivers events.
type namedJobs struct {
	*simulation
	webhooks *recurring.Webhooks
	programs map[model.JobKey]*job // templates for the runs of schedules

	mu sync.Mutex // serializes the loop's goroutines
}

func newNamedJobs(s *simulation) *namedJobs {
	n := &namedJobs{simulation: s, programs: map[model.JobKey]*job{}}
	n.webhooks = &recurring.Webhooks{
		View: s.master.View, Wall: time.Now, WebURL: func() string { return "https://master" }, Transport: &http.Transport{},
		URL: func(name string) (*url.URL, error) { return url.Parse("simulated://" + name) },
	}
	n.webhooks.Transport.RegisterProtocol("simulated", n)
	for _, name := range []string{liveWebhook, deadWebhook} {
		stored := &replogv1.StoredSecret{Owner: model.WebhookOwner, Name: name, KeyId: "key", Ciphertext: []byte("encrypted")}
		s.master.commit(&replogv1.Command{Kind: &replogv1.Command_SetSecret{SetSecret: &replogv1.SetSecret{Secret: stored}}})
	}
	return n
}

// schedule makes a program due at each multiple of hours. Its file is uploaded only once. It is called at midnight.
func (n *namedJobs) schedule(owner caller, hours int, p program) {
	spec := p.spec(owner)
	spec.Artifacts = []model.Artifact{n.upload(owner, p.name)}
	set := &replogv1.SetSchedule{
		Submission: codec.SpecToProto(spec), Cron: fmt.Sprintf("0 */%d * * *", hours), TimeZone: "UTC",
		Advance: &replogv1.Advance{NextDueWall: time.Now().Add(time.Duration(hours) * time.Hour).UnixMilli()},
	}
	n.master.call(owner, &replogv1.Command{Kind: &replogv1.Command_SetSchedule{SetSchedule: set}})
	n.programs[model.JobKey{Owner: owner.name, Verified: true, Name: p.name}] = &job{simulation: n.simulation, program: p, owner: owner}
}

func (n *namedJobs) unschedule(owner caller, name string) {
	key := codec.JobKeyToProto(model.JobKey{Owner: owner.name, Verified: true, Name: name})
	change := &replogv1.ChangeSchedule{Key: key, Action: string(model.ScheduleDelete)}
	n.master.call(owner, &replogv1.Command{Kind: &replogv1.Command_ChangeSchedule{ChangeSchedule: change}})
}

// runLoop runs the real loop while everything else waits.
func (n *namedJobs) runLoop() {
	deps := recurring.Deps{
		Node: n, View: n.master.View, Hub: n.master.hub, Wall: time.Now, Log: hclog.NewNullLogger(), Webhooks: n.webhooks,
		Prepare: endpoint.Resubmitter{View: n.master.View, Uploads: n.master.uploads}.Prepare,
	}
	runFor(n.t, loopTime, func(ctx context.Context) error { return recurring.Run(ctx, deps) })
}

func (n *namedJobs) ClusterTick() int64 { return n.master.tick() }

// Propose applies a command, and plays the driver that it has started, if any.
func (n *namedJobs) Propose(_ context.Context, cmd *replogv1.Command) (fsm.Result, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	res := n.master.commit(cmd)
	if d, ok := n.master.View().Job(res.Job); ok && d.IsDriver() {
		run := *n.programs[d.JobKey()]
		run.driver = d.ID
		n.jobs = append(n.jobs, &run)
	}
	return res, nil
}

func (n *namedJobs) ProposeAll(ctx context.Context, cmds []*replogv1.Command) (results []fsm.Result, err error) {
	for _, cmd := range cmds {
		res, _ := n.Propose(ctx, cmd) // it never fails
		results = append(results, res)
	}
	return results, nil
}

// RoundTrip is the receiver of both webhooks.
func (*namedJobs) RoundTrip(req *http.Request) (*http.Response, error) {
	status := http.StatusOK
	if req.URL.Host == deadWebhook {
		status = http.StatusBadGateway
	}
	return &http.Response{StatusCode: status, Body: http.NoBody}, nil
}

// checkDaily checks that each schedule's latest due time has started a run, and that the live webhook keeps up.
func (n *namedJobs) checkDaily() {
	for j := range n.master.View().Schedules {
		if last := j.Runs[len(j.Runs)-1]; last.ID == "" || j.Schedule.NextDueWall < time.Now().UnixMilli() {
			n.promises.broken("the schedule %v is next due at %s, after %+v", j.Key, model.RFC3339(j.Schedule.NextDueWall), last)
		}
	}
	if text, overdue := n.webhooks.Alarms()[liveWebhook]; overdue {
		n.promises.broken("%s", text)
	}
}
