package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/hearthd/hearth/internal/retry"
)

// ErrStopped is returned when gossip is not running.
var ErrStopped = errors.New("gossip has stopped")

// joinLoop joins the seeds with backoff until ctx is done. It continues after a success, because
// peers may have silently ignored this node's new address.
func (g *Gossip) joinLoop(ctx context.Context) {
	backoff, began := retry.New(FirstRejoinDelay, RejoinInterval), time.Now()
	var report joinReport
	for first := true; ; first = false {
		reached, err := g.contactSeeds(ctx)
		if ctx.Err() != nil {
			return
		}
		if first {
			close(g.tried)
		}
		report.log(g, reached, err)
		delay := backoff.Next()
		if delay >= MasterRejoinDelay && g.cfg.Tags.Role == RoleMaster && time.Since(began) < MasterRejoinFor {
			backoff = retry.New(MasterRejoinDelay, RejoinInterval)
			delay = backoff.Next()
		}
		// A join exchanges the whole member list with every seed. In a large pool, workers
		// therefore join rarely, and not all at once when a master is added.
		more := g.more
		if paced := g.Pace(delay); paced > delay && g.cfg.Tags.Role == RoleWorker {
			delay, more = paced, nil
		}
		// Jitter keeps nodes that started together from joining in lockstep.
		timer := time.NewTimer(retry.Jitter(delay, 0.2, g.cfg.Rand.Int63n))
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-timer.C:
		case <-more:
			timer.Stop()
			backoff.Reset()
		}
	}
}

// SeedsTried returns a channel that is closed once Run has tried each seed. The members of a reachable
// seed are known by then.
func (g *Gossip) SeedsTried() <-chan struct{} { return g.tried }

// AddSeeds adds join addresses, up to MaxSeeds in total. It triggers an immediate join, except
// on a worker that is already in a large pool.
func (g *Gossip) AddSeeds(addrs []string) {
	g.seedMu.Lock()
	defer g.seedMu.Unlock()
	added := false
	for _, a := range addrs {
		if a == "" || slices.Contains(g.seeds, a) || len(g.seeds) >= MaxSeeds {
			continue
		}
		g.seeds = append(g.seeds, a)
		added = true
	}
	if added {
		g.joinSoon()
	}
}

// joinSoon wakes joinLoop.
func (g *Gossip) joinSoon() {
	select {
	case g.more <- struct{}{}:
	default:
	}
}

// Merge exchanges member lists with the node at a host:port address, which merges its pool with this
// one. Unlike a seed, the address is not contacted again. Merge blocks for up to two StreamTimeouts
// per IP address.
func (g *Gossip) Merge(ctx context.Context, addr string) error {
	s, err := g.running()
	if err != nil {
		return err
	}
	resolved, err := g.seedAddrs(ctx, addr)
	for _, a := range resolved {
		if _, err = s.Memberlist().Join([]string{a.String()}); err == nil {
			// Pass the new members on to the seeds. A broadcast can miss a node, and that node would
			// never learn of a member that fails in the meantime.
			g.joinSoon()
			break
		}
	}
	return err
}

// Seeds returns the join addresses.
func (g *Gossip) Seeds() []string {
	g.seedMu.Lock()
	defer g.seedMu.Unlock()
	return slices.Clone(g.seeds)
}

// joinReport logs only changes in the seeds' reachability.
type joinReport struct{ logged, reachable bool }

func (r *joinReport) log(g *Gossip, reached int, err error) {
	reachable := err == nil
	if reachable && reached == 0 {
		return // there is no seed
	}
	if r.logged && r.reachable == reachable {
		return
	}
	r.logged, r.reachable = true, reachable
	if reachable {
		g.cfg.Logger.Info("gossip seeds reached", "node", g.cfg.NodeID, "seeds", reached)
		return
	}
	g.cfg.Logger.Warn("cannot reach any gossip seed; retrying", "node", g.cfg.NodeID, "seeds", g.Seeds(), "err", err)
}

// contactSeeds joins each seed in turn and returns how many it reached. It fails if all attempts
// fail.
func (g *Gossip) contactSeeds(ctx context.Context) (int, error) {
	reached, tried := 0, 0
	var errs []error
	for _, seed := range g.Seeds() {
		addrs, err := g.seedAddrs(ctx, seed)
		if err != nil {
			tried++
			errs = append(errs, err)
			continue
		}
		for _, addr := range addrs {
			if ctx.Err() != nil {
				return reached, ctx.Err()
			}
			tried++
			if err := g.join(addr); err != nil {
				errs = append(errs, err)
				continue
			}
			reached++
		}
	}
	if reached == 0 && tried > 0 {
		return 0, errors.Join(errs...)
	}
	return reached, nil
}

func (g *Gossip) join(addr netip.AddrPort) error {
	g.intent <- struct{}{}
	defer func() { <-g.intent }()
	// Serf broadcasts each join, which repairs a peer that has applied a stale leave of this id. In a
	// large pool that costs too much, so later joins of workers only exchange member lists.
	if g.joined && g.cfg.Tags.Role == RoleWorker && g.serf.Memberlist().NumMembers() > smallPool {
		_, err := g.serf.Memberlist().Join([]string{addr.String()})
		return err
	}
	_, err := g.serf.Join([]string{addr.String()}, true) // skip old user events
	g.joined = g.joined || err == nil
	return err
}

// seedAddrs resolves a seed, leaving out this node itself.
func (g *Gossip) seedAddrs(ctx context.Context, seed string) ([]netip.AddrPort, error) {
	host, service, err := net.SplitHostPort(seed)
	if err != nil {
		return nil, fmt.Errorf("parse seed %q: %w", seed, err)
	}
	port, err := strconv.ParseUint(service, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("parse port of seed %q: %w", seed, err)
	}
	if seed == g.advertised(g.transport) {
		return nil, nil // this node's name may not resolve locally
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	ips, err := resolve(ctx, host, g.names.lookup)
	if err != nil {
		return nil, fmt.Errorf("resolve seed %q: %w", seed, err)
	}
	own := g.transport.advertisedAddr()
	var addrs []netip.AddrPort
	for _, ip := range ips {
		if addr := netip.AddrPortFrom(ip, uint16(port)); addr != own {
			addrs = append(addrs, addr)
		}
	}
	return addrs, nil
}
