// Package cluster implements the commands that show and shape a cluster: status, cluster, queue, settings, webhook,
// and worker list, drain and undrain. Package daemon has those that act on the daemons of this machine.
package cluster
