package fsm

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// startUserServer submits a driver as a Spark Connect server of the caller. If the caller already has one with the
// same properties, it returns that or, for a restart, kills it. One command kills and submits, so that a rejected
// server stops no other, and a client's next request cannot start a server with the old properties in between.
func (t *tx) startUserServer(c *replogv1.Command, p *replogv1.StartUserServer) (Result, error) {
	spec := codec.SpecFromProto(p.GetSpec())
	if !spec.IsDriver() {
		return Result{}, reject(model.RejectInvalid,
			"kind %.64q: a Spark Connect or History Server must be a driver", spec.Kind)
	}
	if p.GetHistoryOf() != "" {
		return t.startHistoryServer(c, model.JobID(p.GetHistoryOf()), spec)
	}
	next := codec.UserServerFromProto(&replogv1.UserServer{
		User: c.GetPrincipal(), Verified: t.verified(c), Properties: p.GetProperties(),
	})
	old, running := t.serverDriver(next.Key())
	if running && !p.GetRestart() {
		// The spec is not used, but a refusal keeps a misplaced value of a secret out of the log.
		if err := t.admitSecrets(c, &spec); err != nil {
			return Result{}, err
		}
		return Result{Job: old.ID}, nil
	}
	servers := t.connectServers(next.Owner())
	saves := p.GetRestart() && !p.GetIgnoreSaved()
	isDefault := saves || maps.Equal(next.Properties, servers.SavedProperties())
	next.Saved = isDefault && len(next.Properties) > 0
	if err := t.admitConnectProperties(next, servers); err != nil {
		return Result{}, err
	}
	if spec.Replace {
		return Result{}, reject(model.RejectInvalid,
			"replace: a Spark Connect server cannot replace a job; remove the option")
	}
	replaced, kept := servers.Split(t.findJob, next.Properties, saves)
	var evicted *model.Job
	if len(kept) >= model.MaxConnectServers {
		i := slices.IndexFunc(kept, func(d *model.Job) bool { return string(d.ID) == p.GetEvict() })
		if i < 0 {
			return Result{}, reject(model.RejectJobActive,
				"you have %d Spark Connect servers, which is the limit: try again when one is idle", len(kept))
		}
		evicted = kept[i]
	}
	res, err := t.submit(c, &model.Job{Spec: spec, Connect: true})
	if err != nil {
		return Result{}, err
	}
	if saves {
		t.unsave(servers)
	}
	next.Driver = res.Job
	t.putUserServer(next)
	for _, d := range replaced {
		t.kill(c, d, "replaced by "+string(next.Driver))
	}
	if evicted != nil {
		t.kill(c, evicted, fmt.Sprintf("it was idle, and made room for %s, because a user can have only %d servers",
			next.Driver, model.MaxConnectServers))
	}
	return res, nil
}

// ConnectServers is the records of one user's Spark Connect servers.
type ConnectServers []*model.UserServer

// SavedProperties returns the properties of the default server, which must not be modified.
func (servers ConnectServers) SavedProperties() map[string]string {
	for _, s := range servers {
		if s.Saved {
			return s.Properties
		}
	}
	return nil
}

// Default returns the active driver of the default server, or "".
func (servers ConnectServers) Default() model.JobID {
	var plain model.JobID
	for _, s := range servers {
		if s.Saved {
			return s.Driver
		}
		if len(s.Properties) == 0 {
			plain = s.Driver
		}
	}
	return plain
}

// Split divides the drivers that are not being killed into those whose place a server with the given properties
// would take, and the others. saves is set if that server becomes the default.
func (servers ConnectServers) Split(
	find func(model.JobID) (*model.Job, bool), properties map[string]string, saves bool,
) (replaced, kept []*model.Job) {
	for _, s := range servers {
		d, ok := find(s.Driver)
		switch {
		case !ok || d.Killing:
		case maps.Equal(s.Properties, properties), saves && d.ID == servers.Default():
			replaced = append(replaced, d)
		default:
			kept = append(kept, d)
		}
	}
	return replaced, kept
}

func (t *tx) connectServers(owner string) ConnectServers {
	all := t.servers.collect([]byte(model.ConnectServerPrefix(owner)))
	return slices.DeleteFunc(all, func(s *model.UserServer) bool { return s.Owner() != owner })
}

// unsave makes the server without properties the user's default again.
func (t *tx) unsave(servers ConnectServers) {
	for _, s := range servers {
		if s.Saved {
			unsaved := *s
			unsaved.Saved = false
			t.putUserServer(&unsaved)
		}
	}
}

// startHistoryServer returns the History Server of an application, which it submits for the application's
// owner if necessary. The command's principal is the viewer.
func (t *tx) startHistoryServer(c *replogv1.Command, app model.JobID, spec model.JobSpec) (Result, error) {
	rec, ok := t.history.get(rowKey(app))
	if !ok || rec.ID != app || rec.EventLog == nil {
		return Result{}, reject(model.RejectUnknownJob, "the history has no application %.64q with an event log", app)
	}
	if t.removedSince(rec.Principal, app) {
		return Result{}, reject(model.RejectUnknownJob, "application %s has no History Server, because %s",
			app, model.RemovedReason(rec.Principal))
	}
	next := &model.UserServer{User: rec.Principal, Verified: rec.Verified, HistoryOf: app}
	if old, running := t.serverDriver(next.Key()); running {
		return Result{Job: old.ID}, nil
	}
	if len(t.servers.collect(historyServersPrefix(next.Owner()))) >= model.MaxHistoryServers {
		return Result{}, tooManyHistoryServers(rec.Principal)
	}
	if err := spec.Validate(); err != nil {
		return Result{}, reject(model.RejectInvalid, "%v", err)
	}
	d := &model.Job{Spec: spec, Principal: rec.Principal, Verified: rec.Verified, HistoryOf: app}
	if err := t.admitAndAdd(c, d); err != nil {
		return Result{}, err
	}
	next.Driver = d.ID
	t.putUserServer(next)
	t.auditLine(c, "start History Server", string(app))
	return Result{Job: d.ID}, nil
}

// serverDriver returns the driver of a user's server, unless it is being killed.
func (t *tx) serverDriver(key string) (*model.Job, bool) {
	s, ok := t.servers.get([]byte(key))
	if !ok {
		return nil, false
	}
	d, ok := t.findJob(s.Driver)
	return d, ok && !d.Killing
}

// admitConnectProperties bounds saved properties, which no quota covers once their driver has ended.
func (t *tx) admitConnectProperties(s *model.UserServer, existing ConnectServers) error {
	bytes := 0
	for name, value := range s.Properties {
		if name != model.SparkRequirementsProperty { // the spec has its own limit for them
			bytes += len(name) + len(value)
		}
	}
	hadProperties := len(existing.SavedProperties()) > 0
	switch {
	case bytes > model.MaxConnectPropertyBytes:
		return reject(model.RejectInvalid,
			"the Spark properties have %d bytes, and the limit is %d: pass fewer, or remove saved ones with --reset",
			bytes, model.MaxConnectPropertyBytes)
	case s.Saved && !hadProperties && t.servers.n >= model.MaxUserServers:
		return reject(model.RejectTooMany,
			"%d servers are active or have saved properties, which is the limit: use the default properties",
			t.servers.n)
	}
	return nil
}

// putUserServer replaces a user's record, or removes it if s holds nothing.
func (t *tx) putUserServer(s *model.UserServer) {
	t.servers.remove([]byte(s.Key()))
	if s.Driver != "" || s.Saved {
		t.servers.insert([]byte(s.Key()), s)
	}
}

// releaseUserServer removes a job that ends from its owner's record, if it is there.
func (t *tx) releaseUserServer(d *model.Job) {
	if !d.IsUserServer() {
		return
	}
	owner := model.QualifiedName(d.Principal, d.Verified)
	prefix := model.ConnectServerPrefix(owner)
	if d.HistoryOf != "" {
		prefix = model.HistoryServerKey(owner, d.HistoryOf)
	}
	for _, s := range t.servers.collect([]byte(prefix)) {
		if s.Driver == d.ID {
			stopped := *s
			stopped.Driver = ""
			t.putUserServer(&stopped)
		}
	}
}

// removeConnectProperties removes what a verified user has saved. Properties can load code and hold keys, so
// they must not pass from a stolen token to its replacement, or to the next holder of a name.
func (t *tx) removeConnectProperties(c *replogv1.Command, user string) {
	servers := t.connectServers(model.QualifiedName(user, true))
	if len(servers.SavedProperties()) > 0 {
		t.unsave(servers)
		t.auditLine(c, "remove saved Spark Connect properties", user)
	}
}

func (b *builder) addUserServer(s *model.UserServer) error {
	if _, ok := b.t.servers.get([]byte(s.Key())); ok {
		return fmt.Errorf("duplicate Spark Connect server of %q", s.Owner())
	}
	b.t.servers.insert([]byte(s.Key()), s)
	return nil
}

// checkUserServers verifies that each record leads only to an active driver of its own user, and that no user has
// two default servers.
func (c *checker) checkUserServers() {
	hasSaved := map[string]bool{}
	c.s.servers.walk(nil, func(s *model.UserServer) bool {
		if s.Saved {
			if hasSaved[s.Owner()] || len(s.Properties) == 0 {
				c.bad("Spark Connect server of %q: saved twice, or without properties", s.Owner())
			}
			hasSaved[s.Owner()] = true
		}
		d, ok := c.s.job(s.Driver)
		sameOwner := ok && d.Principal == s.User && d.Verified == s.Verified
		switch {
		case s.Driver == "" && s.Saved:
		case !sameOwner || d.State.Terminal() || d.HistoryOf != s.HistoryOf:
			c.bad("Spark Connect server of %q: %q is not an active driver of that user", s.Owner(), s.Driver)
		}
		return true
	})
}

// ConnectServers returns the records of the user with the given model.QualifiedName.
func (v *View) ConnectServers(owner string) (servers ConnectServers) {
	v.s.servers.walk([]byte(model.ConnectServerPrefix(owner)), func(s *model.UserServer) bool {
		if s.Owner() == owner {
			servers = append(servers, s)
		}
		return true
	})
	return servers
}

// UserServer returns the record with the given key.
func (v *View) UserServer(key string) (*model.UserServer, bool) {
	return v.s.servers.get([]byte(key))
}

// UserServers visits the records by owner until visit returns false.
func (v *View) UserServers(visit func(*model.UserServer) bool) { v.s.servers.walk(nil, visit) }

func historyServersPrefix(owner string) []byte { return []byte(model.HistoryServerKey(owner, "app-")) }

// CountHistoryServers counts the History Servers of the user with the given model.QualifiedName.
func (v *View) CountHistoryServers(owner string) (n int) {
	v.s.servers.walk(historyServersPrefix(owner), func(*model.UserServer) bool { n++; return true })
	return n
}

func tooManyHistoryServers(user string) error {
	return reject(model.RejectTooMany, "%s has %d History Servers, which is the limit: one must become idle",
		user, model.MaxHistoryServers)
}

// CheckHistoryServer returns an error if the owner's limits leave no room for a History Server of rec. A waiting
// page retries every second, and must not write a Raft entry each time.
func (v *View) CheckHistoryServer(rec *model.HistoryRecord, spec model.JobSpec) error {
	owner := model.QualifiedName(rec.Principal, rec.Verified)
	if s, ok := v.UserServer(model.HistoryServerKey(owner, rec.ID)); ok {
		if d, ok := v.Job(s.Driver); ok && !d.Killing {
			return nil
		}
	}
	if v.CountHistoryServers(owner) >= model.MaxHistoryServers {
		return tooManyHistoryServers(rec.Principal)
	}
	d := &model.Job{Principal: rec.Principal, Verified: rec.Verified, Spec: spec}
	return v.readOnly().checkQuota(d)
}
