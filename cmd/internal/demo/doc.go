// Package demo runs a whole cluster on one machine.
//
// Run implements `hearth demo`: it counts words, kills the leader and a worker midway, and verifies the result.
// RunDev implements `hearth dev`, whose cluster is for the user's own jobs and keeps its data.
//
// The package uses only public interfaces: the hearth command, signals and package client.
package demo
