// Package wire defines the messages between Hearth's own processes: the sessions of workers and drivers
// with the leader, the stream between an executor and its driver, and the calls between masters.
//
// The types are plain structs. Package rpc/convert maps them to protobuf, and package rpc carries them.
package wire
