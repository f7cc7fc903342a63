package fsm

import (
	"fmt"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// startUserServer submits a driver as the caller's Spark Connect server. If the caller already has
// one, it returns that or, for a restart, kills it. One command does both, so that a client's next
// request cannot start a server with the old properties in between.
func (t *tx) startUserServer(c *replogv1.Command, p *replogv1.StartUserServer) Result {
	spec := codec.SpecFromProto(p.GetSpec())
	if !spec.IsDriver() {
		return reject(model.RejectInvalid, "kind %.64q: a Spark Connect or History Server must be a driver", spec.Kind)
	}
	if p.GetHistoryOf() != "" {
		return t.startHistoryServer(c, model.JobID(p.GetHistoryOf()), spec)
	}
	next := codec.UserServerFromProto(&replogv1.UserServer{
		User: c.GetPrincipal(), Verified: t.verified(c), Properties: p.GetProperties(),
	})
	old, running := t.serverDriver(next.Owner())
	if running && !p.GetRestart() {
		// The spec is not used, but a refusal keeps a misplaced value of a secret out of the log.
		if res, ok := t.admitSecrets(c, spec.Secrets); !ok {
			return res
		}
		return Result{Job: old.ID}
	}
	if res, ok := t.admitConnectProperties(next); !ok {
		return res
	}
	if spec.Replace {
		return reject(model.RejectInvalid, "replace: a Spark Connect server cannot replace a job; remove the option")
	}
	res := t.submit(c, &model.Job{Spec: spec, Connect: true})
	if res.Rejection != model.RejectNone {
		return res
	}
	next.Driver = res.Job
	t.putUserServer(next)
	if running {
		t.kill(c, old, "replaced by "+string(next.Driver))
	}
	return res
}

// startHistoryServer returns the History Server of an application, which it submits for the application's
// owner if necessary. The command's principal is the viewer.
func (t *tx) startHistoryServer(c *replogv1.Command, app model.JobID, spec model.JobSpec) Result {
	rec, ok := t.history.get(rowKey(app))
	if !ok || rec.ID != app || rec.EventLog == nil {
		return reject(model.RejectUnknownJob, "the history has no application %.64q with an event log", app)
	}
	if t.removedSince(rec.Principal, app) {
		return reject(model.RejectUnknownJob, "application %s has no History Server, because %s",
			app, model.RemovedReason(rec.Principal))
	}
	next := &model.UserServer{User: rec.Principal, Verified: rec.Verified, HistoryOf: app}
	if old, running := t.serverDriver(next.Key()); running {
		return Result{Job: old.ID}
	}
	if len(t.servers.collect(historyServersPrefix(next.Owner()))) >= model.MaxHistoryServers {
		return tooManyHistoryServers(rec.Principal)
	}
	if err := spec.Validate(); err != nil {
		return reject(model.RejectInvalid, "%v", err)
	}
	d := &model.Job{Spec: spec, Principal: rec.Principal, Verified: rec.Verified, HistoryOf: app}
	if res, ok := t.admitAndAdd(c, d); !ok {
		return res
	}
	next.Driver = d.ID
	t.putUserServer(next)
	t.auditLine(c, "start History Server", string(app))
	return Result{Job: d.ID}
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
func (t *tx) admitConnectProperties(s *model.UserServer) (Result, bool) {
	bytes := 0
	for name, value := range s.Properties {
		if name != model.SparkRequirementsProperty { // the spec has its own limit for them
			bytes += len(name) + len(value)
		}
	}
	old, exists := t.servers.get([]byte(s.Key()))
	hadProperties := exists && len(old.Properties) > 0
	switch {
	case bytes > model.MaxConnectPropertyBytes:
		return reject(model.RejectInvalid,
			"the Spark properties have %d bytes, and the limit is %d: use --reset to remove the saved ones",
			bytes, model.MaxConnectPropertyBytes), false
	case len(s.Properties) > 0 && !hadProperties && t.servers.n >= model.MaxUserServers:
		return reject(model.RejectTooMany,
			"%d users have a Spark Connect server or saved properties, which is the limit: use the default properties",
			t.servers.n), false
	}
	return Result{}, true
}

// putUserServer replaces a user's record, or removes it if s holds nothing.
func (t *tx) putUserServer(s *model.UserServer) {
	t.servers.remove([]byte(s.Key()))
	if s.Driver != "" || len(s.Properties) > 0 {
		t.servers.insert([]byte(s.Key()), s)
	}
}

// releaseUserServer removes a job that ends from its owner's record, if it is there.
func (t *tx) releaseUserServer(d *model.Job) {
	if !d.IsUserServer() {
		return
	}
	key := model.ServerKey(model.QualifiedName(d.Principal, d.Verified), d.HistoryOf)
	if s, ok := t.servers.get([]byte(key)); ok && s.Driver == d.ID {
		stopped := *s
		stopped.Driver = ""
		t.putUserServer(&stopped)
	}
}

// removeConnectProperties removes what a verified user has saved. Properties can load code and hold keys, so
// they must not pass from a stolen token to its replacement, or to the next holder of a name.
func (t *tx) removeConnectProperties(c *replogv1.Command, user string) {
	if s, ok := t.servers.get([]byte(model.QualifiedName(user, true))); ok && len(s.Properties) > 0 {
		reset := *s
		reset.Properties = nil
		t.putUserServer(&reset)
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

// checkUserServers verifies that each record leads only to an active driver of its own user.
func (c *checker) checkUserServers() {
	c.s.servers.walk(nil, func(s *model.UserServer) bool {
		d, ok := c.s.job(s.Driver)
		sameOwner := ok && d.Principal == s.User && d.Verified == s.Verified
		switch {
		case s.Driver == "" && len(s.Properties) > 0:
		case !sameOwner || d.State.Terminal() || d.HistoryOf != s.HistoryOf:
			c.bad("Spark Connect server of %q: %q is not an active driver of that user", s.Owner(), s.Driver)
		}
		return true
	})
}

// UserServer returns the record with the given model.ServerKey.
func (v *View) UserServer(key string) (*model.UserServer, bool) {
	return v.s.servers.get([]byte(key))
}

// UserServers visits the records by owner until visit returns false.
func (v *View) UserServers(visit func(*model.UserServer) bool) { v.s.servers.walk(nil, visit) }

func historyServersPrefix(owner string) []byte { return []byte(model.ServerKey(owner, "app-")) }

// CountHistoryServers counts the History Servers of the user with the given model.QualifiedName.
func (v *View) CountHistoryServers(owner string) (n int) {
	v.s.servers.walk(historyServersPrefix(owner), func(*model.UserServer) bool { n++; return true })
	return n
}

func tooManyHistoryServers(user string) Result {
	return reject(model.RejectTooMany, "%s has %d History Servers, which is the limit: one must become idle",
		user, model.MaxHistoryServers)
}

// CheckHistoryServer returns an error if the owner's limits leave no room for a History Server of rec. A waiting
// page retries every second, and must not write a Raft entry each time.
func (v *View) CheckHistoryServer(rec *model.HistoryRecord, spec model.JobSpec) error {
	owner := model.QualifiedName(rec.Principal, rec.Verified)
	if s, ok := v.UserServer(model.ServerKey(owner, rec.ID)); ok {
		if d, ok := v.Job(s.Driver); ok && !d.Killing {
			return nil
		}
	}
	if v.CountHistoryServers(owner) >= model.MaxHistoryServers {
		return tooManyHistoryServers(rec.Principal).Err()
	}
	d := &model.Job{Principal: rec.Principal, Verified: rec.Verified, Spec: spec}
	res, _ := v.readOnly().checkQuota(d)
	return res.Err()
}
