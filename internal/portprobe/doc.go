// Package portprobe tells an open TCP port from a closed one and from a host that does not respond.
// A refused connection shows that the host is up, which a timeout does not.
package portprobe
