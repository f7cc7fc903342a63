//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/rpc"
)

// Monitor polls each master's Raft status over cached connections.
type Monitor struct {
	conns map[string]*rpc.Conn // by address
}

// NewMonitor returns a Monitor whose connections close when the test ends.
func NewMonitor(t testing.TB) *Monitor {
	e := &Monitor{conns: map[string]*rpc.Conn{}}
	t.Cleanup(func() {
		for _, conn := range e.conns {
			_ = conn.Close() // nothing is in flight
		}
	})
	return e
}

// To returns the connection to one master.
func (e *Monitor) To(t testing.TB, m *Node) *rpc.Conn {
	t.Helper()
	if conn := e.conns[m.GRPC]; conn != nil {
		return conn
	}
	conn, err := m.Of.Access.Dial(m.GRPC, "e2e")
	if err != nil {
		t.Fatal(err)
	}
	e.conns[m.GRPC] = conn
	return conn
}

// Status returns the staleness that m reports.
func (e *Monitor) Status(t testing.TB, m *Node) (api.Staleness, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return rpc.ClusterClient(e.To(t, m)).Staleness(ctx)
}

// AwaitHealthy waits until all masters follow the same leader and have caught up with it, so that
// the cluster can lose any one of them.
func (e *Monitor) AwaitHealthy(t testing.TB, c *Cluster) (leader *Node, found api.Staleness) {
	t.Helper()
	Eventually(t, SettleWithin, "all masters follow one leader", func() string {
		outputs := make([]api.Staleness, len(c.Masters))
		for n, m := range c.Masters {
			var err error
			if outputs[n], err = e.Status(t, m); err != nil {
				return fmt.Sprintf("%s: %v", m.Name, err)
			}
			if string(outputs[n].Leader) == m.ID && outputs[n].Term > found.Term {
				leader, found = m, outputs[n]
			}
		}
		if leader == nil {
			return "no master leads"
		}
		for n, s := range outputs {
			if s.Leader != found.Leader || s.Term != found.Term || s.AppliedIndex < found.AppliedIndex {
				return fmt.Sprintf("%s follows %q of term %d at index %d; %s led term %d at %d",
					c.Masters[n].Name, s.Leader, s.Term, s.AppliedIndex, leader.Name, found.Term, found.AppliedIndex)
			}
		}
		return ""
	})
	return leader, found
}

// Others returns all masters except one.
func (c *Cluster) Others(but *Node) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Masters), func(m *Node) bool { return m == but })
}

// GRPCAddrs returns the gRPC address of each node.
func GRPCAddrs(nodes []*Node) []string {
	var out []string
	for _, n := range nodes {
		out = append(out, n.GRPC)
	}
	return out
}
