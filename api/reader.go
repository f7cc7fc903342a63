package api

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
)

// Hidden replaces text that a Reader may not see.
const Hidden = "(hidden: no read access)"

// Reader is the user for whom a view is built. Only the owner of a job, operators
// and groups with a grant may see its command line, logs and Spark UI. The same holds for its reasons,
// which quote stderr, program names and artifact URLs. The zero Reader sees none of these.
type Reader struct {
	Principal string
	Role      model.Role
	// OnlyDriver restricts the credential of a cluster-mode driver to that driver and its applications.
	OnlyDriver model.JobID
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

// Ownership says whom a job or a schedule belongs to, and so who may read or change it.
type Ownership struct {
	User   string
	Driver model.JobID // the driver itself, or the cluster-mode driver of an application, if any
	Queue  string
}

// OwnershipOf returns the Ownership of a job.
func OwnershipOf(j *model.Job) Ownership {
	if j.IsDriver() {
		return Ownership{j.Spec.User, j.ID, j.Spec.QueueName()}
	}
	return Ownership{j.Spec.User, j.Spec.Driver, j.Spec.QueueName()}
}

// RecordOwnership is OwnershipOf for a record in the history.
func RecordOwnership(rec *model.HistoryRecord) Ownership {
	if model.IsDriver(rec.ID) {
		return Ownership{rec.User, rec.ID, rec.Queue}
	}
	return Ownership{rec.User, rec.Driver, rec.Queue}
}

// Ownership is OwnershipOf for the view.
func (v JobView) Ownership() Ownership {
	if v.Driver != nil {
		return Ownership{v.User, v.ID, v.Queue}
	}
	return Ownership{v.User, v.Parent, v.Queue}
}

// Sees reports whether r may see the logs, reasons, command line and Spark UI of a job.
func (r Reader) Sees(job Ownership) bool {
	return r.Owns(job) || r.granted(model.AccessRead, job)
}

// MayKill reports whether to offer r a kill button. The FSM authorizes the kill itself.
func (r Reader) MayKill(job Ownership) bool {
	permitted := r.Owns(job) || r.granted(model.AccessKill, job)
	return r.Role.Includes(model.RoleSubmitter) && permitted
}

// MayStart reports whether to offer r the buttons that rerun a job or delete a schedule. No grant includes
// them. The FSM authorizes the request itself.
func (r Reader) MayStart(job Ownership) bool {
	return r.Role.Includes(model.RoleSubmitter) && r.OnlyDriver == "" && r.Owns(job)
}

// MayRun is like MayStart for the buttons that run, pause or resume a schedule.
func (r Reader) MayRun(schedule Ownership) bool {
	granted := r.Role.Includes(model.RoleSubmitter) && r.granted(model.AccessRun, schedule)
	return granted || r.MayStart(schedule)
}

// granted ignores the groups of workers, drivers and unverified names.
func (r Reader) granted(access model.Access, job Ownership) bool {
	verifiedUser := r.Role != model.RoleNone && r.OnlyDriver == "" && !r.Unverified
	return r.Groups != nil && verifiedUser &&
		r.Groups.Granted(r.Principal, access, model.Tenant{Queue: job.Queue, User: job.User})
}

// Owns reports whether r is the owner or an operator. Only they may see properties and environments.
func (r Reader) Owns(job Ownership) bool {
	switch {
	case r.Role == model.RoleOperator:
		return true
	case r.Role == model.RoleNone, job.User == "", r.Principal != job.User:
		return false
	case r.OnlyDriver != "":
		return r.OnlyDriver == job.Driver
	}
	return !r.Unverified
}

// Check returns an error that wraps ErrRejected unless r may see the private data of a job.
// what names that data.
func (r Reader) Check(what string, job Ownership) error {
	if r.Sees(job) {
		return nil
	}
	if r.OnlyDriver != "" {
		return fmt.Errorf("%w: the credential of %s covers only that driver and its applications, not %s: "+
			"pass an access token with --token-file",
			model.ErrRejected, r.OnlyDriver, what)
	}
	return fmt.Errorf("%w: only the owner (%q), operators and groups with a grant may read %s: "+
		"ask an operator for access",
		model.ErrRejected, job.User, what)
}

// Reason returns a reason that concerns a job, or Hidden. An empty reason stays
// empty.
func (r Reader) Reason(job Ownership, reason string) string {
	if reason == "" || r.Sees(job) {
		return reason
	}
	return Hidden
}

// Job returns v without what r may not see. It modifies nothing that v points to. v.Wait must have been built for r,
// because its text may quote a reason.
func (r Reader) Job(v JobView) JobView {
	job := v.Ownership()
	if r.Sees(job) {
		return v
	}
	v.Reason, v.UIURL, v.HistoryURL = r.Reason(job, v.Reason), "", ""
	v.Attempts, v.Executors = r.executors(job, v.Attempts), r.executors(job, v.Executors)
	if v.Driver != nil {
		driver := *v.Driver
		driver.MainClass = Hidden
		if len(driver.Command) > 0 {
			driver.Command = []string{Hidden}
		}
		v.Driver = &driver
	}
	return v
}

// Executor returns v without the reason and the links to logs, unless r may see them.
func (r Reader) Executor(job Ownership, v ExecutorView) ExecutorView {
	if !r.Sees(job) {
		v.Reason, v.StdoutPath, v.StderrPath = r.Reason(job, v.Reason), "", ""
	}
	return v
}

func (r Reader) executors(job Ownership, list []ExecutorView) []ExecutorView {
	list = slices.Clone(list)
	for i := range list {
		list[i] = r.Executor(job, list[i])
	}
	return list
}
