package membership

import (
	"sync/atomic"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/model"
)

// endpoints holds a master's ID, addresses, version and name.
type endpoints struct {
	id                                     model.MasterID
	grpc, raft, http, spark, version, name string
}

func endpointsOf(r model.Master) endpoints {
	return endpoints{r.ID, r.GRPCAddr, r.RaftAddr, r.HTTPAddr, r.SparkAddr, r.Version, r.Name}
}

// claimOf returns the unverified endpoints in a member's gossip tags.
func claimOf(mb gossip.Member) endpoints {
	return endpoints{
		id:      model.MasterID(mb.ID),
		grpc:    mb.Tags.GRPCAddr,
		raft:    mb.Tags.RaftAddr,
		http:    mb.Tags.HTTPAddr,
		spark:   mb.Tags.SparkAddr,
		version: mb.Tags.Version,
		name:    mb.Tags.Name,
	}
}

// Directory resolves master IDs to addresses, preferring authenticated gossip over the replicated
// records. Lookups take no lock, because the Raft transport makes one per message.
type Directory struct {
	Local *Local
	View  func() *fsm.View

	verified atomic.Pointer[map[model.MasterID]endpoints]
}

// lookup returns a master's verified gossip addresses.
func (d *Directory) lookup(id model.MasterID) (endpoints, bool) {
	dir := d.verified.Load()
	if dir == nil {
		return endpoints{}, false
	}
	p, ok := (*dir)[id]
	return p, ok
}

// RaftAddr returns a master's Raft address.
func (d *Directory) RaftAddr(id model.MasterID) (string, bool) {
	if p, ok := d.lookup(id); ok && p.raft != "" {
		return p.raft, true
	}
	if rec, ok := d.View().Master(id); ok && rec.RaftAddr != "" {
		return rec.RaftAddr, true
	}
	return "", false
}

// GRPCAddr returns a master's gRPC address, or "" if it is unknown.
func (d *Directory) GRPCAddr(id model.MasterID) string {
	if id == d.Local.Record.ID {
		return d.Local.Record.GRPCAddr
	}
	if p, ok := d.lookup(id); ok && p.grpc != "" {
		return p.grpc
	}
	if rec, ok := d.View().Master(id); ok {
		return rec.GRPCAddr
	}
	return ""
}

// Ports returns the addresses that fast failover probes to detect a crashed master.
func (d *Directory) Ports(id model.MasterID) (raft, grpc string, ok bool) {
	raft, ok = d.RaftAddr(id)
	grpc = d.GRPCAddr(id)
	return raft, grpc, ok && grpc != ""
}
