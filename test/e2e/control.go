//go:build e2e

package e2e

import "testing"

// Control runs a `hearth worker` subcommand against w's data directory.
func (c *Cluster) Control(t testing.TB, w *Node, subcommand string, more ...string) Result {
	t.Helper()
	args := append([]string{"worker", subcommand, "--data-dir", c.DataDir(w)}, more...)
	return StartBinary(t, c.Binary, nil, "", args...).Wait(t)
}

// WorkerStatus is the output of `hearth worker status -o json`.
type WorkerStatus struct {
	ID          string `json:"id"`
	Incarnation uint64 `json:"incarnation"`
	Cluster     string `json:"cluster_id"`
	Foreign     string `json:"foreign_cluster_id"`
	Term        uint64 `json:"term"`
	Archiving   bool   `json:"archiving"`
	Process     struct {
		PID int `json:"pid"`
	} `json:"process"`
	Recovered struct {
		Adopted int `json:"adopted"`
		Ended   int `json:"exited_while_down"`
	} `json:"recovered"`
}

// WorkerStatus runs hearth worker status, which must exit with code.
func (c *Cluster) WorkerStatus(t testing.TB, w *Node, code int) (s WorkerStatus) {
	t.Helper()
	c.Control(t, w, "status", "-o", "json").WantCode(t, code).Decode(t, &s)
	return s
}
