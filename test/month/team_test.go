//go:build month && linux

package month

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const (
	teamSize   = 15
	secretName = "warehouse"
	forever    = 365 * day
)

// team plans what people and machines do. Each week repeats the last one with new names, so a store that
// is larger than a week ago is leaking.
type team struct {
	*simulation
	operator caller
	people   []caller // the last one is replaced every Monday
	hired    int
	issued   int     // counts tokens
	leased   *worker // replaced every Sunday
}

func newTeam(s *simulation) *team {
	t := &team{simulation: s, operator: caller{"admin", model.CredentialCertificate}}
	for range 3 {
		s.addWorker(16)
	}
	t.leased = s.addWorker(16)
	for range teamSize {
		t.people = append(t.people, t.hire())
	}
	t.welcome(t.newcomer())
	for _, owner := range t.people[:2] {
		s.submit(owner, program{
			name: "stream", supervise: true, secret: true, notify: liveWebhook, runtime: forever,
			executors: []int{1, 2}, interval: 10 * time.Minute, cores: 2,
		})
	}
	s.submit(t.people[2], program{name: "waits for a GPU", require: map[string]string{"gpu": "yes"}})
	s.named.schedule(t.people[3], 4, program{
		name: "report", secret: true, notify: liveWebhook, runtime: 20 * time.Minute, executors: []int{1}, interval: time.Hour, cores: 2,
	})
	s.named.schedule(t.people[4], 12, program{name: "forgotten", notify: deadWebhook, exitCode: 1})
	return t
}

func (t *team) newcomer() caller { return t.people[teamSize-1] }

// planDay fills the agenda. It is called at midnight.
func (t *team) planDay() {
	weekday := time.Now().Weekday()
	random := rand.New(rand.NewPCG(uint64(weekday), 0)) //nolint:gosec // repeatable on purpose
	between := func(from, to time.Duration) time.Duration {
		return (from + time.Duration(random.Int64N(int64(to-from)))).Truncate(step)
	}
	if weekday == time.Monday {
		t.replaceNewcomer()
	}
	if weekday == time.Sunday {
		t.leased.drain()
		t.leased = t.addWorker(16)
	}
	t.after(time.Hour, func() { t.issueToken("ci", time.Hour) })
	t.after(2*time.Hour, func() { t.setSecret(t.people[weekday]) })
	t.submitAfter(5*time.Hour, t.people[5], program{name: "export of " + time.Now().Format(time.DateOnly), notify: liveWebhook, exitCode: 1})
	t.planAutoscaling()
	for _, person := range t.people {
		nightly := program{
			name: "nightly", secret: true, notify: liveWebhook, runtime: between(20*time.Minute, 2*time.Hour),
			executors: []int{3}, interval: time.Hour, cores: 2,
		}
		if random.IntN(10) == 0 {
			nightly.exitCode = 1
		}
		t.submitAfter(between(time.Hour, 4*time.Hour), person, nightly)
		if weekday != time.Saturday && weekday != time.Sunday {
			t.planWorkday(person, between)
		}
	}
	if weekday == time.Tuesday {
		t.planMistakes(t.newcomer())
	}
}

func (t *team) submitAfter(delay time.Duration, owner caller, p program) {
	t.after(delay, func() { t.submit(owner, p) })
}

func (t *team) planWorkday(person caller, between func(from, to time.Duration) time.Duration) {
	t.submitAfter(between(8*time.Hour, 13*time.Hour), person, program{
		name: "notebook", notebook: true, runtime: between(time.Hour, 6*time.Hour),
		executors: []int{1, 3, 1, 0}, interval: 20 * time.Minute, cores: 2,
	})
	for range 2 {
		t.submitAfter(between(9*time.Hour, 18*time.Hour), person, program{
			name: "ad hoc", runtime: between(step, 40*time.Minute), executors: []int{2}, interval: time.Hour, cores: 2,
		})
	}
}

// planMistakes gives the outlier detector, preemption and reservations something to remember of a person.
func (t *team) planMistakes(person caller) {
	for range 4 {
		t.submitAfter(9*time.Hour, person, program{name: "typo", exitCode: 2})
	}
	t.submitAfter(10*time.Hour, person, program{
		name: "wants everything", queue: queueOf(person), runtime: 2 * time.Hour, executors: []int{100}, interval: day, cores: 2,
	})
	t.submitAfter(14*time.Hour, person, program{
		name: "wants a whole machine", runtime: 3 * time.Hour, executors: []int{1}, interval: day, cores: 16,
	})
}

// planAutoscaling rents machines for the night and for office hours. One of each group loses power.
func (t *team) planAutoscaling() {
	for _, shift := range []struct{ from, length time.Duration }{{2 * time.Hour, 2 * time.Hour}, {11 * time.Hour, 5 * time.Hour}} {
		t.after(shift.from, func() {
			t.after(shift.length/2, t.addWorker(4).losePower)
			for range 6 {
				t.after(shift.length, t.addWorker(4).drain)
			}
		})
	}
}

func (t *team) hire() caller {
	t.hired++
	person := t.issueToken(fmt.Sprintf("user%02d", t.hired), 90*day)
	t.setSecret(person)
	return person
}

// replaceNewcomer does what hearth user remove and hearth user add do.
func (t *team) replaceNewcomer() {
	old := t.newcomer()
	revoke := &replogv1.RevokeToken{Id: old.credential}
	t.change(t.operator, old.credential, &replogv1.Command{Kind: &replogv1.Command_RevokeToken{RevokeToken: revoke}})
	secrets := &replogv1.DeleteSecrets{Owner: old.name, All: true}
	t.change(t.operator, old.name+"/"+secretName, &replogv1.Command{Kind: &replogv1.Command_DeleteSecrets{DeleteSecrets: secrets}})
	t.setQueue(old, "false")
	t.named.unschedule(old, "trial")
	t.people[teamSize-1] = t.hire()
	t.welcome(t.newcomer())
}

// welcome gives a newcomer a queue and a schedule.
func (t *team) welcome(person caller) {
	t.setQueue(person, "true")
	t.named.schedule(person, 12, program{name: "trial", notify: liveWebhook})
}

func queueOf(person caller) string { return "trial-" + person.name }

func (t *team) setQueue(person caller, exists string) {
	name := model.QueueSetting(queueOf(person), model.OptionExists)
	set := &replogv1.SetSettings{Settings: []*replogv1.Setting{{Name: name, Value: exists}}}
	t.change(t.operator, name+"="+exists, &replogv1.Command{Kind: &replogv1.Command_SetSettings{SetSettings: set}})
}

func (t *team) issueToken(name string, lifetime time.Duration) caller {
	t.issued++
	hash := model.HashBearer(model.Secret(fmt.Sprint("token ", t.issued)))
	request := api.CreateTokenRequest{Name: name, Role: model.RoleSubmitter, Hash: hash, LifetimeMs: lifetime.Milliseconds()}
	t.change(t.operator, string(hash.ID()), command.CreateToken(request))
	return caller{name, string(hash.ID())}
}

func (t *team) setSecret(person caller) {
	secret := &replogv1.StoredSecret{Owner: person.name, Name: secretName, KeyId: "key", Ciphertext: []byte("encrypted")}
	set := &replogv1.Command{Kind: &replogv1.Command_SetSecret{SetSecret: &replogv1.SetSecret{Secret: secret}}}
	t.change(person, person.name+"/"+secretName, set)
}

// change commits a command that must stay in the audit log, under the given object.
func (t *team) change(from caller, object string, cmd *replogv1.Command) {
	index := t.master.call(from, cmd).Index
	t.promises.audited = append(t.promises.audited, auditKey{index, from.name, object})
}
