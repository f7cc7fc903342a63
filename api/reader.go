package api

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
)

// Hidden replaces text that a Reader may not see.
const Hidden = "(hidden: no read access)"

// Reader is the user for whom a view is built. Only the owner of an application or driver, operators
// and groups with a grant may see its command line, logs and Spark UI. The same holds for its reasons,
// which quote stderr, program names and artifact URLs. The zero Reader sees none of these.
type Reader struct {
	Principal string
	Role      model.Role
	// OnlyDriver restricts the credential of a cluster-mode driver to that driver and its applications.
	OnlyDriver model.DriverID
	// Unverified is set if the client declared Principal. Such a name owns nothing.
	Unverified bool
	// Credential and From are for the audit log; see AuditLine.
	Credential, From string
	// ExpiresInMs is the remaining lifetime of a token that expires soon, and otherwise 0.
	ExpiresInMs int64
	// Groups may be nil. It is consulted on every check, so a change also applies to requests in flight.
	Groups Groups
}

// Groups looks up grants in the current state. It must be safe for concurrent use, and must not block.
type Groups interface {
	// Granted is model.Settings.Granted.
	Granted(user string, access model.Access, work model.Tenant) bool
}

// Ownership says whom an application or driver belongs to.
type Ownership struct {
	User   string
	Driver model.DriverID // the driver itself, or the cluster-mode driver of an application, if any
	Queue  string
}

// OwnershipOf returns the owner of an application.
func OwnershipOf(a *model.Job) Ownership {
	return Ownership{a.Spec.User, a.Spec.Driver, a.Spec.QueueName()}
}

// DriverOwner returns the owner of a driver.
func DriverOwner(d *model.Driver) Ownership { return Ownership{d.Spec.User, d.ID, d.Spec.QueueName()} }

// RecordOwnership returns the owner of a record in the history.
func RecordOwnership(rec *model.HistoryRecord) Ownership {
	if model.IsDriver(rec.ID) {
		return Ownership{rec.User, model.DriverID(rec.ID), rec.Queue}
	}
	return Ownership{rec.User, rec.Driver, rec.Queue}
}

// Ownership returns the application's owner.
func (v JobView) Ownership() Ownership { return Ownership{v.User, v.Driver, v.Queue} }

// Ownership returns the driver's owner.
func (v DriverView) Ownership() Ownership { return Ownership{v.User, v.ID, v.Queue} }

// Sees reports whether r may see the logs, reasons, command line and Spark UI of owner's work.
func (r Reader) Sees(owner Ownership) bool {
	return r.Owns(owner) || r.granted(model.AccessRead, owner)
}

// MayKill reports whether to offer r a kill button. The FSM authorizes the kill itself.
func (r Reader) MayKill(owner Ownership) bool {
	permitted := r.Owns(owner) || r.granted(model.AccessKill, owner)
	return r.Role.Includes(model.RoleSubmitter) && permitted
}

// MayStart reports whether to offer r the buttons that rerun a job, or run or change a schedule. No grant includes
// them. The FSM authorizes the request itself.
func (r Reader) MayStart(owner Ownership) bool {
	return r.Role.Includes(model.RoleSubmitter) && r.OnlyDriver == "" && r.Owns(owner)
}

// granted ignores the groups of workers, drivers and unverified names.
func (r Reader) granted(access model.Access, owner Ownership) bool {
	verifiedUser := r.Role != model.RoleNone && r.OnlyDriver == "" && !r.Unverified
	return r.Groups != nil && verifiedUser &&
		r.Groups.Granted(r.Principal, access, model.Tenant{Queue: owner.Queue, User: owner.User})
}

// Owns reports whether r is the owner or an operator. Only they may see properties and environments.
func (r Reader) Owns(owner Ownership) bool {
	switch {
	case r.Role == model.RoleOperator:
		return true
	case r.Role == model.RoleNone, owner.User == "", r.Principal != owner.User:
		return false
	case r.OnlyDriver != "":
		return r.OnlyDriver == owner.Driver
	}
	return !r.Unverified
}

// Check returns an error that wraps ErrRejected unless r may see the private data of owner.
// what names that data.
func (r Reader) Check(what string, owner Ownership) error {
	if r.Sees(owner) {
		return nil
	}
	if r.OnlyDriver != "" {
		return fmt.Errorf("%w: the credential of %s covers only that driver and its applications, not %s: "+
			"use an access token",
			model.ErrRejected, r.OnlyDriver, what)
	}
	return fmt.Errorf("%w: only the owner (%q), operators and groups with a grant may read %s: "+
		"ask an operator for access",
		model.ErrRejected, owner.User, what)
}

// Reason returns a reason that concerns the work of owner, or Hidden. An empty reason stays
// empty.
func (r Reader) Reason(owner Ownership, reason string) string {
	if reason == "" || r.Sees(owner) {
		return reason
	}
	return Hidden
}

// Job returns v without what r may not see. It does not modify v's executors.
func (r Reader) Job(v JobView) JobView {
	owner := v.Ownership()
	v.Reason, v.Executors = r.Reason(owner, v.Reason), r.executors(owner, v.Executors)
	if !r.Sees(owner) {
		v.UIURL, v.HistoryURL = "", ""
		if v.ClusterDriver != nil {
			v.ClusterDriver = new(r.Driver(*v.ClusterDriver))
		}
	}
	return v
}

// Driver returns v without what r may not see. It does not modify v's attempts.
func (r Reader) Driver(v DriverView) DriverView {
	owner := v.Ownership()
	v.Reason, v.Attempts = r.Reason(owner, v.Reason), r.executors(owner, v.Attempts)
	if !r.Sees(owner) {
		v.MainClass, v.HistoryURL = Hidden, ""
		if len(v.Command) > 0 {
			v.Command = []string{Hidden}
		}
	}
	return v
}

// Executor returns v without the reason and the links to logs, unless r may see them.
func (r Reader) Executor(owner Ownership, v ExecutorView) ExecutorView {
	if !r.Sees(owner) {
		v.Reason, v.StdoutPath, v.StderrPath = r.Reason(owner, v.Reason), "", ""
	}
	return v
}

func (r Reader) executors(owner Ownership, list []ExecutorView) []ExecutorView {
	if len(list) == 0 || r.Sees(owner) {
		return list
	}
	list = slices.Clone(list)
	for i := range list {
		list[i] = r.Executor(owner, list[i])
	}
	return list
}
