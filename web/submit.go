package web

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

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

// checkName keeps a default name, such as python, from making one job of unrelated ones.
func checkName(name string, replace bool, notify string) error {
	switch {
	case name != "":
	case replace:
		return invalid("replace: kills your other jobs with the same name, so it needs one; set name")
	case notify != "":
		return invalid("notify: reports failures and recoveries by the job's name, so it needs one; set name")
	}
	return nil
}

// specOf converts a request to a valid spec, with the defaults of `hearth submit`. The error lists
// all invalid fields.
func specOf(in *apiv1.SubmitRequest) (model.JobSpec, error) {
	if len(in.GetCommand()) == 0 {
		return model.JobSpec{}, invalid("command: must not be empty; send a body such as %s", exampleBody)
	}
	if err := checkName(in.GetName(), in.GetReplace(), in.GetNotify()); err != nil {
		return model.JobSpec{}, err
	}
	process, profile, err := processOf(in, config.DefaultSubmitMemory)
	process.Command.Dir = in.GetChdir()
	spec := model.JobSpec{
		Kind: model.KindService, User: anonymousUser,
		Name:        cmp.Or(in.GetName(), model.ProgramName(in.GetCommand()[0], "command")),
		ProcessSpec: process, Profile: profile, Queue: in.GetQueue(), Prefer: in.GetPrefer(),
		CoresMax: int(in.GetMaxCores()), MinExecutors: int(in.GetMinExecutors()),
	}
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

// setTarget sets the number of executors, and makes spec a job unless it is a service.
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

// processFields are the fields that the requests for applications and drivers share.
type processFields interface {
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

// processOf parses in. The error lists all invalid fields.
func processOf(in processFields, defaultMemory string) (model.ProcessSpec, model.Profile, error) {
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
	return p, profile, errors.Join(errs...)
}
