//go:build linux

package workerd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/internal/lifecycle"
	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/host"
)

// health holds the failures of the worker's checks. Empty means that a check has passed.
type health struct {
	start, command   string // make up Offer.Fault, after disks.fault
	spark, resources string // make up Offer.Withdrawn
	python           string // is Offer.Withdrawn while those two are empty, because it affects no placement

	// allResources holds the addresses of resources such as GPUs at the worker's start, and missingResources those
	// that discovery no longer finds.
	allResources, missingResources model.Resources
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

// announceOffer copies the results of the health checks into the offer. It then opens a new session if the offer has
// changed, because the leader learns an offer only from a Hello. A new text for the same failed check is no change:
// a health command may print the time.
func (a *agent) announceOffer() {
	a.offer.Fault = model.TrimReason(cmp.Or(a.disks.fault, a.health.start, a.health.command))
	withdrawn := strings.Trim(a.health.spark+"; "+a.health.resources, "; ")
	a.offer.Withdrawn = model.TrimReason(cmp.Or(withdrawn, a.health.python))
	current, told := &a.offer, &a.helloOffer
	sameFailures := checkName(current.Fault) == checkName(told.Fault) &&
		checkName(current.Withdrawn) == checkName(told.Withdrawn)
	sameResources := maps.EqualFunc(current.Resources, told.Resources, slices.Equal)
	changed := !sameFailures || !sameResources || !maps.Equal(current.Labels, told.Labels)
	if changed && a.up != nil && !a.stop.begun && !a.restart.inProgress() {
		a.reconnect()
	}
}

// checkName returns the name of the check in a failure such as "health command: exit status 1".
func checkName(failure string) string {
	check, _, _ := strings.Cut(failure, ":")
	return check
}

// scriptGuard returns a guard for a script that is killed after timeout. On a hung mount, it may survive SIGKILL.
func scriptGuard(timeout time.Duration) *hang.Guard {
	return hang.NewDetector(timeout+workDirTimeout, hang.CPUBusy)
}

// healthCommand returns a function that runs the operator's health command and describes its failure. That returns
// "" if the command passes, or if there is none.
func (w *Worker) healthCommand() func(context.Context) string {
	guard := scriptGuard(w.cfg.HealthTimeout)
	return func(ctx context.Context) string {
		if w.cfg.HealthCommand == "" {
			return ""
		}
		err, returned := hang.Call(guard, func() error {
			return host.CheckHealth(ctx, w.cfg.HealthTimeout, w.cfg.HealthCommand, w.deps.Environ)
		})
		switch {
		case !returned:
			return "health command: timed out and cannot be killed"
		case err != nil:
			return "health command: " + err.Error()
		}
		return ""
	}
}

// firstHealthCheck runs the checks once before the worker registers, so that a host that has booted without a mount
// gets no work. A failure goes into the offer, and does not stop the worker.
func (w *Worker) firstHealthCheck(ctx context.Context, p *parts) error {
	p.health.command = w.healthCommand()(ctx)
	if p.health.command != "" {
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
	if p.agent.python.AddsPackages() {
		group.Add("PySpark's packages", func(ctx context.Context) error {
			return p.agent.python.watch(ctx, w.cfg.HealthInterval, &launching{agent: p.agent})
		}, nil)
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

// watchResources repeats the discovery scripts of resources such as GPUs, until ctx is canceled. It withdraws from
// the offer each address that was found at startup and is now missing, and offers it again when it returns.
func (w *Worker) watchResources(ctx context.Context, p *parts) error {
	a, guard := p.agent, scriptGuard(host.DiscoveryTimeout)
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
			isFound := func(addr string) bool { return slices.Contains(found[name], addr) }
			if gone := slices.DeleteFunc(slices.Clone(all), isFound); len(gone) > 0 {
				missing[name] = gone
				failure := fmt.Sprintf("%d of %d %s: not found by %s", len(gone), len(all), name, script)
				failures = append(failures, failure)
			}
		}
		if ctx.Err() == nil {
			_ = a.do(ctx, func() {
				a.health.allResources, a.health.missingResources = p.offer.Resources, missing
				a.withdrawResources()
				a.setHealth(&a.health.resources, strings.Join(failures, "; "))
			})
		}
	}
	return nil
}

// withdrawResources removes from the offer the addresses, such as GPUs, that discovery no longer finds. One that an
// executor uses stays until that exits, because the leader places nothing on a worker that uses more than it offers.
func (a *agent) withdrawResources() {
	offered := a.health.allResources.Clone()
	for name, gone := range a.health.missingResources {
		offered[name] = slices.DeleteFunc(offered[name], func(addr string) bool {
			return slices.Contains(gone, addr) && !a.table.Assigned(name, addr)
		})
	}
	maps.DeleteFunc(offered, func(_ string, addrs []string) bool { return len(addrs) == 0 })
	a.offer.Resources = offered
}
