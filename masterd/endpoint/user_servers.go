package endpoint

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// UserServerService starts and lists the drivers that Hearth runs for a user.
type UserServerService struct {
	Addr      string // advertised gRPC address
	View      func() *fsm.View
	Views     *Views
	Committer *Committer
	Secrets   *SecretService
	Leader    Leader
	// ConnectSpec returns the driver of a user's Spark Connect server, given that user's own properties.
	ConnectSpec func(user string, properties map[string]string) (model.JobSpec, error)
	// ChooseIdle returns which of a user's servers makes room for another. It may block for seconds.
	ChooseIdle func(context.Context, []*model.Job) (model.JobID, error)
	// HistorySpec returns the driver of an application's History Server.
	HistorySpec func(*model.HistoryRecord) (model.JobSpec, error)
	Cluster     *ClusterService
	CatchUp     func(context.Context) error

	changing sync.Map // has the owners for whom a request with properties is in flight
}

var _ rpc.UserServerService = (*UserServerService)(nil)

// StartConnectServer returns the caller's Spark Connect server with the requested properties, which it submits if
// necessary.
func (s *UserServerService) StartConnectServer(
	ctx context.Context, call rpc.CallInfo, req api.StartConnectServerRequest,
) (api.SubmitJobResponse, error) {
	if !s.Leader.Leading() { // a new leader may not have applied the saved properties yet
		return api.SubmitJobResponse{}, s.Leader.NotLeader()
	}
	owner := auth.CallerOf(ctx).QualifiedName()
	if len(req.Properties)+len(req.Unset) > 0 { // two notebooks that start together must not count on the same room
		if _, busy := s.changing.LoadOrStore(owner, true); busy {
			return api.SubmitJobResponse{}, fmt.Errorf(
				"%w: another request is starting a Spark Connect server for you", model.ErrUnavailable)
		}
		defer s.changing.Delete(owner)
	}
	props := map[string]string{}
	v := s.View()
	servers := v.ConnectServers(owner)
	if !req.IgnoreSaved && !req.ResetProperties {
		maps.Copy(props, servers.SavedProperties())
	}
	for _, name := range req.Unset {
		delete(props, name)
	}
	maps.Copy(props, req.Properties)
	spec, err := s.specWithoutEmptyValues(call.Principal, props)
	if err != nil {
		return api.SubmitJobResponse{}, err
	}
	sizing, err := sizeExecutors(s.View(), &spec, call.Principal)
	if err != nil {
		return api.SubmitJobResponse{}, err
	}
	spec, err = s.Secrets.encryptKnownKeys(ctx, call, spec)
	if err != nil {
		return api.SubmitJobResponse{}, err
	}
	saves, reusable := req.Restart && !req.IgnoreSaved, servers
	if saves {
		reusable = nil // so that saved properties from before an upgrade are encrypted too
	}
	props, err = s.Secrets.encryptConnectProperties(ctx, call, props, reusable)
	if err != nil {
		return api.SubmitJobResponse{}, err
	}
	existing, kept := servers.Split(v.Job, props, saves)
	var evict model.JobID
	if len(kept) >= model.MaxConnectServers {
		evict, err = s.ChooseIdle(ctx, kept)
		if err != nil {
			return api.SubmitJobResponse{}, err
		}
	}
	start := &replogv1.Command_StartUserServer{StartUserServer: &replogv1.StartUserServer{
		Spec: codec.SpecToProto(spec), Restart: req.Restart, IgnoreSaved: req.IgnoreSaved, Evict: string(evict),
		Properties: codec.UserServerToProto(&model.UserServer{Properties: props}).GetProperties(),
	}}
	res, err := s.Committer.commit(ctx, call, &replogv1.Command{Kind: start})
	if len(existing) > 0 && existing[0].ID == res.Job { // it is still running, with the size that it has
		sizing = ""
	}
	return api.SubmitJobResponse{
		Job: res.Job, Sizing: sizing, Warning: secretsWarning(s.View(), res.Job), Index: res.Index, LeaderAddr: s.Addr,
	}, err
}

// specWithoutEmptyValues returns a user's server. It deletes the empty values from props, so that the defaults apply
// again, except for those that clear a default list.
func (s *UserServerService) specWithoutEmptyValues(user string, props map[string]string) (model.JobSpec, error) {
	given := maps.Clone(props)
	maps.DeleteFunc(props, func(_, value string) bool { return value == "" })
	inheriting, err := s.ConnectSpec(user, props)
	if err != nil {
		return model.JobSpec{}, err
	}
	for name, value := range given {
		if value == "" && sparkconf.IsList(name) && inheriting.SparkProperties[name] != "" {
			props[name] = ""
		}
	}
	return s.ConnectSpec(user, props)
}

// ConnectServers lists one page of the Spark Connect servers in this replica.
func (s *UserServerService) ConnectServers(
	ctx context.Context, page api.Page,
) (out api.ConnectServersView, err error) {
	v, caller := s.View(), auth.CallerOf(ctx)
	out.Version, out.Staleness = api.ViewVersion, s.Views.staleness(v)
	waitOf := s.Views.waits(v, caller.Reader())
	out.Servers, out.NextPageToken, err = list[*model.UserServer, api.ConnectServerView]{
		name: "Spark Connect servers", from: v.ConnectServersFrom,
		row: func(server *model.UserServer) api.ConnectServerView {
			view := connectServerView(v, caller, server)
			if d, ok := v.Job(server.Driver); ok {
				view.Wait = waitOf(d)
			}
			return view
		},
	}.page(page)
	return out, err
}

var (
	// requirementName matches the name at the start of a line in pip's format. Options, constraints and comments
	// start with another character.
	requirementName = regexp.MustCompile(`(?m)^\w[\w.-]*`)
	nameSeparators  = regexp.MustCompile(`[-_.]+`)
)

// requiredLibraries returns the NAME==VERSION lines of a lock that the requirements name. It leaves out indirect
// dependencies and what workers add for PySpark, because some of those differ from nearly every notebook's.
func requiredLibraries(python *model.Python, lock string) (pins []string) {
	if python == nil || python.IsPylock() {
		return nil
	}
	normalize := func(name string) string { return nameSeparators.ReplaceAllString(strings.ToLower(name), "-") }
	required := map[string]bool{}
	for _, name := range requirementName.FindAllString(python.Requirements, -1) {
		required[normalize(name)] = true
	}
	for line := range strings.SplitSeq(lock, "\n") {
		name, _, _ := strings.Cut(line, "==")
		if required[normalize(name)] {
			pins = append(pins, line)
		}
	}
	return pins
}

func connectServerView(v *fsm.View, caller auth.Caller, server *model.UserServer) api.ConnectServerView {
	own := server.Owner() == caller.QualifiedName()
	view := api.ConnectServerView{User: server.User, Own: own, Job: server.Driver}
	view.Default = server.Driver == v.ConnectServers(server.Owner()).Default()
	if d, ok := v.Job(server.Driver); ok {
		view.State = d.State
		view.Queue = d.Spec.QueueName()
		view.SubmittedAt = model.RFC3339(d.SubmittedWall)
	}
	if own {
		view.Libraries = requiredLibraries(v.Python(server.Driver))
	}
	if caller.Reader().Owns(api.Ownership{User: server.User}) {
		for _, name := range slices.Sorted(maps.Keys(server.Properties)) {
			value := server.Properties[name]
			if name == model.SparkRequirementsProperty {
				value = fmt.Sprintf("(%d bytes)", len(value))
			}
			view.Properties = append(view.Properties, name+"="+value)
		}
		view.Properties = model.Redact(view.Properties)
	} else if len(server.Properties) > 0 {
		view.Properties = []string{api.Hidden}
	}
	return view
}
