// Package endpoint implements the master's request-response gRPC services and the data source of the web
// UI. Writes go through a Committer and reads through Views. Package rpc has already authorized
// each call and forwarded it to the leader where necessary.
package endpoint
