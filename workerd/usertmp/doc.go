// Package usertmp keeps the /tmp and /var/tmp that all sandboxes of one owner share on a worker. Their
// files outlive the processes, and are removed after a week without use or when the volume is full.
package usertmp
