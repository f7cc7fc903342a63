// Package client is the Go API of a Hearth cluster. It submits jobs and services, follows their state
// and logs, and administers the cluster. See the examples and README.md.
//
// A Client discovers the leader, fails over between masters and retries each write under one
// request ID until the outcome is known. A DriverSession streams executor updates to a driver.
// Requests and responses are in package api, and specs, states and errors in package model.
package client
