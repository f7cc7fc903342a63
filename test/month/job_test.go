//go:build month && linux

package month

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// program describes what a Spark driver does.
type program struct {
	name     string
	queue    string
	runtime  time.Duration
	exitCode int
	// executors is the target of dynamic allocation. It moves to the next element after each interval.
	executors []int
	interval  time.Duration
	cores     int // of each executor

	supervise bool
	notebook  bool // the driver is the user's Spark Connect server
	secret    bool
	require   map[string]string
	notify    string
}

// job plays a Spark driver in cluster mode, and its gateway.
type job struct {
	*simulation
	program
	owner  caller
	driver model.JobID

	// These belong to the current attempt.
	attempt model.ExecutorRef
	started time.Time
	app     model.JobID
	token   string
	target  int
}

func (p program) spec(owner caller) model.JobSpec {
	spec := model.JobSpec{
		Name: p.name, Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 1024},
		User: owner.name, Queue: p.queue, Supervise: p.supervise,
	}
	spec.Command, spec.Require, spec.Notify = anyCommand(), p.require, p.notify
	if p.secret {
		spec.Secrets = map[string]string{"PASSWORD": secretName}
		spec.Require = model.WithCapability(spec.Require, model.CapabilitySecrets)
	}
	return spec
}

// submit queues a driver. Each submission but a notebook uploads a new file.
func (s *simulation) submit(owner caller, p program) {
	spec, cmd := p.spec(owner), &replogv1.Command{}
	if p.notebook {
		server := &replogv1.StartUserServer{Spec: codec.SpecToProto(spec)}
		cmd.Kind = &replogv1.Command_StartUserServer{StartUserServer: server}
	} else {
		spec.Artifacts = []model.Artifact{s.upload(owner, p.name)}
		cmd.Kind = &replogv1.Command_SubmitJob{SubmitJob: &replogv1.SubmitJob{Spec: codec.SpecToProto(spec)}}
	}
	s.jobs = append(s.jobs, &job{simulation: s, program: p, owner: owner, driver: s.master.call(owner, cmd).Job})
}

func (s *simulation) upload(owner caller, name string) model.Artifact {
	data := fmt.Appendf(nil, "# %s of %s at %s", name, owner.name, time.Now())
	digest := fmt.Sprintf("%x", sha256.Sum256(data))
	key := model.Upload{Owner: model.QualifiedName(owner.name, true), SHA256: digest}
	must(s.t, s.master.uploads.Upload(s.t.Context(), key, int64(len(data)), bytes.NewReader(data)))
	ownerHash := sha256.Sum256([]byte(key.Owner))
	path := filepath.Join(s.master.uploadsDir, fmt.Sprintf("%x-%s", ownerHash[:16], digest))
	s.promises.uploads[digest] = upload{path, time.Now()}
	return model.Artifact{Name: "job.py", SHA256: digest}
}

// advance does what the driver would do now, and reports whether it has terminated.
func (j *job) advance() (done bool) {
	v := j.master.View()
	d, _ := v.Job(j.driver)
	if d.State.Terminal() {
		j.promises.terminated(d)
		return true
	}
	e, placed := v.Attempt(d)
	if !placed || e.State != model.ExecutorRunning {
		return false
	}
	if j.attempt != e.Ref() {
		j.attempt, j.started, j.app, j.target = e.Ref(), time.Now(), "", 0
	}
	age := time.Since(j.started)
	switch {
	case age >= j.runtime:
		j.workers[e.Worker].exit(j.attempt, j.exitCode)
	case j.app == "":
		j.register()
	default:
		j.scale(j.executors[int(age/j.interval)%len(j.executors)])
	}
	return false
}

func (j *job) asDriver() caller { return caller{j.owner.name, j.attempt.String()} }

func (j *job) register() {
	spec := model.JobSpec{
		Name: j.name, User: j.owner.name, Kind: model.KindSpark, DriverAddr: "driver:7078",
		Profile: model.Profile{Cores: j.cores, MemoryMiB: int64(j.cores) * 2048},
		Spark:   &model.SparkSpec{MainClass: "Backend", Identity: j.attempt.String()},
	}
	j.token = command.NewSecret()
	register := &replogv1.SubmitJob{Spec: codec.SpecToProto(spec), Token: j.token}
	j.app = j.master.call(j.asDriver(), &replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: register}}).Job
	j.promises.apps[j.app] = true
}

// scale sets the target, and releases the oldest executors above it.
func (j *job) scale(target int) {
	if target == j.target {
		return
	}
	j.target = target
	var live []int32
	j.master.View().Executors(j.app, func(e *model.Executor) bool {
		if e.State.Live() {
			live = append(live, int32(e.ID))
		}
		return true
	})
	set := &replogv1.SetTargets{
		App: string(j.app), Token: j.token, Totals: []*replogv1.ProfileCount{{Count: int32(target)}},
		Kill: live[:max(0, len(live)-target)],
	}
	j.master.call(j.asDriver(), &replogv1.Command{Kind: &replogv1.Command_SetTargets{SetTargets: set}})
}

// active reports whether a job has not terminated.
func (m *master) active(id model.JobID) bool {
	j, ok := m.View().Job(id)
	return ok && !j.State.Terminal()
}
