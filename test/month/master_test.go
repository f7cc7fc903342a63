//go:build month && linux

package month

import (
	"fmt"
	"testing"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/masterd/outlier"
	"github.com/hearthd/hearth/masterd/watch"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/scheduler"
	"github.com/hearthd/hearth/scheduler/preempt"
)

const masterID model.MasterID = "master-1"

// master leads for the whole month, so that no election discards what the leader has collected.
type master struct {
	*fsm.FSM
	*stores
	t     *testing.T
	began time.Time

	hub      *watch.Hub
	changes  *watch.RecordWatch
	index    *scheduler.Index
	claims   *preempt.Planner
	outliers *outlier.Detector
	exits    []fsm.Termination // since the last pass
}

func newMaster(t *testing.T, dir string) *master {
	m := &master{
		FSM: fsm.New(), t: t, began: time.Now(),
		hub: watch.NewHub(), index: scheduler.NewIndex(), claims: &preempt.Planner{},
	}
	m.changes, _ = m.hub.WatchRecords()
	m.outliers = outlier.New(m.View())
	settings := model.DefaultSettings()
	settings.Policy = model.PolicyFair // as hearth cluster install sets it
	m.commit(command.InitCluster(model.ClusterIdentity{ID: "month", Epoch: 1, EpochID: 1}, settings))
	m.stores = newStores(m, dir)
	return m
}

// tick reads the cluster clock.
func (m *master) tick() int64 { return time.Since(m.began).Milliseconds() }

// commit applies a command, and fails the test if it is rejected.
func (m *master) commit(cmd *replogv1.Command) fsm.Result {
	m.t.Helper()
	index := m.View().Index() + 1
	cmd.Tick, cmd.Wall, cmd.Proposer = m.tick(), time.Now().UnixMilli(), string(masterID)
	entry, err := fsm.EncodeBatch([]*replogv1.Command{cmd})
	must(m.t, err)
	out, err := m.Apply(index, entry)
	must(m.t, err)
	must(m.t, out.Results[0].Err())
	if out.Changes != nil { // nil would announce a restored snapshot
		m.hub.Publish(index, out.Changes)
	}
	m.exits = append(m.exits, out.Terminations...)
	return out.Results[0]
}

// caller is an authenticated client.
type caller struct{ name, credential string }

// call commits a client's request.
func (m *master) call(from caller, cmd *replogv1.Command) fsm.Result {
	m.t.Helper()
	cmd.Principal, cmd.Credential = from.name, from.credential
	cmd.Base = m.View().Index()
	cmd.RequestId = fmt.Sprintf("request-%d", cmd.GetBase())
	return m.commit(cmd)
}

// schedule does what one pass of the leader's loops does; see masterd/leader. A full pass reads all records.
func (m *master) schedule(full bool) {
	if due := m.View().Due(m.tick()); len(due) > 0 {
		m.commit(command.ExpireJobs(due))
	}
	exits := m.exits
	m.exits = nil
	for _, cmd := range m.outliers.Decide(m.View(), m.tick(), exits) {
		m.commit(cmd)
	}
	changed := m.changes.Drain()
	changed.All = changed.All || full
	plan := m.claims.Pass(m.index, m.View().At(m.tick()), changed, scheduler.Options{})
	m.place(m.outliers.Admit(m.View(), plan))
	m.preempt()
}

func (m *master) place(plan []model.Placement) {
	for i := range plan {
		plan[i].Secret = model.Secret(command.NewSecret())
	}
	if len(plan) > 0 {
		m.commit(command.PlaceExecutors(plan))
	}
}

func (m *master) preempt() {
	view := m.View().At(m.tick())
	wave, _ := m.claims.Plan(view, preempt.Options{})
	if len(wave) == 0 {
		return
	}
	m.commit(command.Preempt(wave))
	for _, claim := range wave {
		for _, victim := range claim.Victims {
			job, _ := view.Job(victim.Ref.Job)
			m.activity.Preempted(job.Spec.QueueName())
		}
	}
}

func (m *master) count(c census) {
	must(m.t, m.View().CheckInvariants())
	c.countMemory(m.FSM, m.hub, m.index, m.claims, m.outliers)
	m.stores.count(c)
}
