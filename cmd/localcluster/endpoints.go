package localcluster

import (
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hearthd/hearth/internal/atomicfile"
)

// Endpoint files in a daemon's data directory. A killed daemon leaves them behind, so readers must
// check the PID.
const (
	// ListeningFile is written once a master has opened its listeners.
	ListeningFile = "listening.json"
	// ReadyFile is written once a master has joined a cluster with a leader, or once a worker can
	// start processes.
	ReadyFile = "ready.json"
)

const maxEndpointsBytes = 64 << 10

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

// WriteEndpoints atomically writes e to the named file in dataDir.
func WriteEndpoints(dataDir, name string, e Endpoints) error {
	return WriteJSON(filepath.Join(dataDir, name), e)
}

// ReadEndpoints reads the named file in dataDir. It returns fs.ErrNotExist if the file is missing
// or was not written by process pid.
func ReadEndpoints(dataDir, name string, pid int) (Endpoints, error) {
	var e Endpoints
	path := filepath.Join(dataDir, name)
	if err := ReadJSON(path, &e); err != nil {
		return Endpoints{}, err
	}
	if e.PID != pid {
		return Endpoints{}, fmt.Errorf("%s belongs to process %d: %w", path, e.PID, fs.ErrNotExist)
	}
	return e, nil
}

// RemoveEndpoints removes the endpoint files written by the calling process.
func RemoveEndpoints(dataDir string) {
	for _, name := range []string{ReadyFile, ListeningFile} {
		if _, err := ReadEndpoints(dataDir, name, os.Getpid()); err == nil {
			_ = os.Remove(filepath.Join(dataDir, name)) // readers detect stale files by PID
		}
	}
}

// WriteJSON atomically writes v to a private file.
func WriteJSON(path string, v any) error {
	data, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return atomicfile.Write(path, append(data, '\n'), 0o600)
}

// ReadJSON decodes a small JSON file into v.
func ReadJSON(path string, v any) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	data, err := io.ReadAll(io.LimitReader(f, maxEndpointsBytes))
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	if err := json.Unmarshal(data, v); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}
