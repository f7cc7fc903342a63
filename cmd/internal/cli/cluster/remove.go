package cluster

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

func newClusterRemove(s cmdutil.Streams) *cobra.Command {
	var terms cmdutil.DrainFlags
	var out cmdutil.Output
	var yes bool
	r := hostRemoval{cmd: &cobra.Command{
		Use:   "remove DIR HOST",
		Short: "Retire a host",
		Long: `Retire a host of the directory of "hearth cluster init", whether it runs or not:

  1. Drain its worker, and wait until its work has moved and its logs are archived.
  2. Copy its master's files to the others, and remove that master from Raft.
  3. Revoke its certificates, delete it from DIR, and renew the other bundles.

HOST is as in DIR, or the name that "hearth status" shows. On a terminal, the
command asks for confirmation.

It needs an operator's login, and changes nothing if the cluster would lose its
quorum or its last master. It prints what is left to do on the hosts. If it is
interrupted, run it again. --timeout limits each step, but the drain only if you
pass it.`,
		Example: "  hearth cluster remove prod 10.0.0.3 --deadline 10m",
		Args:    cobra.ExactArgs(2),
	}}
	r.cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		r.terms, err = terms.Terms(cmd.Flags())
		if err != nil {
			return err
		}
		r.dir, err = bundle.Open(args[0])
		if err != nil {
			return err
		}
		r.host = bundle.CanonicalHost(args[1])
		if err := r.checkHost(s); err != nil {
			return err
		}
		r.session, err = r.flags.Connect(cmd, s)
		if err != nil {
			return err
		}
		defer func() { _ = r.session.Close() }()
		if err := r.run(s, yes); err != nil {
			return err
		}
		view, table, _ := cmdutil.Done("%s", r.nextSteps())
		return out.Print(s.Out, view, table)
	}
	r.progress = s.Err
	r.cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	terms.Bind(r.cmd.Flags())
	r.flags.Bind(r.cmd)
	out.Bind(r.cmd)
	return r.cmd
}

// hostRemoval is one run of `hearth cluster remove`. Each step can be repeated.
type hostRemoval struct {
	cmd      *cobra.Command
	flags    cmdutil.ClusterFlags
	progress io.Writer
	session  *cmdutil.Session
	dir      *bundle.Cluster
	host     string
	terms    model.DrainTerms
}

// checkHost refuses a host that cannot be removed. It replaces a daemon's name with its host.
func (r *hostRemoval) checkHost(s cmdutil.Streams) error {
	err := r.dir.CheckRemove(r.host)
	if !errors.Is(err, model.ErrInvalid) || net.ParseIP(r.host) != nil {
		return err
	}
	hosts, lookupErr := r.hostsNamed(s, r.host)
	switch {
	case lookupErr != nil:
		return fmt.Errorf("%w\ncannot look up that name: %w", err, lookupErr)
	case len(hosts) == 0:
		return err
	case len(hosts) > 1:
		return cmdutil.Usagef("several hosts have the name %s: name one of %s", r.host, strings.Join(hosts, ", "))
	}
	r.host = hosts[0]
	return r.dir.CheckRemove(r.host)
}

// hostsNamed returns the directory's hosts that have a master or worker of that name.
func (r *hostRemoval) hostsNamed(s cmdutil.Streams, name string) ([]string, error) {
	session, err := r.flags.Connect(r.cmd, s)
	if err != nil {
		return nil, err
	}
	defer func() { _ = session.Close() }()
	ctx, cancel := r.flags.RequestContext(r.cmd)
	defer cancel()
	status, err := session.Status(ctx)
	named := map[string]bool{}
	for _, m := range status.Masters {
		if strings.EqualFold(m.Name, name) {
			named[hostOf(m.RaftAddr)] = true
		}
	}
	for _, w := range status.Workers {
		if strings.EqualFold(w.Name, name) {
			named[hostOf(w.GRPCAddr)] = true
		}
	}
	return slices.DeleteFunc(r.dir.Hosts(), func(host string) bool { return !named[host] }), err
}

func (r *hostRemoval) run(s cmdutil.Streams, yes bool) error {
	masters, workers, err := r.findDaemons()
	if err != nil {
		return err
	}
	if left := len(r.dir.Masters) - 1; left%2 == 0 && slices.Contains(r.dir.Masters, r.host) {
		_, _ = fmt.Fprintf(r.progress, "warning: the remaining %d masters survive no more failures than %d; "+
			"add a master with hearth cluster add --as-master\n", left, left-1)
	}
	question := fmt.Sprintf("Remove %s from %s, and revoke its certificates?", r.host, r.dir.Name)
	if err := cmdutil.Confirm(s, yes || !s.Interactive(), "cluster remove", question); err != nil {
		return err
	}
	if len(masters)+len(workers) == 0 {
		_, _ = fmt.Fprintf(r.progress, "no master or worker is registered at %s\n", r.host)
	}
	// The worker goes first, so that an interrupted drain leaves all masters in place.
	if err := r.drain(workers); err != nil {
		return fmt.Errorf("drain %s (run this command again to continue): %w", r.host, err)
	}
	for _, id := range masters {
		if err := r.removeMaster(id); err != nil {
			return fmt.Errorf("%w (run this command again to continue)", err)
		}
	}
	return r.dir.Remove(r.host)
}

// hostOf returns the host of a daemon's address, as the cluster's directory spells it.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr) // "" matches no host
	return bundle.CanonicalHost(host)
}

// findDaemons returns the host's masters and active workers, or an error if the cluster cannot spare it.
func (r *hostRemoval) findDaemons() (masters []model.MasterID, workers []model.WorkerID, err error) {
	ctx, cancel := r.flags.RequestContext(r.cmd)
	defer cancel()
	var status api.ClusterView
	var members []api.GossipMemberView
	err = r.session.ReadCurrent(ctx, func() (err error) {
		status, err = r.session.Status(ctx)
		if err != nil {
			return err
		}
		members, err = r.session.GossipMembers(ctx)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	inDir := func(m api.MasterView) bool { return slices.Contains(r.dir.Masters, hostOf(m.RaftAddr)) }
	if !slices.ContainsFunc(status.Masters, inDir) {
		return nil, nil, cmdutil.Usagef("the cluster that responds has none of the masters %s: "+
			"choose it with --cluster or --masters, or run hearth cluster login %s",
			strings.Join(r.dir.Masters, ", "), r.dir.Dir())
	}
	for _, m := range status.Masters {
		if hostOf(m.RaftAddr) != r.host {
			continue
		}
		if err := api.CheckRemoval(status.Masters, m.ID); err != nil {
			return nil, nil, err
		}
		masters = append(masters, m.ID)
	}
	// Only gossip still lists a master that autopilot has dropped, and that would rejoin.
	for _, mb := range members {
		inRaft := slices.ContainsFunc(status.Masters, func(m api.MasterView) bool { return string(m.ID) == mb.ID })
		if mb.Role == string(tlsconf.RoleMaster) && hostOf(mb.GRPCAddr) == r.host && !inRaft {
			masters = append(masters, model.MasterID(mb.ID))
		}
	}
	for _, w := range status.Workers {
		if w.Active && hostOf(w.GRPCAddr) == r.host {
			workers = append(workers, w.ID)
		}
	}
	return masters, workers, nil
}

func (r *hostRemoval) drain(workers []model.WorkerID) error {
	if len(workers) == 0 {
		return nil
	}
	req := api.DrainRequest{Terms: r.terms}
	for _, id := range workers {
		req.Workers.IDs = append(req.Workers.IDs, string(id))
	}
	ctx, cancel := r.flags.RequestContext(r.cmd)
	defer cancel()
	if _, err := r.session.DrainWorkers(ctx, req); err != nil {
		return err
	}
	names := strings.Join(req.Workers.IDs, ", ")
	_, _ = fmt.Fprintf(r.progress, "draining %s; hearth worker list shows the progress\n", names)
	ctx, cancel = r.flags.WaitContext(r.cmd)
	defer cancel()
	_, _, err := awaitWorkers(ctx, r.session, workers, func(w api.WorkerView) bool {
		return w.Drain != nil && drained(w)
	})
	return err
}

func (r *hostRemoval) removeMaster(id model.MasterID) error {
	ctx, cancel := r.flags.RequestContext(r.cmd)
	defer cancel()
	_, _ = fmt.Fprintf(r.progress, "removing %s\n", id)
	if err := r.session.RemoveMaster(ctx, id); !errors.Is(err, model.ErrNotFound) { // it may never have joined
		return err
	}
	return nil
}

// nextSteps says what the operator has to do on the hosts, which this command does not contact.
func (r *hostRemoval) nextSteps() string {
	text := fmt.Sprintf(`removed %[1]s from %[2]s. What is left to do:

1. On %[1]s, if it still runs, stop the daemons and delete their keys and data.
   That includes the home directories of users who have no Unix account there.
     sudo systemctl disable --now hearth-worker hearth-master
     sudo rm -r /etc/hearth /var/lib/hearth-{master,worker,work}
   Without systemd, kill them: hearth cluster install prints their process IDs.
   Without root, their files are in ~/.local/state/hearth.
2. Install the new bundle on each other host. Until then it accepts the revoked certificates.
     sudo hearth cluster install HOST.bundle
3. Log in again, to get the revocations and the current masters:
     hearth cluster login %[3]s
   Other users get both with a new login file:
     hearth user renew NAME`, r.host, r.dir.Name, r.dir.Dir())
	if r.dir.DNSName != "" {
		text += fmt.Sprintf("\n4. Make sure that %s does not resolve to %s.", r.dir.DNSName, r.host)
	}
	return text
}
