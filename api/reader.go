package api

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
)

// Hidden replaces text that a Reader may not see.
const Hidden = "(hidden: owner and operators only)"

// Reader is the user for whom a view is built. Only the owner of an application or driver and
// operators may see its command line, logs and Spark UI. The same holds for its reasons, which quote
// stderr, program names and artifact URLs. The zero Reader sees none of these.
type Reader struct {
	Principal string
	Role      model.Role
	// Credential and From are for the audit log; see AuditLine.
	Credential, From string
	// ExpiresInMs is the remaining lifetime of a token that expires soon, and otherwise 0.
	ExpiresInMs int64
}

// Sees reports whether r may see the private data of the user owner.
func (r Reader) Sees(owner string) bool {
	return r.Role == model.RoleOperator || r.Role != model.RoleNone && owner != "" && r.Principal == owner
}

// Check returns an error that wraps ErrRejected unless r may see the private data of the user owner.
// what names that data.
func (r Reader) Check(what, owner string) error {
	if r.Sees(owner) {
		return nil
	}
	return fmt.Errorf("%w: only the owner (%q) and operators may read %s: ask one of them", model.ErrRejected, owner, what)
}

// Reason returns a reason that concerns the work of the user owner, or Hidden. An empty reason stays
// empty.
func (r Reader) Reason(owner, reason string) string {
	if reason == "" || r.Sees(owner) {
		return reason
	}
	return Hidden
}

// App returns v without what r may not see. It does not modify v's executors.
func (r Reader) App(v AppView) AppView {
	v.Reason, v.Executors = r.Reason(v.User, v.Reason), r.executors(v.User, v.Executors)
	return v
}

// Driver returns v without what r may not see. It does not modify v's attempts.
func (r Reader) Driver(v DriverView) DriverView {
	v.Reason, v.Attempts = r.Reason(v.User, v.Reason), r.executors(v.User, v.Attempts)
	if !r.Sees(v.User) {
		v.Command = []string{Hidden}
	}
	return v
}

func (r Reader) executors(owner string, list []ExecutorView) []ExecutorView {
	if r.Sees(owner) {
		return list
	}
	list = slices.Clone(list)
	for i := range list {
		list[i].Reason = r.Reason(owner, list[i].Reason)
	}
	return list
}
