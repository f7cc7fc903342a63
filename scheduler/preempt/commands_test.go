package preempt_test

import (
	"slices"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const token = "token-of-the-app"

func serviceSpec(copies int) model.JobSpec {
	return model.JobSpec{
		Name: "job", User: "ann", Kind: model.KindService, Profile: model.Profile{Cores: 1, MemoryMiB: 512}, Executors: copies,
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
	}
}

func batchSpec(executors, completions int) model.JobSpec {
	spec := serviceSpec(executors)
	spec.Kind, spec.Completions = model.KindBatch, completions
	return spec
}

func taskSpec() model.JobSpec {
	spec := serviceSpec(model.TargetUnlimited)
	spec.Kind, spec.DriverAddr, spec.Command = model.KindTasks, "127.0.0.1:4000", model.Command{}
	return spec
}

func sparkSpec() model.JobSpec {
	spec := taskSpec()
	spec.Kind, spec.Spark = model.KindSpark, &model.SparkSpec{MainClass: "Executor", Identity: "digest"}
	return spec
}

func driverOf(supervise bool) model.JobSpec {
	spec := serviceSpec(0)
	spec.Kind, spec.Supervise = model.KindDriver, supervise
	return spec
}

func fromUser(user string, c *replogv1.Command) *replogv1.Command {
	c.Principal = user
	return c
}

// submitJob submits for ann.
func submitJob(spec model.JobSpec) *replogv1.Command {
	submit := &replogv1.SubmitJob{Spec: codec.SpecToProto(spec)}
	if !spec.IsDriver() {
		submit.Token = token
	}
	return &replogv1.Command{Principal: "ann", Kind: &replogv1.Command_SubmitJob{SubmitJob: submit}}
}

func killJob(id model.JobID) *replogv1.Command {
	return &replogv1.Command{Principal: "ann", Kind: &replogv1.Command_KillJob{KillJob: &replogv1.KillJob{Job: string(id)}}}
}

func targets(app model.JobID, profile, count int32) *replogv1.Command {
	set := &replogv1.SetTargets{App: string(app), Token: token, Totals: []*replogv1.ProfileCount{{Id: profile, Count: count}}}
	return &replogv1.Command{Kind: &replogv1.Command_SetTargets{SetTargets: set}}
}

// setting takes names and values in turn.
func setting(pairs ...string) *replogv1.Command {
	set := &replogv1.SetSettings{}
	for pair := range slices.Chunk(pairs, 2) {
		set.Settings = append(set.Settings, &replogv1.Setting{Name: pair[0], Value: pair[1]})
	}
	return &replogv1.Command{Kind: &replogv1.Command_SetSettings{SetSettings: set}}
}

func regWorker(id string, incarnation uint64, cores int) *replogv1.Command {
	offer := &replogv1.Offer{
		Hostname: "host", GrpcAddr: "127.0.0.1:7073", SerfAddr: "127.0.0.1:7074", Version: "v1",
		Cores: int32(cores), MemoryMib: 16 << 10, Labels: []*replogv1.Label{{Name: "zone", Value: "a"}},
		Resources: []*replogv1.ResourceAddresses{{Name: "gpu", Addresses: []string{"0", "1"}}},
	}
	register := &replogv1.RegisterWorker{Id: id, Incarnation: incarnation, BootId: "boot", Offer: offer}
	return &replogv1.Command{Kind: &replogv1.Command_RegisterWorker{RegisterWorker: register}}
}

func inZoneB(register *replogv1.Command) *replogv1.Command {
	register.GetRegisterWorker().GetOffer().GetLabels()[0].Value = "b"
	return register
}

func markDead(w *model.Worker) *replogv1.Command {
	return &replogv1.Command{Kind: &replogv1.Command_MarkWorker{MarkWorker: &replogv1.MarkWorker{
		Id: string(w.ID), Incarnation: w.Incarnation, ReportSeq: w.ReportSeq, State: string(model.WorkerDead), LeaseExpired: true,
	}}}
}

// excludeWorker keeps a user off a worker, or all users if user is empty.
func excludeWorker(id, user string) *replogv1.Command {
	scope := model.ExclusionScope{AllUsers: user == "", User: user}
	x := model.WorkerExclusion{ExclusionScope: scope, Confirmed: true, Trials: 1, Failures: 6, Users: 2, SinceTick: 1, UntilTick: 2}
	return command.ExcludeWorker(model.WorkerID(id), x, false)
}

func place(plan ...model.Placement) *replogv1.Command {
	for i := range plan {
		plan[i].Secret = "secret"
	}
	return command.PlaceExecutors(plan)
}

func claims(list ...model.Claim) *replogv1.Command { return command.Preempt(list) }

func expireJobs(ids ...model.JobID) *replogv1.Command { return command.ExpireJobs(ids) }

// takes returns a claim for one core on w1 from each victim.
func takes(claimant, owner model.JobID, victims ...model.ExecutorID) model.Claim {
	c := model.Claim{Claimant: claimant}
	for _, id := range victims {
		c.Holds = append(c.Holds, model.Hold{Worker: "w1", Incarnation: 1, Cores: 1})
		c.Victims = append(c.Victims, model.Victim{Ref: model.ExecutorRef{Job: owner, Executor: id}})
	}
	return c
}

func stateReport(app model.JobID, id int, state model.ExecutorState) *replogv1.ExecutorReport {
	return &replogv1.ExecutorReport{Job: string(app), Executor: int32(id), State: string(state), Pid: int32(100 + id)}
}

func ended(app model.JobID, id int, state model.ExecutorState, cause model.Cause, code, signal int32) *replogv1.ExecutorReport {
	return &replogv1.ExecutorReport{Job: string(app), Executor: int32(id), State: string(state), Cause: string(cause), ExitCode: code, Signal: signal}
}
