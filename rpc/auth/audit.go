package auth

import (
	"errors"
	"path"
	"strings"

	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
)

// Audit records a call in the audit log: as successful if err is nil, otherwise as denied.
func (a Authorizer) Audit(c Caller, name string, req any, err error) {
	if a.Policy == nil {
		return
	}
	line := c.line(name, req)
	line.Outcome = model.AuditOK
	if err != nil {
		line.Outcome, line.Reason = model.AuditRefused, model.TrimReason(err.Error())
	}
	a.Policy.Note(line)
}

// IsDenial reports whether err is a deliberate rejection, as opposed to a transport failure, a
// redirect or a request that came after its job had ended.
func IsDenial(err error) bool {
	var rejected *model.RejectedError
	if errors.As(err, &rejected) {
		return rejected.Reason != model.RejectRequestExpired && rejected.Reason != model.RejectJobEnded
	}
	return errors.Is(err, model.ErrRejected) || errors.Is(err, model.ErrUnauthenticated)
}

// line returns an audit line without an outcome.
func (c Caller) line(name string, req any) model.AuditLine {
	return model.AuditLine{
		Principal: c.Principal, Credential: c.Credential, From: c.From,
		Action: actionOf(name), Object: HeaderValue(objectOf(req)), Count: 1,
	}
}

// actionOf converts a method name to an audit action, such as "kill job".
func actionOf(name string) string {
	var b strings.Builder
	for i, r := range path.Base(name) {
		if r >= 'A' && r <= 'Z' {
			if i > 0 {
				b.WriteByte(' ')
			}
			r += 'a' - 'A'
		}
		b.WriteRune(r)
	}
	if path.Base(name) == "Session" {
		return "open session at " + strings.TrimPrefix(path.Ext(path.Dir(name)), ".")
	}
	return b.String()
}

// objectOf returns the ID of the object that a request targets.
func objectOf(req any) string {
	switch r := req.(type) {
	case *pb.ChangeGossipKeysRequest:
		return strings.TrimSpace(r.GetAction() + " " + r.GetId())
	case interface{ GetJob() string }:
		return r.GetJob()
	case interface{ GetApp() string }:
		return r.GetApp()
	case interface{ GetId() string }:
		return r.GetId()
	case interface{ GetTo() string }:
		return r.GetTo()
	case interface{ GetName() string }:
		return r.GetName()
	}
	return ""
}
