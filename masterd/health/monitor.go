package health

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/internal/loopback"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/raftnode"
)

const (
	// alarmTick is the interval between health checks.
	alarmTick = time.Second
	// workerScanTicks is the number of health checks per scan of all workers.
	workerScanTicks = 3
	// maxNamedWorkers bounds the names in one alarm.
	maxNamedWorkers = 3
	// maxWorkerAlarms bounds the unhealthy workers that get an alarm of their own.
	maxWorkerAlarms = 10
	// stuckLimit is how long a live voter's log may lag without advancing.
	stuckLimit = 10 * time.Second
	// readyLag is how long a standby stays ready without contact with the leader.
	readyLag = 5 * time.Second
)

// Node is the subset of *raftnode.Node that this package uses.
type Node interface {
	CatchingUp() bool
	DiskFull() error
	Health() []raftnode.ServerHealth
	LastContact() time.Time
	LastIndex() uint64
	Leader() (id model.MasterID, addr string)
	Servers() ([]raftnode.Server, uint64, error)
	Stall() (raftnode.Stall, bool)
}

// Leader reports and transfers leadership.
type Leader interface {
	Leading() bool
	LeaderAddr() string
	NotLeader() error
	Transfer(ctx context.Context, to model.MasterID) error
}

// Monitor checks the local master and, on the leader, replication to the other voters.
type Monitor struct {
	ID         model.MasterID
	Node       Node
	Leader     Leader
	Masters    func() []gossip.Member
	Unresolved func() []gossip.Unresolved
	Quorum     func() api.Quorum
	// Removed returns an error once this master was removed from the cluster.
	Removed func() error
	// CheckSecretKeys, if set, returns the cause of api.AlarmSecretsKey.
	CheckSecretKeys func() error
	// CheckArchive, if set, returns the cause of api.AlarmLogArchive.
	CheckArchive func() error
	// CheckWebhooks, if set, returns the texts of api.AlarmWebhook, by webhook.
	CheckWebhooks func() map[string]string
	// TimeZone, if set, returns the cluster's setting of that name, for api.AlarmTimeZones.
	TimeZone func() string
	Alarms   *Alarms
	Log      hclog.Logger

	TokensRequired bool
	Workers        func(visit func(*model.Worker) bool)
	Tokens         func(visit func(*model.Token) bool)
}

// Stale returns an error while its removal, or a full or unresponsive disk, keeps this master from following
// the log, so that it must not serve clients. A leader is never stale. If it is the only master, it must keep
// serving, or workers would lose their executors and nobody could kill the job that fills the disk.
func (m *Monitor) Stale() error {
	if m.Leader.Leading() {
		return nil
	}
	return m.fault()
}

func (m *Monitor) fault() error {
	if err := m.Removed(); err != nil {
		return err
	}
	if stall, ok := m.Node.Stall(); ok {
		return errors.New(stallText(stall))
	}
	return m.Node.DiskFull()
}

// Unready returns why this master is not ready, or "" if it is a voter that follows the leader's log.
func (m *Monitor) Unready() string {
	if err := m.fault(); err != nil {
		return err.Error()
	}
	id, _ := m.Node.Leader()
	if id == "" {
		q := m.Quorum()
		q.Unreachable = nil // unauthenticated clients see this text
		return "no leader is known: " + q.String()
	}
	servers, _, err := m.Node.Servers()
	if err != nil {
		return err.Error()
	}
	voter := false
	for _, s := range servers {
		if s.ID == m.ID && s.Voter {
			voter = true
		}
	}
	switch {
	case !voter:
		return "this master is not a voter yet"
	case id == m.ID && !m.Leader.Leading():
		return "this master was elected and is preparing to lead"
	case id != m.ID && time.Since(m.Node.LastContact()) > readyLag:
		silence := time.Since(m.Node.LastContact()).Round(time.Millisecond)
		return fmt.Sprintf("no contact with the leader for %s", silence)
	case m.Node.CatchingUp():
		return "this master is catching up with the leader"
	}
	return ""
}

// Run raises and clears alarms until ctx is canceled.
func (m *Monitor) Run(ctx context.Context) error {
	tick := time.NewTicker(alarmTick)
	defer tick.Stop()
	voters := newProgress()
	for n := 0; ; n++ {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		m.Alarms.set(api.AlarmStoreStalled, m.stalledStore())
		m.Alarms.set(api.AlarmDiskFull, m.fullDisks())
		m.Alarms.set(api.AlarmNameUnresolved, unresolvedNames(m.Unresolved()))
		if m.TokensRequired && n%workerScanTicks == 0 {
			m.Alarms.set(api.AlarmSharedAccount, m.sharedAccounts())
		}
		if n%workerScanTicks == 0 {
			m.Alarms.set(api.AlarmWorkerUnhealthy, m.unhealthyWorkers())
			m.Alarms.set(api.AlarmTimeZones, m.differentZones())
			m.Alarms.set(api.AlarmSecretsKey, m.missingKeys())
			m.Alarms.set(api.AlarmLogArchive, m.failingArchive())
		}
		if m.CheckWebhooks != nil && n%workerScanTicks == 0 {
			m.Alarms.set(api.AlarmWebhook, m.CheckWebhooks())
		}
		if !m.Leader.Leading() {
			voters = newProgress()
			m.Alarms.set(api.AlarmMasterStuck, nil)
			m.Alarms.set(api.AlarmStatesDiffer, nil)
			continue
		}
		stuck, err := m.stuckVoters(voters)
		if err != nil {
			m.Log.Warn("failed to check replication progress", "err", err)
			continue
		}
		m.Alarms.set(api.AlarmMasterStuck, stuck)
	}
}

// stalledStore returns an alarm if the local disk is unresponsive.
func (m *Monitor) stalledStore() map[string]string {
	stall, ok := m.Node.Stall()
	if !ok {
		return nil
	}
	return map[string]string{string(m.ID): stallText(stall)}
}

// fullDisks returns an alarm for each master with a full disk. Clients avoid such a master, so the
// others have to report it.
func (m *Monitor) fullDisks() map[string]string {
	out := make(map[string]string)
	for _, mb := range m.Masters() {
		if mb.Tags.DiskFull && mb.Status == gossip.StatusAlive && mb.ID != string(m.ID) {
			out[mb.ID] = "disk is full: free space in that master's data directory and it rejoins by itself"
		}
	}
	if err := m.Node.DiskFull(); err != nil {
		out[string(m.ID)] = err.Error()
	}
	return out
}

// severalUsers reports whether more than one user has a token.
func (m *Monitor) severalUsers() bool {
	user := ""
	for token := range m.Tokens {
		if user != "" && token.Name != user {
			return true
		}
		user = token.Name
	}
	return false
}

// sharedAccounts returns one alarm for all workers that do not separate users. There may be thousands.
func (m *Monitor) sharedAccounts() map[string]string {
	var names []string
	count, severalUsers := 0, m.severalUsers()
	for w := range m.Workers {
		// One user on one machine, as in `hearth dev`, has nobody to be separated from.
		private := !severalUsers && loopback.Addr(w.Offer.GRPCAddr)
		if w.Offer.SharedAccount && !w.State.Gone() && !private {
			count++
			if count <= maxNamedWorkers {
				names = append(names, w.Offer.DisplayName())
			}
		}
	}
	if count == 0 {
		return nil
	}
	list := strings.Join(names, ", ")
	if count > len(names) {
		list += fmt.Sprintf(" and %d more", count-len(names))
	}
	return map[string]string{api.SubjectWorkers: "on " + list + ", " + api.SharedAccountAdvice}
}

// unhealthyWorkers returns an alarm with the evidence for each unhealthy worker in service.
func (m *Monitor) unhealthyWorkers() map[string]string {
	out := make(map[string]string)
	count := 0
	for w := range m.Workers {
		if w.State == model.WorkerAlive && w.Unhealthy() {
			count++
			if count <= maxWorkerAlarms {
				out[string(w.ID)] = w.Offer.DisplayName() + ": " + w.Health()
			}
		}
	}
	if count > maxWorkerAlarms {
		out[api.SubjectWorkers] = fmt.Sprintf(
			"%d workers are unhealthy; run hearth worker list, and look for a common cause", count)
	}
	return out
}

// unresolvedNames returns an alarm for each member whose advertised name does not resolve locally.
func unresolvedNames(members []gossip.Unresolved) map[string]string {
	out := make(map[string]string)
	for _, u := range members {
		out[u.ID] = fmt.Sprintf("this master cannot resolve %q, which that %s advertises: "+
			"fix DNS here or change network.advertise there (%s)", u.Host, u.Role, u.Err)
	}
	return out
}

func stallText(stall raftnode.Stall) string {
	blocked := time.Since(stall.Since).Round(time.Second)
	return fmt.Sprintf("disk is unresponsive: a call to %s has been blocked for %s", stall.What, blocked)
}

// stuckVoters finds voters that are alive in gossip but whose log lags and does not advance. This
// points to a fault in their disk or Raft connection that heartbeats do not reveal.
func (m *Monitor) stuckVoters(p *progress) (map[string]string, error) {
	servers, _, err := m.Node.Servers()
	if err != nil {
		return nil, err
	}
	alive := make(map[string]bool)
	for _, mb := range m.Masters() {
		alive[mb.ID] = mb.Status == gossip.StatusAlive && !mb.Tags.DiskFull // that has its own alarm
	}
	at := make(map[model.MasterID]uint64)
	for _, h := range m.Node.Health() {
		at[h.ID] = h.LastIndex
	}
	seen := make(map[model.MasterID]uint64)
	for _, s := range servers {
		if s.Voter && s.ID != m.ID && alive[string(s.ID)] {
			seen[s.ID] = at[s.ID]
		}
	}
	local := m.Node.LastIndex()
	out := make(map[string]string)
	for id, index := range p.observe(time.Now(), local, seen) {
		out[string(id)] = fmt.Sprintf("replication is stuck at index %d while the leader is at %d; "+
			"check that master's logs and disk", index, local)
	}
	return out, nil
}

// progress tracks each voter's last log index over time.
type progress struct{ voters map[model.MasterID]position }

type position struct {
	index uint64
	at    time.Time // when it last advanced or matched the leader's
}

func newProgress() *progress { return &progress{make(map[model.MasterID]position)} }

// observe records the last log indexes and returns the voters that have lagged without advancing
// for stuckLimit.
func (p *progress) observe(now time.Time, leader uint64, voters map[model.MasterID]uint64) map[model.MasterID]uint64 {
	for id := range p.voters {
		if _, there := voters[id]; !there {
			delete(p.voters, id)
		}
	}
	stuck := make(map[model.MasterID]uint64)
	for id, index := range voters {
		before, known := p.voters[id]
		if !known || index != before.index || index >= leader {
			p.voters[id] = position{index, now}
			continue
		}
		if now.Sub(before.at) >= stuckLimit {
			stuck[id] = index
		}
	}
	return stuck
}

func (m *Monitor) missingKeys() map[string]string {
	if m.CheckSecretKeys != nil {
		if err := m.CheckSecretKeys(); err != nil {
			return map[string]string{string(m.ID): err.Error()}
		}
	}
	return nil
}

func (m *Monitor) failingArchive() map[string]string {
	if m.CheckArchive != nil {
		if err := m.CheckArchive(); err != nil {
			text := "the log archive is failing: " + err.Error() +
				"; repair or enlarge the store, or change archive.store"
			return map[string]string{string(m.ID): text}
		}
	}
	return nil
}
