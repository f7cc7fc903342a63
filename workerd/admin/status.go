//go:build linux

package admin

import (
	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/supervisor"
)

const statusVersion = 1

// Status describes a worker. It is served at /json and on the control socket.
type Status struct {
	Version     int            `json:"version"`
	Worker      model.WorkerID `json:"id"`
	Incarnation uint64         `json:"incarnation"`
	// Process identifies the worker process.
	Process supervisor.Proc `json:"process"`
	// Cluster and Epoch identify the worker's cluster. They are zero before it first joins one.
	Cluster string `json:"cluster_id"`
	Epoch   uint64 `json:"epoch"`
	// ForeignCluster is the cluster of the masters that rejected this worker, if any.
	ForeignCluster string           `json:"foreign_cluster_id"`
	Term           uint64           `json:"term"`
	Leader         string           `json:"leader_grpc_address"` // "" without a session
	Ready          bool             `json:"ready"`
	Stopping       bool             `json:"stopping"`
	Restarting     bool             `json:"restarting"` // a planned restart is in progress
	Archiving      bool             `json:"archiving"`  // some output may not be in the log archive yet
	Recovered      Recovered        `json:"recovered"`
	Offer          StatusOffer      `json:"offer"`
	Executors      []StatusExecutor `json:"executors"`
	// HostUsed counts all processes on the host.
	HostUsed api.UsedView `json:"host_used"`
	// StatsFault says why some of HostUsed, or of the executors' Used, is absent.
	StatsFault string `json:"stats_fault"`
}

// Recovered counts the executors inherited from the previous worker process.
type Recovered struct {
	// Adopted executors were still running. Ended ones exited while the worker was down.
	Adopted int `json:"adopted"`
	Ended   int `json:"exited_while_down"`
}

// StatusOffer is the worker's capacity and addresses.
type StatusOffer struct {
	Cores     int               `json:"cores"`
	MemoryMiB int64             `json:"memory_mib"`
	Resources model.Resources   `json:"resources,omitempty"`
	Labels    map[string]string `json:"labels,omitempty"`
	GRPCAddr  string            `json:"grpc_address"`
	SerfAddr  string            `json:"serf_address"`
	HTTPAddr  string            `json:"http_address"`
}

// StatusExecutor is an executor that is running or whose exit is not yet acknowledged.
type StatusExecutor struct {
	ID    string              `json:"id"`
	State model.ExecutorState `json:"state"`
	PID   int                 `json:"pid"`
	// Cores and MemoryMiB are allocated. They are 0 once the process has exited.
	Cores     int          `json:"cores"`
	MemoryMiB int64        `json:"memory_mib"`
	Used      api.UsedView `json:"used"`
}

// NewStatusOffer converts an offer to its JSON form.
func NewStatusOffer(o model.Offer) StatusOffer {
	return StatusOffer{
		Cores: o.Cores, MemoryMiB: o.MemoryMiB, Resources: o.Resources, Labels: o.Labels,
		GRPCAddr: o.GRPCAddr, SerfAddr: o.SerfAddr, HTTPAddr: o.HTTPAddr,
	}
}
