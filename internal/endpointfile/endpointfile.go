package endpointfile

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hearthd/hearth/internal/jsonfile"
)

// Endpoint files in a daemon's data directory. A killed daemon leaves them behind, so readers must
// check the PID.
const (
	// Listening is written once a master has opened its listeners.
	Listening = "listening.json"
	// Ready is written once a master has joined a cluster with a leader, or once a worker can
	// start processes.
	Ready = "ready.json"
)

// Endpoints are the identity and host:port addresses of a daemon.
type Endpoints struct {
	ID   string `json:"id"`
	PID  int    `json:"pid"`
	GRPC string `json:"grpc"`
	Raft string `json:"raft,omitempty"` // masters only
	Serf string `json:"serf"`
	HTTP string `json:"http"`
	// Spark and SparkREST are a master's Spark RPC and REST addresses, or empty if closed.
	Spark     string `json:"spark,omitempty"`
	SparkREST string `json:"spark_rest,omitempty"`
	// SparkConnect is the address for sc:// URLs, or empty if Spark Connect is off.
	SparkConnect string `json:"spark_connect,omitempty"`
	// SparkProxy is the address of the reverse proxy for Spark's UIs, if it has a port of its own.
	SparkProxy string `json:"spark_proxy,omitempty"`
}

// Write atomically writes e to the named file in dataDir.
func Write(dataDir, name string, e Endpoints) error {
	return jsonfile.Write(filepath.Join(dataDir, name), e)
}

// Read reads the named file in dataDir. It returns fs.ErrNotExist if the file is missing
// or was not written by process pid.
func Read(dataDir, name string, pid int) (Endpoints, error) {
	var e Endpoints
	path := filepath.Join(dataDir, name)
	if err := jsonfile.Read(path, &e); err != nil {
		return Endpoints{}, err
	}
	if e.PID != pid {
		return Endpoints{}, fmt.Errorf("%s belongs to process %d: %w", path, e.PID, fs.ErrNotExist)
	}
	return e, nil
}

// Remove removes the endpoint files written by the calling process.
func Remove(dataDir string) {
	for _, name := range []string{Ready, Listening} {
		if _, err := Read(dataDir, name, os.Getpid()); err == nil {
			_ = os.Remove(filepath.Join(dataDir, name)) // readers detect stale files by PID
		}
	}
}
