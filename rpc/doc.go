// Package rpc provides Hearth's gRPC servers and clients.
//
// Each service has one file with its Go interface, server adapter and client adapter. The
// interfaces use the types of model, api and wire, so other packages never see protobuf; package
// convert translates. The table in methods.go defines how each method is routed and who may call it;
// package auth enforces the latter. Errors keep their model sentinels across the wire (errors.go).
//
// A standby forwards leader-only calls (forward.go) and holds them during an election (hold.go).
// Every server also serves gRPC health and reflection.
//
// To add a method, see docs/internals/checklists/new-rpc.md.
package rpc
