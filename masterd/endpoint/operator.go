package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/gossip"
	"github.com/hearthd/hearth/gossip/keyfile"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/raftnode"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/spark/submit"
)

// Settings reads the replicated settings.
func (s *ClusterService) Settings(context.Context) (model.Settings, error) {
	return s.View().Settings(), nil
}

// SetSettings updates the given settings atomically.
func (s *ClusterService) SetSettings(ctx context.Context, call rpc.CallInfo, values map[string]string) error {
	if err := submit.CheckDefaults(values); err != nil {
		return err
	}
	values, err := spellZoneSettings(values)
	if err != nil {
		return err
	}
	cmd := &replogv1.SetSettings{}
	values = sparkconf.Normalize(values)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		value, err := model.NormalizeSetting(name, values[name])
		if err != nil {
			return &model.RejectedError{Reason: model.RejectInvalid, Text: err.Error()}
		}
		cmd.Settings = append(cmd.Settings, &replogv1.Setting{Name: name, Value: value})
	}
	_, err = s.Committer.commit(ctx, call, &replogv1.Command{Kind: &replogv1.Command_SetSettings{SetSettings: cmd}})
	return err
}

// RaftServers lists the Raft configuration as the leader sees it.
func (s *ClusterService) RaftServers(context.Context) ([]api.MasterView, error) {
	if !s.Leader.Leading() {
		return nil, s.Leader.NotLeader()
	}
	return s.Views.masterViews(s.View())
}

// TransferLeadership transfers leadership to a voter, or to the most up-to-date one if to is empty.
func (s *ClusterService) TransferLeadership(ctx context.Context, to model.MasterID) error {
	if !s.Leader.Leading() {
		return s.Leader.NotLeader()
	}
	if to == s.ID {
		return nil
	}
	if to != "" {
		if err := s.isVoter(to); err != nil {
			return err
		}
	}
	return s.Leader.Transfer(ctx, to)
}

func (s *ClusterService) isVoter(id model.MasterID) error {
	servers, _, err := s.Node.Servers()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(servers, func(s raftnode.Server) bool { return s.ID == id })
	if i < 0 || !servers[i].Voter {
		return fmt.Errorf("%w: master %s is not a voter of this cluster", model.ErrNotFound, id)
	}
	return nil
}

// FinalizeUpgrade raises the feature level if all masters support it, and returns the new level.
func (s *ClusterService) FinalizeUpgrade(ctx context.Context) (uint32, error) {
	if !s.Leader.Leading() {
		return 0, s.Leader.NotLeader()
	}
	return s.RaiseFeatureLevel(ctx)
}

// GossipMembers lists the gossip members known to this master.
func (s *ClusterService) GossipMembers(context.Context) ([]api.GossipMemberView, error) {
	var out []api.GossipMemberView
	for _, mb := range s.Gossip.Members() {
		out = append(out, api.GossipMemberView{
			ID: mb.ID, Role: string(mb.Role), Status: string(mb.Status),
			SerfAddr: mb.SerfAddr, GRPCAddr: mb.Tags.GRPCAddr,
		})
	}
	return out, nil
}

// gossipQueryCost is what a user pays for a query that every member of the cluster must answer.
const gossipQueryCost = 100 * time.Millisecond

// GossipKeys queries all gossip members for their installed keys.
func (s *ClusterService) GossipKeys(ctx context.Context) (api.GossipKeysView, error) {
	turn := limit.TurnFrom(ctx)
	turn.End()
	turn.Charge(gossipQueryCost)
	r, err := s.Gossip.Keys()
	return gossipKeysView(r), gossipKeyError(err)
}

// ChangeGossipKeys installs, activates or removes a key on all members. The response lists
// per-member failures. A change that would isolate a member is rejected.
func (s *ClusterService) ChangeGossipKeys(_ context.Context, o api.GossipKeyChange) (api.GossipKeysView, error) {
	var r gossip.KeyReport
	var err error
	switch o.Action {
	case api.GossipKeyInstall:
		keys, parseErr := keyfile.Parse([]byte(o.Key.Reveal()))
		if parseErr != nil || len(keys) != 1 {
			return api.GossipKeysView{}, fmt.Errorf("%w: expected one base64-encoded key", model.ErrInvalid)
		}
		r, err = s.Gossip.InstallKey(keys[0])
		o.ID = gossip.KeyID(keys[0])
	case api.GossipKeyUse:
		r, err = s.Gossip.UseKey(o.ID, o.Force)
	case api.GossipKeyRemove:
		r, err = s.Gossip.RemoveKey(o.ID, o.Force)
	default:
		return api.GossipKeysView{}, o.Validate()
	}
	if err == nil {
		s.Log.Info("gossip keys changed", "action", string(o.Action), "key", o.ID,
			"members", r.Members, "responded", r.Responded, "absent", r.Absent, "problems", r.Problems)
	}
	return gossipKeysView(r), gossipKeyError(err)
}

func gossipKeyError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, gossip.ErrNoKey):
		return fmt.Errorf("%w: %w", model.ErrNotFound, err)
	case errors.Is(err, gossip.ErrMembersMissing), errors.Is(err, gossip.ErrNotEncrypted):
		return fmt.Errorf("%w: %w", model.ErrRejected, err)
	}
	return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
}

func gossipKeysView(r gossip.KeyReport) api.GossipKeysView {
	v := api.GossipKeysView{Members: r.Members, Responded: r.Responded, Problems: r.Problems, Absent: r.Absent}
	for _, k := range r.Keys {
		v.Keys = append(v.Keys, api.GossipKeyView{ID: k.ID, Holders: k.Holders, Primary: k.Primary})
	}
	return v
}

// DrainWorkers takes workers out of service.
func (s *ClusterService) DrainWorkers(
	ctx context.Context, call rpc.CallInfo, req api.DrainRequest,
) (api.DrainResponse, error) {
	ids, err := s.chosenWorkers(req.Workers)
	if err != nil {
		return api.DrainResponse{}, err
	}
	var deaths []*replogv1.Command
	if req.Dead {
		deaths, err = s.deathsOf(ctx, call, ids)
		if err != nil {
			return api.DrainResponse{}, err
		}
	}
	if _, err := s.Committer.commit(ctx, call, command.DrainWorkers(ids, req.Terms)); err != nil {
		return api.DrainResponse{}, err
	}
	call.RequestID = "" // it belongs to the drain, and a repeated death changes nothing
	for _, cmd := range deaths {
		stamp(cmd, call)
		if err := command.Commit(ctx, s.Node, cmd); err != nil {
			return api.DrainResponse{}, err
		}
	}
	return api.DrainResponse{Workers: ids}, nil
}

// deathsOf returns the commands that declare workers dead, or an error if one of them may be alive.
func (s *ClusterService) deathsOf(
	ctx context.Context, call rpc.CallInfo, ids []model.WorkerID,
) ([]*replogv1.Command, error) {
	reason := "declared dead by " + cmp.Or(call.Principal, "an operator")
	deaths := make([]*replogv1.Command, len(ids))
	var checks errgroup.Group // each can take a second
	for i, id := range ids {
		if w, ok := s.View().Worker(id); ok && !w.State.Gone() {
			checks.Go(func() (err error) {
				deaths[i], err = s.Leader.DeathOf(ctx, w, reason)
				return err
			})
		}
	}
	if err := checks.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(deaths, func(cmd *replogv1.Command) bool { return cmd == nil }), nil
}

// UndrainWorkers returns workers to service.
func (s *ClusterService) UndrainWorkers(
	ctx context.Context, call rpc.CallInfo, choice api.WorkerChoice,
) (api.DrainResponse, error) {
	ids, err := s.chosenWorkers(choice)
	if err != nil {
		return api.DrainResponse{}, err
	}
	if _, err := s.Committer.commit(ctx, call, command.UndrainWorkers(ids)); err != nil {
		return api.DrainResponse{}, err
	}
	return api.DrainResponse{Workers: ids}, nil
}

// chosenWorkers resolves ID prefixes and host names to sorted worker IDs. A host name does not
// match workers that are gone.
func (s *ClusterService) chosenWorkers(choice api.WorkerChoice) ([]model.WorkerID, error) {
	if !s.Committer.accepting() {
		return nil, s.Leader.NotLeader()
	}
	var errs []error
	var ids []model.WorkerID
	v := s.View()
	for _, name := range choice.IDs {
		id, err := findWorker(v, name)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		ids = append(ids, id)
	}
	for _, host := range choice.Hosts {
		on := workersOn(v, host)
		if len(on) == 0 {
			errs = append(errs, fmt.Errorf("%w: no worker on host %q", model.ErrNotFound, host))
		}
		ids = append(ids, on...)
	}
	if len(errs) == 0 && len(ids) == 0 {
		errs = append(errs, fmt.Errorf("%w: no worker specified: provide an ID or a host", model.ErrInvalid))
	}
	slices.Sort(ids)
	return slices.Compact(ids), errors.Join(errs...)
}

// findWorker resolves a full ID, a name or a unique ID prefix, in this order.
func findWorker(v *fsm.View, name string) (model.WorkerID, error) {
	if w, ok := v.Worker(model.WorkerID(name)); ok {
		return w.ID, nil
	}
	switch named := workersNamed(v, name); {
	case len(named) == 1:
		return named[0], nil
	case len(named) > 1:
		return "", fmt.Errorf("%w: %d workers are named %q, including %s and %s: "+
			"use an ID, or give them different names with --name",
			model.ErrInvalid, len(named), name, named[0], named[1])
	}
	var found []model.WorkerID
	v.Workers(func(w *model.Worker) bool {
		if name != "" && strings.HasPrefix(string(w.ID), name) {
			found = append(found, w.ID)
		}
		return true
	})
	switch len(found) {
	case 0:
		return "", fmt.Errorf("%w: worker %q: use an ID or a name from `hearth worker list`", model.ErrNotFound, name)
	case 1:
		return found[0], nil
	}
	return "", fmt.Errorf("%w: prefix %q matches %d workers, including %s and %s: use a longer prefix",
		model.ErrInvalid, name, len(found), found[0], found[1])
}

// workersNamed ignores case. A worker that is gone matches only if no other does, so that a
// replacement can reuse its name.
func workersNamed(v *fsm.View, name string) []model.WorkerID {
	var present, gone []model.WorkerID
	v.Workers(func(w *model.Worker) bool {
		switch {
		case !strings.EqualFold(w.Offer.DisplayName(), name):
		case w.State.Gone():
			gone = append(gone, w.ID)
		default:
			present = append(present, w.ID)
		}
		return true
	})
	if len(present) == 0 {
		return gone
	}
	return present
}

func workersOn(v *fsm.View, host string) []model.WorkerID {
	var out []model.WorkerID
	v.Workers(func(w *model.Worker) bool {
		if !w.State.Gone() && strings.EqualFold(w.Offer.Hostname, host) {
			out = append(out, w.ID)
		}
		return true
	})
	return out
}
