package simulate

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
)

// Limits of a scenario.
const (
	// MaxBytes is the maximum file size.
	MaxBytes = 64 << 20
	// MaxSteps is the maximum number of steps.
	MaxSteps = 100_000
)

// defaultMemoryMiB is Spark's default for executors and drivers.
const defaultMemoryMiB = 1024

// Scenario is a parsed scenario. Create one with Read.
type Scenario struct {
	settings model.Settings
	steps    []step
}

type step struct {
	op string
	do func(w *world) error
}

// StepError identifies the step that is invalid or failed.
type StepError struct {
	Step int // counted from 0
	Op   string
	Err  error
}

// Error implements error.
func (e *StepError) Error() string {
	if e.Op == "" {
		return fmt.Sprintf("step %d: %v", e.Step, e.Err)
	}
	return fmt.Sprintf("step %d: %s: %v", e.Step, e.Op, e.Err)
}

// Unwrap returns the cause.
func (e *StepError) Unwrap() error { return e.Err }

// Read parses a scenario. Unknown or duplicate keys and out-of-range values yield errors that wrap
// model.ErrInvalid. Errors inside a step are of type *StepError.
func Read(data []byte) (*Scenario, error) {
	if len(data) > MaxBytes {
		return nil, fmt.Errorf("%w: scenario has %d bytes; the limit is %d", model.ErrTooLarge, len(data), MaxBytes)
	}
	v, err := readJSON(data)
	if err != nil {
		return nil, err
	}
	f := fieldsOf(v)
	s := &Scenario{settings: model.DefaultSettings()}
	if v := f.get("settings"); v != nil {
		s.settings, err = readSettings(v)
		if err != nil {
			return nil, fmt.Errorf("settings: %w", err)
		}
	}
	if f.o.values["steps"] == nil {
		f.fail("steps", "is missing")
	}
	list := f.list("steps")
	if err := f.done(); err != nil {
		return nil, err
	}
	if len(list) > MaxSteps {
		return nil, fmt.Errorf("%w: %d steps; the limit is %d", model.ErrTooLarge, len(list), MaxSteps)
	}
	for i, v := range list {
		st, err := readStep(v)
		if err != nil {
			return nil, &StepError{Step: i, Op: st.op, Err: err}
		}
		s.steps = append(s.steps, st)
	}
	return s, nil
}

func readSettings(v any) (model.Settings, error) {
	f, s := fieldsOf(v), model.DefaultSettings()
	s.SpreadOutApps = f.boolean("spread_out_apps", s.SpreadOutApps)
	s.WorkerSelectionPolicy = model.SelectionPolicy(f.text("worker_selection_policy", string(s.WorkerSelectionPolicy)))
	s.DefaultCores = atMost(f.number("default_cores", 0, 0), model.MaxCores)
	s.SpreadOutDrivers = f.boolean("spread_out_drivers", s.SpreadOutDrivers)
	s.MaxDrivers = atMost(f.number("max_drivers", 0, 0), model.MaxDriversLimit)
	s.UserCores = atMost(f.number("user_cores", 0, 0), model.MaxTotalCores)
	for _, name := range []string{
		model.SettingPolicy, model.SettingPreemptAfter, model.SettingPreemptGrace,
		model.SettingUserMemory, model.SettingUserWaiting, model.SettingUserWaitingSize,
	} {
		f.setting(&s, name, name)
	}
	readObjects(f, &s, "queues", model.QueueSetting, model.OptionWeight, model.OptionPriority,
		model.OptionMaxCores, model.OptionMaxMemory, model.OptionUsers, model.OptionPreemptible)
	readObjects(f, &s, "users", model.UserSetting, model.OptionMaxCores, model.OptionMaxMemory)
	if v := f.get("driver_share"); v != nil {
		n, ok := v.(json.Number)
		if !ok {
			f.fail("driver_share", "want a number, not %s", describe(v))
		}
		share, err := model.ParseShare(n.String())
		if ok && err != nil {
			f.fail("driver_share", "%v", err)
		}
		s.DriverShareMilli = share
	}
	if err := f.done(); err != nil {
		return s, err
	}
	return s, s.Validate()
}

// readObjects applies the list of queues or users under key. Each has a name and options.
func readObjects(
	f *fields, s *model.Settings, key string, setting func(name, option string) string, options ...string,
) {
	seen := make(map[string]bool)
	for i, v := range f.list(key) {
		o := fieldsOf(v)
		name := o.need("name")
		if seen[name] {
			o.fail("name", "%q: names must be unique", name)
		}
		seen[name] = true
		if err := s.Set(setting(name, model.OptionExists), "true"); err != nil {
			o.fail("name", "%v", err)
		}
		for _, option := range options {
			o.setting(s, option, setting(name, option))
		}
		if err := o.done(); err != nil {
			f.fail(key, "%d: %v", i, err)
		}
	}
}

// setting applies an optional field as `hearth settings set` would.
func (f *fields) setting(s *model.Settings, field, name string) {
	v := f.get(field)
	if v == nil {
		return
	}
	list, ok := v.([]any)
	if !ok {
		list = []any{v}
	}
	parts := make([]string, len(list))
	for i, elem := range list {
		switch elem.(type) {
		case string, bool, json.Number:
			parts[i] = fmt.Sprint(elem)
		default:
			f.fail(field, "want a string, number or boolean, not %s", describe(elem))
		}
	}
	if err := s.SetTyped(name, strings.Join(parts, ",")); err != nil {
		f.fail(field, "%v", err)
	}
}

// atMost clamps an effectively unlimited value to what the replicated state can hold.
func atMost(n int64, limit int) int { return int(min(n, int64(limit))) }

func readStep(v any) (step, error) {
	f := fieldsOf(v)
	op := f.need("op")
	if f.err != nil {
		return step{}, f.err
	}
	var do func(w *world) error
	switch op {
	case "add_worker":
		do = readAddWorker(f)
	case "remove_worker":
		id := f.need("id")
		do = func(w *world) error { return w.removeWorker(id) }
	case "submit_app":
		do = readSubmitApp(f)
	case "request_executors":
		do = readRequest(f)
	case "kill_executors":
		do = readKill(f)
	case "finish_app":
		name := f.need("app")
		do = func(w *world) error { return w.finishApp(name) }
	case "submit_driver":
		do = readSubmitDriver(f)
	case "finish_driver":
		name := f.need("driver")
		do = func(w *world) error { return w.finishDriver(name) }
	default:
		return step{}, fmt.Errorf("%w: unknown op %q", model.ErrInvalid, op)
	}
	return step{op, do}, f.done()
}

func readAddWorker(f *fields) func(w *world) error {
	id := f.need("id")
	o := model.Offer{
		Hostname: id, GRPCAddr: id + ":1", Cores: int(f.number("cores", 1, 0)), MemoryMiB: f.number("memory_mib", 1, 0),
		Resources: f.addresses("resources"), Labels: f.labels("labels"),
	}
	return func(w *world) error { return w.addWorker(id, o) }
}

func readSubmitApp(f *fields) func(w *world) error {
	name := f.need("app")
	spec := model.JobSpec{
		Name: name, Kind: model.KindTasks, DriverAddr: "simulated:1", Executors: model.TargetUnlimited,
		Profile: f.profile(model.Profile{MemoryMiB: defaultMemoryMiB}),
		User:    f.text("user", ""),
		Queue:   f.text("queue", ""), Prefer: f.labels("prefer"),
		ProcessSpec: model.ProcessSpec{Require: f.labels("require")},
	}
	if n, ok := f.optional("cores_max", 1); ok {
		spec.CoresMax = atMost(n, model.MaxCores)
	}
	if n, ok := f.optional("initial_executors", 0); ok {
		spec.Executors = atMost(n, model.MaxExecutors)
	}
	if n, ok := f.optional("min_executors", 0); ok {
		spec.MinExecutors = atMost(n, model.MaxGang+1)
	}
	namesMemory := f.o.values["executor_memory_mib"] != nil
	return func(w *world) error { return w.submitApp(name, w.withDefaultSize(w.asSpark(spec), namesMemory)) }
}

// profile reads an executor size. As in Spark, cores and memory default to those of base, but
// custom resources are not inherited.
func (f *fields) profile(base model.Profile) model.Profile {
	p := model.Profile{
		Cores:     base.Cores,
		MemoryMiB: f.number("executor_memory_mib", 1, base.MemoryMiB),
		Resources: f.amounts("executor_resources"),
	}
	if n, ok := f.optional("executor_cores", 1); ok {
		p.Cores = f.cores("executor_cores", n)
	}
	return p
}

func readRequest(f *fields) func(w *world) error {
	name := f.need("app")
	totals := map[int]int{}
	f.each("totals", func(key string, v any) error {
		id, err := profileID(key)
		if err != nil {
			return err
		}
		n, err := parseInt(v)
		if err == nil && n < 0 {
			err = fmt.Errorf("%d: must be at least 0", n)
		}
		totals[id] = atMost(n, model.MaxExecutors)
		return err
	})
	profiles := map[int]any{}
	f.each("profiles", func(key string, v any) error {
		id, err := profileID(key)
		profiles[id] = v
		if err != nil {
			return err
		}
		_, err = readProfile(v, model.Profile{MemoryMiB: defaultMemoryMiB})
		return err
	})
	if f.o.values["totals"] == nil {
		f.fail("totals", "is missing")
	}
	return func(w *world) error { return w.request(name, totals, profiles) }
}

func readProfile(v any, base model.Profile) (model.Profile, error) {
	f := fieldsOf(v)
	p := f.profile(base)
	return p, f.done()
}

// profileID parses a profile ID. It rejects leading zeros, so that each ID has one spelling.
func profileID(key string) (int, error) {
	id, err := strconv.ParseInt(key, 10, 31)
	if err != nil || id < 0 || strconv.FormatInt(id, 10) != key {
		return 0, errors.New("must be a profile ID")
	}
	return int(id), nil
}

func readKill(f *fields) func(w *world) error {
	name := f.need("app")
	var ids []int64
	for i, v := range f.list("executors") {
		n, err := parseInt(v)
		if err != nil {
			f.fail("executors", "%d: %v", i, err)
		}
		ids = append(ids, n)
	}
	if f.o.values["executors"] == nil {
		f.fail("executors", "is missing")
	}
	return func(w *world) error { return w.killExecutors(name, ids) }
}

func readSubmitDriver(f *fields) func(w *world) error {
	name := f.need("driver")
	spec := model.JobSpec{
		Name: name, Kind: model.KindDriver,
		Profile: model.Profile{
			Cores:     f.cores("cores", f.number("cores", 1, 1)),
			MemoryMiB: f.number("memory_mib", 1, defaultMemoryMiB),
			Resources: f.amounts("resources"),
		},
		Supervise: f.boolean("supervise", false),
		User:      f.text("user", ""), Queue: f.text("queue", ""),
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"simulated"}}},
	}
	return func(w *world) error { return w.submitDriver(name, spec) }
}

// addresses reads a worker's custom resources.
func (f *fields) addresses(name string) model.Resources {
	var out model.Resources
	f.each(name, func(key string, v any) error {
		list, ok := v.([]any)
		if !ok {
			return fmt.Errorf("want a list of addresses, not %s", describe(v))
		}
		addrs := []string{}
		for _, a := range list {
			s, ok := a.(string)
			if !ok {
				return fmt.Errorf("an address must be a string, not %s", describe(a))
			}
			addrs = append(addrs, s)
		}
		if out == nil {
			out = model.Resources{}
		}
		out[key] = addrs
		return nil
	})
	return out
}

// amounts reads custom resource requirements.
func (f *fields) amounts(name string) map[string]int {
	var out map[string]int
	f.each(name, func(key string, v any) error {
		n, err := parseInt(v)
		if err == nil && n < 1 {
			err = fmt.Errorf("%d: must be at least 1", n)
		}
		if err == nil && n > model.MaxAddresses {
			err = fmt.Errorf("%d: must be at most %d", n, model.MaxAddresses)
		}
		if out == nil {
			out = map[string]int{}
		}
		out[key] = int(n)
		return err
	})
	return out
}

// labels reads labels from an object or a list of "name=value" strings.
func (f *fields) labels(name string) map[string]string {
	var out map[string]string
	put := func(key, value string) error {
		if _, twice := out[key]; twice || key == "" {
			return errors.New("empty or duplicate label name")
		}
		if out == nil {
			out = map[string]string{}
		}
		out[key] = value
		return nil
	}
	if _, ok := f.o.values[name].([]any); ok {
		for _, v := range f.list(name) {
			s, _ := v.(string)
			key, value, found := strings.Cut(s, "=")
			if !found {
				f.fail(name, `want "name=value", not %s`, describe(v))
			} else if err := put(key, value); err != nil {
				f.fail(name, "%q: %v", s, err)
			}
		}
		return out
	}
	f.each(name, func(key string, v any) error {
		s, ok := v.(string)
		if !ok {
			return fmt.Errorf("the value of a label must be a string, not %s", describe(v))
		}
		return put(key, s)
	})
	return out
}
