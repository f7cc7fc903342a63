// Package account lets a root worker run each process under the Unix account of its owner (ADR 0027).
//
// Accounts looks an owner up in the name service (nss.go), or allocates a UID and a home for one who
// has no account (uids.go, etc.go). It also decides what such a process inherits (environ.go) and
// sees (sandbox.go), and verifies that no job can replace the worker's files (trust.go). Account acts
// with one user's permissions. A nil *Accounts or *Account stands for the worker's own user.
//
// Unverified work has no authenticated owner, and shares one account. "Job" means any user process here.
package account
