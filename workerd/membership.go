//go:build linux

package workerd

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/model"
)

// membership connects gossip to the session. It discovers masters, reports failed ones so that the
// session reconnects sooner, and publishes the worker's tags.
type membership struct {
	log    hclog.Logger
	gossip *gossip.Gossip
	finder *client.LeaderFinder
	// suspect is called with the gRPC address of each failed master.
	suspect func(addr string)
	// restarting reports whether the worker is exiting for a planned restart.
	restarting func() bool

	tagsMu          sync.Mutex
	tags            gossip.Tags
	identityChanged chan struct{} // capacity 1
}

func newMembership(
	log hclog.Logger, g *gossip.Gossip, finder *client.LeaderFinder,
	suspect func(addr string), restarting func() bool, tags gossip.Tags,
) *membership {
	return &membership{
		log: log, gossip: g, finder: finder, suspect: suspect, restarting: restarting, tags: tags,
		identityChanged: make(chan struct{}, 1),
	}
}

// publishIdentity updates the cluster and incarnation tags. It never blocks.
func (m *membership) publishIdentity(cluster model.ClusterIdentity, incarnation uint64) {
	m.tagsMu.Lock()
	same := m.tags.Cluster == cluster && m.tags.Incarnation == incarnation
	m.tags.Cluster, m.tags.Incarnation = cluster, incarnation
	m.tagsMu.Unlock()
	if same {
		return
	}
	select {
	case m.identityChanged <- struct{}{}:
	default:
	}
}

// masterHTTPAddrs returns the web addresses of the masters that gossip reports as alive. Tags
// are self-reported, so it accepts only the hosts in trusted, the masters' gRPC addresses.
func (m *membership) masterHTTPAddrs(trusted []string) []string {
	var addrs []string
	for _, mb := range m.gossip.Masters() {
		sameHost := func(addr string) bool { return model.SparkHost(addr) == model.SparkHost(mb.Tags.HTTPAddr) }
		if mb.Status == gossip.StatusAlive && slices.ContainsFunc(trusted, sameHost) {
			addrs = append(addrs, mb.Tags.HTTPAddr)
		}
	}
	return addrs
}

// run gossips until ctx is canceled and then leaves the pool, except in a planned restart.
func (m *membership) run(ctx context.Context) error {
	var parts sync.WaitGroup
	inner, cancel := context.WithCancel(ctx)
	parts.Go(func() { m.watch(inner) })
	parts.Go(func() { m.publishTags(inner) })
	err := m.gossip.Run(ctx)
	cancel()
	if err == nil && !m.restarting() {
		leave, stop := context.WithTimeout(context.WithoutCancel(ctx), gossipLeaveTimeout)
		if err := m.gossip.Leave(leave); err != nil {
			m.log.Warn("failed to leave gossip; peers will report this worker as failed", "err", err)
		}
		stop()
	}
	err = errors.Join(err, m.gossip.Close())
	parts.Wait()
	return err
}

// watch handles membership events for masters. Existing members arrive as join events.
func (m *membership) watch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case ev, ok := <-m.gossip.Events():
			if !ok {
				return
			}
			if ev.Member.Role != gossip.RoleMaster || ev.Member.Tags.GRPCAddr == "" {
				continue
			}
			switch ev.Kind {
			case gossip.MemberJoin, gossip.MemberUpdated:
				m.finder.AddSeeds([]string{ev.Member.Tags.GRPCAddr})
			case gossip.MemberFailed, gossip.MemberLeft:
				m.suspect(ev.Member.Tags.GRPCAddr)
			case gossip.MemberReaped:
			}
		}
	}
}

// publishTags broadcasts tag changes. It has its own goroutine because SetTags can block.
func (m *membership) publishTags(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.identityChanged:
		}
		m.tagsMu.Lock()
		tags := m.tags
		m.tagsMu.Unlock()
		if err := m.gossip.SetTags(tags); err != nil && !errors.Is(err, gossip.ErrStopped) {
			m.log.Warn("failed to update gossip tags", "err", err)
		}
	}
}
