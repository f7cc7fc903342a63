// Package client is the Go API of a Hearth cluster. It submits jobs and services, follows their state
// and logs, and administers the cluster. See the examples and docs/go-client.md.
//
// A Client discovers the leader, fails over between masters and retries each write under one
// request ID until the outcome is known. A DriverSession streams executor updates to a driver.
// Request and response types are in package model.
package client
