package web

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	apiv1 "github.com/hearthd/hearth/proto/api/v1"
)

const (
	exampleBody = `{"command": ["echo", "hello"]}`
	// anonymousUser owns submissions without credentials. The leader replaces it with an
	// authenticated name.
	anonymousUser = "http"
)

// specOf converts a request to a valid spec, with the defaults of `hearth submit` or `hearth spark submit`. Only a
// Spark application depends on cluster and sparkDefaults. warning names the settings that have no effect, or that
// should be secrets.
func specOf(
	in *apiv1.SubmitRequest, cluster api.ClusterView, sparkDefaults map[string]string,
) (spec model.JobSpec, warning string, err error) {
	if (len(in.GetCommand()) == 0) == (in.GetSpark() == nil) {
		return spec, "", invalid(`set either command or spark; `+
			`send a body such as %s or {"spark": {"resource": "URL"}}`, exampleBody)
	}
	kind, err := kindOf(in)
	if err != nil {
		return spec, "", err
	}
	spec, err = commonSpecOf(in, kind)
	err = errors.Join(checkName(in), checkFields(in, kind), checkCounts(in), err)
	if kind == model.KindDriver {
		spec.Supervise = in.GetSupervise()
	} else {
		err = errors.Join(err, setExecutors(&spec, in))
	}
	if in.Retries != nil {
		spec.LimitRetries(int(in.GetRetries()))
	}
	switch {
	case err != nil:
		return model.JobSpec{}, "", err
	case in.GetSpark() != nil:
		return sparkSpecOf(in, spec.Files, cluster, sparkDefaults)
	}
	return spec, model.SecretHint(spec.Command.Env, nil), spec.Validate()
}

// kindOf returns the kind of job that a request asks for.
func kindOf(in *apiv1.SubmitRequest) (model.Kind, error) {
	switch mode := in.GetDeployMode(); {
	case mode != "" && mode != "client" && mode != "cluster":
		return "", invalid("deploy_mode %.64q: must be client or cluster", mode)
	case mode == "client" && in.GetSpark() != nil:
		return "", invalid("deploy_mode client: the driver of a Spark application that is sent to the masters " +
			"runs in the cluster; omit deploy_mode, or run spark-submit yourself")
	case mode == "cluster" || in.GetSpark() != nil:
		return model.KindDriver, nil
	case in.GetService():
		return model.KindService, nil
	}
	return model.KindBatch, nil
}

// checkFields rejects the fields that would have no effect on a job of this kind.
func checkFields(in *apiv1.SubmitRequest, kind model.Kind) error {
	what, fields := "a batch job", []protoreflect.Name{"supervise"}
	if kind == model.KindService {
		what, fields = "a service", []protoreflect.Name{"supervise", "completions"}
	}
	if kind == model.KindDriver {
		what = "a job in cluster mode"
		fields = []protoreflect.Name{
			"service", "completions", "executors", "max_cores", "min_executors", "chdir", "prefer",
		}
	}
	var errs []error
	message := in.ProtoReflect()
	for _, name := range fields {
		if message.Has(message.Descriptor().Fields().ByName(name)) {
			errs = append(errs, invalid("%s: does not apply to %s; remove it", name, what))
		}
	}
	return errors.Join(errs...)
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", model.ErrInvalid, fmt.Sprintf(format, args...))
}

// checkCounts rejects negative counts, and an explicit 0 where it would select the default.
func checkCounts(in *apiv1.SubmitRequest) error {
	counts := map[string]*int32{
		"completions": in.Completions, "executors": in.Executors,
		"cores": in.Cores, "max_cores": in.MaxCores, "min_executors": in.MinExecutors,
	}
	var errs []error
	if in.GetRetries() < 0 {
		errs = append(errs, invalid("retries %d: must not be negative", in.GetRetries()))
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if n := counts[name]; n != nil && *n < 1 {
			errs = append(errs, invalid("%s %d: must be at least 1; omit it for the default", name, *n))
		}
	}
	return errors.Join(errs...)
}

// setExecutors completes the spec of a batch job or a service.
func setExecutors(spec *model.JobSpec, in *apiv1.SubmitRequest) error {
	spec.Command.Dir, spec.Prefer = in.GetChdir(), in.GetPrefer()
	spec.CoresMax, spec.MinExecutors = int(in.GetMaxCores()), int(in.GetMinExecutors())
	if spec.CoresMax > 0 && spec.CoresMax < spec.Profile.Cores {
		return invalid("max_cores %d: must be at least cores (%d)", spec.CoresMax, spec.Profile.Cores)
	}
	spec.Executors = int(cmp.Or(in.GetExecutors(), in.GetCompletions(), 1))
	switch {
	case spec.Kind == model.KindBatch:
		spec.Completions = int(cmp.Or(in.GetCompletions(), in.GetExecutors(), 1))
		if spec.Completions > 1 {
			spec.Retries = config.DefaultArrayRetries
		}
	case in.Executors == nil && spec.CoresMax > 0:
		spec.Executors = model.TargetUnlimited
		return nil
	}
	if spec.MinExecutors > spec.Executors {
		return invalid("min_executors %d: must not exceed executors (%d)", spec.MinExecutors, spec.Executors)
	}
	return nil
}

// givenName returns the name that the user has chosen, or "" if the job gets a default one.
func givenName(in *apiv1.SubmitRequest) string {
	return cmp.Or(in.GetName(), in.GetSpark().GetConf()["spark.app.name"])
}

// checkName keeps a default name, such as python, from making one job of unrelated ones.
func checkName(in *apiv1.SubmitRequest) error {
	switch {
	case givenName(in) != "":
	case in.GetReplace():
		return invalid("replace: kills your other jobs with the same name, so it needs one; set name")
	case in.GetNotify() != "":
		return invalid("notify: reports failures and recoveries by the job's name, so it needs one; set name")
	}
	return nil
}

// commonSpecOf converts the fields that every kind of job has. The error lists all invalid ones.
func commonSpecOf(in *apiv1.SubmitRequest, kind model.Kind) (model.JobSpec, error) {
	var errs []error
	defaultMemory := config.DefaultSubmitMemory
	if kind == model.KindDriver {
		defaultMemory = config.DefaultDriverMemory
	}
	memory, err := model.ParseMemory(cmp.Or(in.GetMemory(), defaultMemory))
	if err != nil || memory < 1 {
		errs = append(errs, invalid("memory %.64q: must be a size such as 512m or 4g, from 1m to %s",
			in.GetMemory(), model.FormatMemory(model.MaxMemoryMiB)))
	}
	runtime, err := model.ParseDuration(cmp.Or(in.GetMaxRuntime(), "0"))
	tooShort := runtime != 0 && runtime < time.Millisecond
	if err != nil || tooShort {
		errs = append(errs, invalid("max_runtime %.64q: must be a duration of at least 1ms, such as 90m or 2d",
			in.GetMaxRuntime()))
	}
	profile := model.Profile{Cores: int(cmp.Or(in.GetCores(), 1)), MemoryMiB: memory, Resources: make(map[string]int)}
	p := model.ProcessSpec{
		Command: model.Command{Argv: in.GetCommand()}, Require: in.GetRequire(),
		EnforceMemory: in.GetEnforceMemory(), Secrets: in.GetSecrets(),
		Disconnect:   model.DisconnectPolicy(in.GetDisconnect()).Effective(),
		MaxRuntimeMs: runtime.Milliseconds(),
		Python:       model.NewPython(in.GetRequirements(), in.GetPython()),
		Replace:      in.GetReplace(), Notify: in.GetNotify(),
	}
	if in.GetKillGrace() != "" {
		p.KillGraceMs, err = config.ParseKillGrace(in.GetKillGrace())
		if err != nil {
			errs = append(errs, fmt.Errorf("kill_grace: %w", err))
		}
	}
	if in.GetRetryDelay() != "" {
		p.RetryDelayMs, err = config.ParseRetryDelay(in.GetRetryDelay())
		if err != nil {
			errs = append(errs, fmt.Errorf("retry_delay: %w", err))
		}
	}
	for name, amount := range in.GetResources() {
		profile.Resources[name] = int(amount)
	}
	for _, name := range slices.Sorted(maps.Keys(in.GetEnv())) {
		switch {
		case strings.Contains(name, "="):
			errs = append(errs, invalid(`env: a name must not contain "="; write {"NAME": "value"}`))
		case model.OverriddenEnv(name):
			errs = append(errs, invalid("env %.64q: Hearth sets this variable; use another name", name))
		}
		p.Command.Env = append(p.Command.Env, name+"="+in.GetEnv()[name])
	}
	for _, name := range slices.Sorted(maps.Keys(in.GetFiles())) {
		p.Files = append(p.Files, model.File{Name: name, Mode: 0o644, Data: []byte(in.GetFiles()[name])})
	}
	spec := model.JobSpec{
		Kind: kind, Name: in.GetName(), User: anonymousUser, Queue: in.GetQueue(), ProcessSpec: p, Profile: profile,
	}
	spec.Named = spec.Name != ""
	if !spec.Named && len(p.Command.Argv) > 0 {
		spec.Name = model.ProgramName(p.Command.Argv[0], "command")
	}
	return spec, errors.Join(errs...)
}
