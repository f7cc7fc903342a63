// Package demo implements `hearth demo`. It starts a local cluster, runs a word count on it, kills
// the leader and a worker midway, and verifies the result.
//
// The demo uses only public interfaces: the hearth command, signals and package client.
package demo
