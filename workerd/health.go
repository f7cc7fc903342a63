//go:build linux

package workerd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/lifecycle"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/host"
)

// health holds the failures of the worker's checks. Empty means that a check has passed.
type health struct {
	disk, command    string // make up Offer.Fault
	spark, resources string // make up Offer.Withdrawn

	// all holds the addresses at the worker's start, and missing those that discovery no longer finds.
	all, missing model.Resources
}

// setHealth stores the result of a check in its field of a.health, and updates the offer.
func (a *agent) setHealth(field *string, failure string) {
	if *field == "" && failure != "" {
		a.log.Error("health check failed", "err", failure)
	} else if *field != "" && failure == "" {
		a.log.Info("health check passes again", "was", *field)
	}
	*field = failure
	a.announceOffer()
}

// announceOffer opens a new session if the offer has changed, because the leader learns an offer only from
// a Hello. A new text for the same fault is no change: a health command may print the time.
func (a *agent) announceOffer() {
	a.offer.Fault = model.TrimReason(cmp.Or(a.health.disk, a.health.command))
	a.offer.Withdrawn = model.TrimReason(strings.Trim(a.health.spark+"; "+a.health.resources, "; "))
	now, told := &a.offer, &a.helloOffer
	changed := checkOf(now.Fault) != checkOf(told.Fault) || checkOf(now.Withdrawn) != checkOf(told.Withdrawn) ||
		!maps.Equal(now.Labels, told.Labels) || !maps.EqualFunc(now.Resources, told.Resources, slices.Equal)
	if changed && a.up != nil && !a.stop.begun && a.handover == nil {
		a.reconnect()
	}
}

func checkOf(failure string) string {
	check, _, _ := strings.Cut(failure, ":")
	return check
}

// healthCommand returns a function that runs the operator's command, if any, and describes its failure.
func (w *Worker) healthCommand() func(context.Context) string {
	guard := hang.NewGuard(w.cfg.HealthTimeout + workDirTimeout) // on a hung mount, it may survive SIGKILL
	return func(ctx context.Context) string {
		if w.cfg.HealthCommand == "" {
			return ""
		}
		switch err, ok := hang.Call(guard, func() error { return host.CheckHealth(ctx, w.cfg.HealthTimeout, w.cfg.HealthCommand, w.deps.Environ) }); {
		case !ok:
			return "health command: timed out and cannot be killed"
		case err != nil:
			return "health command: " + err.Error()
		}
		return ""
	}
}

// firstHealthCheck keeps a host that has booted without a mount from getting any work.
func (w *Worker) firstHealthCheck(ctx context.Context, p *parts) error {
	if p.health.command = w.healthCommand()(ctx); p.health.command != "" {
		w.log.Error("health check failed", "err", p.health.command)
	}
	firstLocalDirsCheck(p)
	if p.health.spark != "" {
		w.log.Error("health check failed", "err", p.health.spark)
	}
	return ctx.Err()
}

// addChecks adds the periodic checks of what the worker offers. The agent checks the disks itself.
func (w *Worker) addChecks(group *lifecycle.Group, p *parts) {
	if len(p.spark.Installed) > 0 {
		group.Add("Spark installations", func(ctx context.Context) error { return w.watchSpark(ctx, p) }, nil)
	}
	if len(w.cfg.Discovery) > 0 {
		group.Add("resource discovery", func(ctx context.Context) error { return w.watchResources(ctx, p) }, nil)
	}
	if w.cfg.HealthCommand != "" {
		group.Add("health command", func(ctx context.Context) error { return w.watchHealth(ctx, p.agent) }, nil)
	}
}

// watchHealth repeats the health command until ctx is canceled.
func (w *Worker) watchHealth(ctx context.Context, a *agent) error {
	check := w.healthCommand()
	for retry.Sleep(ctx, w.cfg.HealthInterval) == nil {
		if failure := check(ctx); ctx.Err() == nil {
			_ = a.do(ctx, func() { a.setHealth(&a.health.command, failure) })
		}
	}
	return nil
}

// watchResources offers only those addresses that the discovery scripts still find, until ctx is canceled.
func (w *Worker) watchResources(ctx context.Context, p *parts) error {
	a, guard := p.agent, hang.NewGuard(host.DiscoveryTimeout+workDirTimeout)
	for retry.Sleep(ctx, w.cfg.HealthInterval) == nil {
		missing := model.Resources{}
		var failures []string
		for _, name := range slices.Sorted(maps.Keys(w.cfg.Discovery)) {
			script := w.cfg.Discovery[name]
			found, _ := hang.Call(guard, func() model.Resources {
				found, err := host.Discover(ctx, nil, map[string]string{name: script}, w.deps.Environ)
				if err != nil && ctx.Err() == nil {
					w.log.Warn("resource discovery failed", "err", err)
				}
				return found
			})
			all := p.offer.Resources[name]
			if gone := slices.DeleteFunc(slices.Clone(all), func(addr string) bool { return slices.Contains(found[name], addr) }); len(gone) > 0 {
				missing[name] = gone
				failures = append(failures, fmt.Sprintf("%d of %d %s: not found by %s", len(gone), len(all), name, script))
			}
		}
		if ctx.Err() == nil {
			_ = a.do(ctx, func() {
				a.health.all, a.health.missing = p.offer.Resources, missing
				a.withdrawResources()
				a.setHealth(&a.health.resources, strings.Join(failures, "; "))
			})
		}
	}
	return nil
}

// withdrawResources removes the missing addresses from the offer. One that is assigned stays until its release,
// because the leader places nothing on a worker that uses more than it offers.
func (a *agent) withdrawResources() {
	offered := a.health.all.Clone()
	for name, gone := range a.health.missing {
		offered[name] = slices.DeleteFunc(offered[name], func(addr string) bool { return slices.Contains(gone, addr) && !a.table.Assigned(name, addr) })
	}
	maps.DeleteFunc(offered, func(_ string, addrs []string) bool { return len(addrs) == 0 })
	a.offer.Resources = offered
}
