package model

import "strings"

// Outcomes of audited calls.
const (
	AuditOK      = "ok"
	AuditRefused = "refused"
)

// CredentialCertificate is the credential of a caller that a TLS certificate has authenticated.
const CredentialCertificate = "certificate"

// AuditLine records a mutating or denied call. Its strings are limited by MaxNameBytes and
// MaxReasonBytes.
type AuditLine struct {
	Index      uint64
	Wall       int64  // ms since 1970; time of the first call if Count > 1
	Principal  string // caller's identity
	Credential string // token ID, "certificate", or empty if unauthenticated
	From       string // caller's host; empty for a master's own actions
	Action     string // such as "submit job"
	Object     string // ID of the affected object
	Outcome    string // AuditOK or AuditRefused
	Reason     string // why the call was denied
	// Count is the number of identical calls merged into this line. Zero means 1.
	Count int64
}

// Credentials of a job that Hearth has submitted in its verified owner's name.
const (
	CredentialRerun    = "rerun"
	CredentialSchedule = "schedule"
)

// Refused reports whether the line records denied calls.
func (l *AuditLine) Refused() bool { return l.Outcome == AuditRefused }

// Owner names whose share of the audit log the line uses. Clients without a credential have one share together,
// because each can declare any name. A user's drivers have their own, because the user's name may be declared too.
func (l *AuditLine) Owner() string {
	switch {
	case IsTokenID(l.Credential), l.Credential == CredentialCertificate:
		return "user " + l.Principal
	case IsDriver(JobID(l.Credential)):
		return "drivers of " + l.Principal
	case l.Credential == CredentialRerun, l.Credential == CredentialSchedule:
		return "runs of " + l.Principal
	case l.Credential == "" && l.From == "":
		return "masters"
	}
	return "anonymous"
}

// About reports whether the line is about the application or one of its
// executors.
func (l *AuditLine) About(app JobID) bool {
	return l.Object == string(app) || strings.HasPrefix(l.Object, string(app)+"/")
}
