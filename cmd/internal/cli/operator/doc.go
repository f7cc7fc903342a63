// Package operator implements `hearth operator`: Raft, gossip, snapshots, upgrades, the CA, the key of secrets, the
// audit log and the simulator. Its subcommand token is in package user, and recover is in package daemon.
package operator
