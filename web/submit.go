package web

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	apiv1 "github.com/hearthd/hearth/proto/api/v1"
	"github.com/hearthd/hearth/spark/submit"
)

const (
	exampleBody = `{"command": ["echo", "hello"]}`
	// anonymousUser owns submissions without credentials. The leader replaces it with an
	// authenticated name.
	anonymousUser = "http"
)

// specOf converts a request to a valid spec, with the defaults of `hearth submit`. The error lists
// all invalid fields.
func specOf(in *apiv1.SubmitRequest) (model.JobSpec, error) {
	if len(in.GetCommand()) == 0 {
		return model.JobSpec{}, invalid("command: must not be empty; send a body such as %s", exampleBody)
	}
	if err := checkName(in.GetName(), in); err != nil {
		return model.JobSpec{}, err
	}
	spec, err := commonSpecOf(in, config.DefaultSubmitMemory)
	spec.Kind, spec.Command.Dir, spec.Prefer = model.KindService, in.GetChdir(), in.GetPrefer()
	spec.CoresMax, spec.MinExecutors = int(in.GetMaxCores()), int(in.GetMinExecutors())
	if spec.CoresMax > 0 && spec.CoresMax < spec.Profile.Cores {
		err = errors.Join(err, invalid("max_cores %d: must be at least cores (%d)", spec.CoresMax, spec.Profile.Cores))
	}
	err = errors.Join(checkCounts(map[string]*int32{
		"completions": in.Completions, "executors": in.Executors,
		"cores": in.Cores, "max_cores": in.MaxCores, "min_executors": in.MinExecutors,
	}), setTarget(&spec, in), err)
	if err == nil {
		err = spec.Validate()
	}
	return spec, err
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", model.ErrInvalid, fmt.Sprintf(format, args...))
}

// checkCounts rejects an explicit 0, which would otherwise select the default.
func checkCounts(counts map[string]*int32) error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if n := counts[name]; n != nil && *n < 1 {
			errs = append(errs, invalid("%s %d: must be at least 1; omit it for the default", name, *n))
		}
	}
	return errors.Join(errs...)
}

// setTarget sets the number of executors, and makes spec a batch job unless it is a service.
func setTarget(spec *model.JobSpec, in *apiv1.SubmitRequest) error {
	spec.Executors = int(cmp.Or(in.GetExecutors(), in.GetCompletions(), 1))
	switch {
	case !in.GetService():
		spec.Kind, spec.Completions = model.KindBatch, int(cmp.Or(in.GetCompletions(), in.GetExecutors(), 1))
		spec.Retries = int(in.GetRetries())
		if in.Retries == nil && spec.Completions > 1 {
			spec.Retries = config.DefaultArrayRetries
		}
	case in.Completions != nil || in.Retries != nil:
		return invalid("completions and retries apply to jobs; remove them or service")
	case in.Executors == nil && spec.CoresMax > 0:
		spec.Executors = model.TargetUnlimited
		return nil
	}
	if spec.MinExecutors > spec.Executors {
		return invalid("min_executors %d: must not exceed executors (%d)", spec.MinExecutors, spec.Executors)
	}
	return nil
}

// commonFields are the fields that both bodies of a submission have.
type commonFields interface {
	GetName() string
	GetQueue() string
	GetCommand() []string
	GetRequire() map[string]string
	GetDisconnect() string
	GetEnforceMemory() bool
	GetMaxFailures() int32
	GetRequirements() string
	GetPython() string
	GetCores() int32
	GetMemory() string
	GetMaxRuntime() string
	GetKillGrace() string
	GetRetryDelay() string
	GetResources() map[string]int32
	GetEnv() map[string]string
	GetSecrets() map[string]string
	GetFiles() map[string]string
	GetReplace() bool
	GetNotify() string
}

// checkName keeps a default name, such as python, from making one job of unrelated ones.
func checkName(name string, in commonFields) error {
	switch {
	case name != "":
	case in.GetReplace():
		return invalid("replace: kills your other jobs with the same name, so it needs one; set name")
	case in.GetNotify() != "":
		return invalid("notify: reports failures and recoveries by the job's name, so it needs one; set name")
	}
	return nil
}

// commonSpecOf returns a spec that lacks its kind. The error lists all invalid fields.
func commonSpecOf(in commonFields, defaultMemory string) (model.JobSpec, error) {
	var errs []error
	memory, err := model.ParseMemory(cmp.Or(in.GetMemory(), defaultMemory))
	if err != nil || memory < 1 {
		errs = append(errs, invalid("memory %.64q: must be a size such as 512m or 4g, from 1m to %s",
			in.GetMemory(), model.FormatMemory(model.MaxMemoryMiB)))
	}
	runtime, err := time.ParseDuration(cmp.Or(in.GetMaxRuntime(), "0"))
	tooShort := runtime != 0 && runtime < time.Millisecond
	if err != nil || tooShort {
		errs = append(errs, invalid("max_runtime %.64q: must be a duration of at least 1ms, such as 30s or 2h",
			in.GetMaxRuntime()))
	}
	profile := model.Profile{Cores: int(cmp.Or(in.GetCores(), 1)), MemoryMiB: memory, Resources: make(map[string]int)}
	p := model.ProcessSpec{
		Command: model.Command{Argv: in.GetCommand()}, Require: in.GetRequire(),
		EnforceMemory: in.GetEnforceMemory(), Secrets: in.GetSecrets(),
		Disconnect:   model.DisconnectPolicy(in.GetDisconnect()).Effective(),
		MaxRuntimeMs: runtime.Milliseconds(), MaxFailures: int(in.GetMaxFailures()),
		Python: model.NewPython(in.GetRequirements(), in.GetPython()), Replace: in.GetReplace(), Notify: in.GetNotify(),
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
		Name: in.GetName(), User: anonymousUser, Queue: in.GetQueue(), ProcessSpec: p, Profile: profile,
	}
	spec.Named = spec.Name != ""
	if !spec.Named && len(p.Command.Argv) > 0 {
		spec.Name = model.ProgramName(p.Command.Argv[0], "command")
	}
	return spec, errors.Join(errs...)
}

// addCommonProperties is the counterpart of commonSpecOf for a Spark driver, whose spec comes from its properties.
// It adds those of the fields that are set.
func addCommonProperties(props map[string]string, in commonFields) {
	for key, value := range map[string]string{
		"spark.app.name": in.GetName(), "spark.driver.memory": in.GetMemory(), submit.QueueProperty: in.GetQueue(),
		submit.MaxRuntimeProperty: in.GetMaxRuntime(), submit.KillGraceProperty: in.GetKillGrace(),
		submit.DisconnectProperty: in.GetDisconnect(), submit.NotifyProperty: in.GetNotify(),
		model.SparkRequirementsProperty: in.GetRequirements(), model.SparkPythonProperty: in.GetPython(),
		model.SparkSecretsProperty: model.FormatSecrets(in.GetSecrets()), submit.RetryDelayProperty: in.GetRetryDelay(),
	} {
		if value != "" {
			props[key] = value
		}
	}
	if n := in.GetCores(); n != 0 {
		props["spark.driver.cores"] = strconv.Itoa(int(n))
	}
	if n := in.GetMaxFailures(); n != 0 {
		props[submit.MaxFailuresProperty] = strconv.Itoa(int(n))
	}
	if in.GetReplace() {
		props[submit.ReplaceProperty] = "true"
	}
	for name, amount := range in.GetResources() {
		props["spark.driver.resource."+name+".amount"] = strconv.Itoa(int(amount))
	}
}
