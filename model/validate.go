package model

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/hearthd/hearth/internal/safetext"
)

// Validate returns all validation errors, joined. Each wraps ErrInvalid or ErrTooLarge.
func (s JobSpec) Validate() error {
	var errs []error
	bad := appendInvalid(&errs)
	checkName(bad, "name", s.Name, true)
	checkName(bad, "user", s.User, false)
	checkName(bad, "driver_addr", s.DriverAddr, false)
	if s.CoresMax < 0 || s.CoresMax > MaxCores {
		bad("cores_max %d: must be between 0 (no limit) and %d", s.CoresMax, MaxCores)
	}
	outOfRange := s.Executors < 0 || s.Executors > MaxExecutors
	if s.Executors != TargetUnlimited && outOfRange {
		bad("executors %d: must be between 0 and %d, or unlimited", s.Executors, MaxExecutors)
	}
	if len(s.Artifacts) > 0 && s.Kind.HasDriver() {
		bad("artifacts: supported only for batch jobs, services and cluster-mode drivers")
	}
	if !s.validAttempt() {
		bad("driver %q, attempt %d: must identify a cluster-mode driver attempt or be unset", s.Driver, s.Attempt)
	}
	s.validatePlace(bad)
	s.validateBatch(bad)
	errs = append(errs, s.validate(s.Kind == KindSpark || s.SparkSubmit)...)
	if s.PythonLock != "" {
		errs = append(errs, CheckPythonLock(s.PythonLock))
	}
	if !s.IsDriver() {
		errs = append(errs, s.Profile.validate()...)
		s.rejectDriverFields(bad)
	}
	switch s.Kind {
	case KindDriver:
		errs = append(errs, s.validateDriver()...)
	case KindTasks:
		if s.DriverAddr == "" {
			bad("driver_addr: must be the host:port where executors reach the driver")
		}
		if s.DriverCert != "" {
			if err := ValidDigest(s.DriverCert); err != nil {
				errs = append(errs, fmt.Errorf("driver_cert: %w", err))
			}
		}
	case KindBatch, KindService:
		s.validateCommandKind(bad)
	case KindSpark:
		s.validateSparkKind(bad)
	default:
		bad("kind %q: must be %q, %q, %q, %q or %q", s.Kind, KindBatch, KindService, KindTasks, KindSpark, KindDriver)
	}
	mayBeElastic := s.Kind == KindSpark && s.MinExecutors <= 1
	if s.Profile.MinCores != 0 && !mayBeElastic {
		bad("min_cores: supported only for the executors of kind %q, without min_executors", KindSpark)
	}
	if s.OwnSettings != nil && !s.SparkSubmit {
		bad("own_settings: only a Spark driver has them")
	}
	if s.Spark != nil && s.Kind != KindSpark {
		bad("spark: supported only for kind %q", KindSpark)
	}
	n := len(s.Name) + len(s.User) + len(s.DriverAddr) + len(s.DriverCert)
	n += s.Spark.bytes() + s.OwnSettings.bytes() + s.bytes()
	if n > MaxSpecBytes {
		errs = append(errs, fmt.Errorf("%w: the spec is %d bytes including files; the limit is %d: %s",
			ErrTooLarge, n, MaxSpecBytes, s.howToShrink()))
	}
	return errors.Join(errs...)
}

const fewerArguments = "let the worker expand the pattern, as in sh -c 'gzip *.csv', or use `hearth run`"

// howToShrink returns the advice for the largest part of a spec that is too large.
func (s JobSpec) howToShrink() string {
	advice, most := "use artifacts for large files", ProcessSpec{Files: s.Files, Artifacts: s.Artifacts}.bytes()
	for _, part := range []struct {
		spec   ProcessSpec
		advice string
	}{
		{ProcessSpec{Command: Command{Argv: s.Command.Argv}}, "shorten the arguments: " + fewerArguments},
		{ProcessSpec{Command: Command{Env: s.Command.Env}}, "move long environment variables into a file"},
		{ProcessSpec{SparkProperties: s.SparkProperties}, "remove Spark properties, or move long values into a file"},
		{ProcessSpec{Python: s.Python}, "shorten the Python requirements"},
	} {
		if n := part.spec.bytes(); n > most {
			advice, most = part.advice, n
		}
	}
	return advice
}

func (s JobSpec) validateDriver() (errs []error) {
	bad := appendInvalid(&errs)
	if cores := s.Profile.Cores; cores < 1 || cores > MaxCores {
		bad("driver cores %d: must be between 1 and %d", cores, MaxCores)
	}
	if mib := s.Profile.MemoryMiB; mib < 1 || mib > MaxMemoryMiB {
		bad("driver memory_mib %d: must be between 1 and %d", mib, MaxMemoryMiB)
	}
	if len(s.Command.Argv) == 0 {
		bad("command: must not be empty")
	}
	if s.RetryDelayMs != 0 && !s.Relaunched() {
		bad("retry delay: has no effect on a driver that runs only once; add --retries or --supervise")
	}
	if s.Executors != 0 || s.MinExecutors != 0 || s.CoresMax != 0 || len(s.Prefer) > 0 {
		bad("executors, min_executors, cores_max and prefer: a driver is one process; " +
			"set them for the applications that it registers")
	}
	if s.Driver != "" || s.DriverAddr != "" || s.DriverCert != "" {
		bad("driver, driver_addr and driver_cert: a driver has no driver of its own; omit them")
	}
	validateLabels(bad, "executor_require", s.ExecutorRequire)
	if s.ExecutorProfile.MemoryMiB != 0 {
		errs = append(errs, s.ExecutorProfile.validate()...)
	}
	errs = append(errs, s.Profile.Overhead.validate(s.Profile.MemoryMiB)...)
	resources := Profile{MemoryMiB: 1, Resources: s.Profile.Resources} // the rest is validated above
	return append(errs, resources.validate()...)
}

func (s JobSpec) rejectDriverFields(bad func(string, ...any)) {
	describesExecutors := s.ExecutorProfile.MemoryMiB != 0 || s.ExecutorProfile.Cores != 0 ||
		len(s.ExecutorProfile.Resources) > 0 || len(s.ExecutorRequire) > 0
	if s.Supervise || s.SparkSubmit || describesExecutors {
		bad("supervise, spark_submit, executor_profile and executor_require: supported only for kind %q", KindDriver)
	}
}

func (s JobSpec) validateBatch(bad func(string, ...any)) {
	batch := s.Kind == KindBatch
	switch {
	case batch && s.Completions < 1:
		bad("completions %d: a job needs at least one", s.Completions)
	case !batch && s.Completions != 0:
		bad("completions %d: supported only for batch jobs, not for services or applications with a driver",
			s.Completions)
	case !batch && s.Retries != 0:
		bad("retries %d: supported only for batch jobs", s.Retries)
	case s.Retries < 0 || s.Retries > MaxRetries:
		bad("retries %d: must be between 0 and %d", s.Retries, MaxRetries)
	case s.AtMostOnce && s.Kind.HasDriver():
		bad("at_most_once: supported only for batch jobs, services and cluster-mode drivers")
	case s.AtMostOnce && max(s.Retries, s.MaxFailures-1) > 0:
		bad("at_most_once: contradicts the job's retries; set only one of them")
	case batch && s.Retries == 0 && s.RetryDelayMs != 0:
		bad("retry delay: has no effect on a job without retries; add --retries")
	case !batch && !s.IsDriver() && s.RetryDelayMs != 0:
		bad("retry delay: supported only for batch jobs and drivers; remove --retry-delay")
	}
}

// validatePlace validates the queue, gang size and preferred labels.
func (s JobSpec) validatePlace(bad func(string, ...any)) {
	if s.MaxFailures != 0 && s.Kind != KindService && !s.IsDriver() {
		bad("MaxFailures: applies to services and drivers; for a batch job, set Retries")
	}
	validateQueue(bad, s.Queue)
	switch {
	case s.MinExecutors < 0 || s.MinExecutors > MaxGang:
		bad("min_executors %d: must be between 0 (no gang) and %d", s.MinExecutors, MaxGang)
	case s.MinExecutors > 0 && s.CoresMax > 0 && s.MinExecutors*max(s.Profile.Cores, 1) > s.CoresMax:
		bad("min_executors %d: %d executors of %d cores need more than cores_max %d",
			s.MinExecutors, s.MinExecutors, max(s.Profile.Cores, 1), s.CoresMax)
	}
	validateLabels(bad, "prefer", s.Prefer)
}

// appendInvalid returns a function that adds a formatted ErrInvalid to errs.
func appendInvalid(errs *[]error) func(format string, args ...any) {
	return func(format string, args ...any) {
		*errs = append(*errs, fmt.Errorf("%w: "+format, append([]any{ErrInvalid}, args...)...))
	}
}

func validateQueue(bad func(string, ...any), name string) {
	if err := ValidQueueName(name); name != "" && err != nil {
		bad("queue: %v", err)
	}
}

func validateLabels(bad func(string, ...any), field string, labels map[string]string) {
	if len(labels) > MaxLabels {
		bad("%s: %d labels, the limit is %d", field, len(labels), MaxLabels)
	}
	for k, v := range labels {
		checkName(bad, field+": label", k, true)
		checkName(bad, field+": label "+k, v, false)
	}
}

// validAttempt reports whether Driver and Attempt are both valid or both unset.
func (s JobSpec) validAttempt() bool {
	if s.Driver == "" {
		return s.Attempt == 0
	}
	return ValidDriverID(s.Driver) && s.Attempt >= 1
}

func (s JobSpec) validateCommandKind(bad func(string, ...any)) {
	if len(s.Command.Argv) == 0 {
		bad("command: must not be empty")
	}
	if s.Executors == TargetUnlimited && s.CoresMax == 0 {
		bad("executors: a job or service requires an executor count or cores_max")
	}
	if s.Completions > MaxExecutors {
		bad("completions %d: must be at most %d", s.Completions, MaxExecutors)
	}
	if s.DriverAddr != "" {
		bad("driver_addr %q: not supported for jobs and services", s.DriverAddr)
	}
	if s.DriverCert != "" {
		bad("driver_cert: not supported for jobs and services")
	}
}

// Validate validates the profile. Errors wrap ErrInvalid.
func (p Profile) Validate() error { return errors.Join(p.validate()...) }

func (p Profile) validate() []error {
	errs := append(p.Overhead.validate(p.MemoryMiB), p.validateElastic()...)
	if p.Cores < 0 || p.Cores > MaxCores {
		errs = append(errs, fmt.Errorf("%w: executor_cores %d: must be between 1 and %d, or unset",
			ErrInvalid, p.Cores, MaxCores))
	}
	if p.MemoryMiB < 1 || p.MemoryMiB > MaxMemoryMiB {
		errs = append(errs, fmt.Errorf("%w: executor_memory_mib %d: must be between 1 and %d",
			ErrInvalid, p.MemoryMiB, MaxMemoryMiB))
	}
	if len(p.Resources) > MaxResourceNames {
		errs = append(errs, fmt.Errorf("%w: executor_resources: %d names, the limit is %d",
			ErrInvalid, len(p.Resources), MaxResourceNames))
	}
	for name, n := range p.Resources {
		badName := name == "" || len(name) > MaxNameBytes || strings.ContainsFunc(name, unprintable)
		if badName || n < 1 || n > MaxAddresses {
			errs = append(errs,
				fmt.Errorf("%w: executor_resources %q=%d: needs a printable name of at most %d bytes "+
					"and a number between 1 and %d",
					ErrInvalid, name, n, MaxNameBytes, MaxAddresses))
		}
	}
	return errs
}

func (c Command) validate() []error {
	var errs []error
	if len(c.Argv) > MaxArgs {
		errs = append(errs, fmt.Errorf("%w: command: %d arguments, the limit is %d: %s",
			ErrInvalid, len(c.Argv), MaxArgs, fewerArguments))
	}
	if len(c.Env) > MaxEnv {
		errs = append(errs, fmt.Errorf("%w: command: %d environment variables, the limit is %d",
			ErrInvalid, len(c.Env), MaxEnv))
	}
	for _, a := range c.Argv {
		if strings.ContainsRune(a, 0) {
			errs = append(errs, fmt.Errorf("%w: command: an argument contains a NUL byte", ErrInvalid))
			break
		}
	}
	if len(c.Argv) > 0 && c.Argv[0] == "" {
		errs = append(errs, fmt.Errorf("%w: command: program name is empty", ErrInvalid))
	}
	for _, e := range c.Env {
		name, _, ok := strings.Cut(e, "=")
		if !ok || name == "" || strings.ContainsRune(e, 0) {
			errs = append(errs, fmt.Errorf("%w: environment entry %q: want NAME=value without NUL", ErrInvalid, e))
		}
	}
	if c.Dir != "" && !path.IsAbs(c.Dir) {
		errs = append(errs, fmt.Errorf("%w: working directory %q: must be absolute", ErrInvalid, c.Dir))
	}
	return errs
}

func (f File) validate() error {
	clean := path.Clean(f.Name)
	canonical := f.Name != "" && clean == f.Name && !strings.ContainsRune(f.Name, 0)
	notBelowDir := path.IsAbs(clean) || clean == "." || clean == ".." || strings.HasPrefix(clean, "../")
	if !canonical || notBelowDir {
		return fmt.Errorf("%w: file %q: must be a clean relative path inside the executor's directory",
			ErrInvalid, f.Name)
	}
	return nil
}

// Validate returns all validation errors, joined. Each wraps ErrInvalid.
func (o Offer) Validate() error {
	var errs []error
	bad := appendInvalid(&errs)
	checkName(bad, "hostname", o.Hostname, true)
	errs = append(errs, ValidNodeName(o.Name))
	for _, s := range []string{o.GRPCAddr, o.SerfAddr, o.HTTPAddr, o.Version} {
		checkName(bad, "address or version", s, false)
	}
	if o.GRPCAddr == "" {
		bad("grpc_addr: must be host:port")
	}
	if o.Cores < 1 || o.Cores > MaxCores {
		bad("cores %d: must be between 1 and %d", o.Cores, MaxCores)
	}
	if o.MemoryMiB < 1 || o.MemoryMiB > MaxMemoryMiB {
		bad("memory_mib %d: must be between 1 and %d", o.MemoryMiB, MaxMemoryMiB)
	}
	if o.CoresTotal < 0 || o.CoresTotal > MaxCores || o.MemoryTotalMiB < 0 || o.MemoryTotalMiB > MaxMemoryMiB {
		bad("cores_total %d, memory_total_mib %d: must be between 0 (unknown) and %d, %d",
			o.CoresTotal, o.MemoryTotalMiB, MaxCores, MaxMemoryMiB)
	}
	if len(o.Resources) > MaxResourceNames {
		bad("resources: %d names, the limit is %d", len(o.Resources), MaxResourceNames)
	}
	for name, addrs := range o.Resources {
		checkName(bad, "resource", name, true)
		if len(addrs) > MaxAddresses {
			bad("resource %s: %d addresses, the limit is %d", name, len(addrs), MaxAddresses)
		}
		seen := make(map[string]bool, len(addrs))
		for _, a := range addrs {
			if a == "" || len(a) > MaxNameBytes || strings.ContainsFunc(a, unprintable) || seen[a] {
				bad("resource %s: address %q is empty, too long, unprintable or given twice", name, a)
			}
			seen[a] = true
		}
	}
	if len(o.Labels) > MaxLabels {
		bad("labels: %d, the limit is %d", len(o.Labels), MaxLabels)
	}
	for k, v := range o.Labels {
		checkName(bad, "label", k, true)
		checkName(bad, "label "+k, v, false)
	}
	return errors.Join(errs...)
}

// Validate checks settings; wraps ErrInvalid.
func (s Settings) Validate() error { return s.ValidateWithin(MaxQueues) }

// ValidateWithin is Validate with another limit on the number of queues.
func (s Settings) ValidateWithin(maxQueues int) error {
	var errs []error
	known := false
	for _, p := range SelectionPolicies() {
		known = known || p == s.WorkerSelectionPolicy
	}
	if !known {
		errs = append(errs, fmt.Errorf("%w: worker_selection_policy %q: must be one of %v",
			ErrInvalid, s.WorkerSelectionPolicy, SelectionPolicies()))
	}
	if s.DefaultCores < 0 || s.DefaultCores > MaxCores {
		errs = append(errs, fmt.Errorf("%w: default_cores %d: must be between 0 (no limit) and %d",
			ErrInvalid, s.DefaultCores, MaxCores))
	}
	if s.MaxDrivers < 0 || s.MaxDrivers > MaxDriversLimit {
		errs = append(errs, fmt.Errorf("%w: max_drivers %d: must be between 0 (no limit) and %d",
			ErrInvalid, s.MaxDrivers, MaxDriversLimit))
	}
	if s.DriverShareMilli < 0 || s.DriverShareMilli > 1000 {
		errs = append(errs, fmt.Errorf("%w: driver_share %s: must be between 0 (no limit) and 1",
			ErrInvalid, FormatShare(s.DriverShareMilli)))
	}
	if s.UserCores < 0 || s.UserCores > MaxTotalCores {
		errs = append(errs, fmt.Errorf("%w: user_cores %d: must be between 0 (no limit) and %d",
			ErrInvalid, s.UserCores, MaxTotalCores))
	}
	if s.KillGraceMs < 1 || s.KillGraceMs > MaxKillGraceMs {
		errs = append(errs, fmt.Errorf("%w: kill_grace %s: must be between 1ms and %s",
			ErrInvalid, FormatMs(s.KillGraceMs), FormatMs(MaxKillGraceMs)))
	}
	if ms := s.HistoryRetentionMs; ms < MinHistoryRetentionMs || ms > MaxHistoryRetentionMs {
		errs = append(errs, fmt.Errorf("%w: history_retention %s: must be between %s and %s",
			ErrInvalid, FormatMs(ms), FormatMs(MinHistoryRetentionMs), FormatMs(MaxHistoryRetentionMs)))
	}
	if n := s.HistoryMaxRecords; n < 1 || n > MaxHistoryRecords {
		errs = append(errs, fmt.Errorf("%w: history_max_records %d: must be between 1 and %d",
			ErrInvalid, n, MaxHistoryRecords))
	}
	errs = append(errs, s.validateHistoryServer(), s.validateGroups(),
		s.validateIdentities(), s.validateSparkDefaults())
	return errors.Join(append(errs, s.validateSharing(maxQueues)...)...)
}

// validateSharing checks the policy, the queues and the limits of users.
func (s Settings) validateSharing(maxQueues int) (errs []error) {
	if s.Policy != PolicyFIFO && s.Policy != PolicyFair {
		errs = append(errs, fmt.Errorf("%w: policy %q: must be %s or %s", ErrInvalid, s.Policy, PolicyFIFO, PolicyFair))
	}
	if !slices.Contains([]string{"", OverheadAuto, OverheadOn, OverheadOff}, s.SparkOverhead) {
		errs = append(errs, fmt.Errorf("%w: %s %q: must be auto, on or off",
			ErrInvalid, SettingSparkOverhead, s.SparkOverhead))
	}
	if s.PreemptAfterMs < 0 || s.PreemptAfterMs > MaxPreemptMs {
		errs = append(errs, fmt.Errorf("%w: preempt_after %s: must be between 0 (never) and %s",
			ErrInvalid, FormatMs(s.PreemptAfterMs), FormatMs(MaxPreemptMs)))
	}
	if s.PreemptGraceMs < 1 || s.PreemptGraceMs > MaxPreemptMs {
		errs = append(errs, fmt.Errorf("%w: preempt_grace %s: must be between 1ms and %s",
			ErrInvalid, FormatMs(s.PreemptGraceMs), FormatMs(MaxPreemptMs)))
	}
	if s.UserWaiting < 0 || s.UserWaitingMiB < 0 || s.UserMemoryMiB < 0 {
		errs = append(errs, fmt.Errorf("%w: user_memory, user_waiting and user_waiting_size must not be negative; "+
			"0 means no limit", ErrInvalid))
	}
	if len(s.Users) > MaxUsers {
		errs = append(errs, fmt.Errorf("%w: %d users have limits of their own: the limit is %d",
			ErrInvalid, len(s.Users), MaxUsers))
	}
	for i, u := range s.Users {
		errs = append(errs, u.Validate())
		if i > 0 && s.Users[i-1].Name >= u.Name {
			errs = append(errs, fmt.Errorf("%w: users: %q: names must be unique and sorted", ErrInvalid, u.Name))
		}
	}
	if len(s.Queues) > maxQueues {
		errs = append(errs, fmt.Errorf("%w: queues: %d, the limit is %d", ErrInvalid, len(s.Queues), maxQueues))
	}
	for i, q := range s.Queues {
		errs = append(errs, q.Validate())
		if i > 0 && s.Queues[i-1].Name >= q.Name {
			errs = append(errs, fmt.Errorf("%w: queues: %q: names must be unique and sorted", ErrInvalid, q.Name))
		}
	}
	return errs
}

func checkName(bad func(string, ...any), field, v string, required bool) {
	if required && v == "" {
		bad("%s: must not be empty", field)
	}
	if len(v) > MaxNameBytes {
		bad("%s: %d bytes, the limit is %d", field, len(v), MaxNameBytes)
	}
	if strings.ContainsFunc(v, unprintable) {
		bad("%s %q: must be printable UTF-8", safetext.Line(field), v)
	}
}

func unprintable(r rune) bool { return safetext.Unsafe(r) || r == unicode.ReplacementChar }

// PrintableName makes any string a valid name. It truncates it to MaxNameBytes and replaces control
// characters and invalid UTF-8 with spaces.
func PrintableName(name string) string {
	name = strings.Map(func(r rune) rune {
		if unprintable(r) {
			return ' '
		}
		return r
	}, name)
	return strings.ToValidUTF8(name[:min(len(name), MaxNameBytes)], "")
}

// ValidRequestID checks a request id: 1 to MaxRequestIDBytes printable ASCII.
func ValidRequestID(id string) error {
	if id == "" || len(id) > MaxRequestIDBytes {
		return fmt.Errorf("%w: request id: %d bytes, want 1 to %d", ErrInvalid, len(id), MaxRequestIDBytes)
	}
	for i := range len(id) {
		if id[i] <= ' ' || id[i] > '~' {
			return fmt.Errorf("%w: request id %q: must be printable ASCII without spaces", ErrInvalid, id)
		}
	}
	return nil
}

// TrimReason makes s one line that is safe to display, of at most MaxReasonBytes. It is idempotent.
func TrimReason(s string) string {
	return TrimText(safetext.Line(TrimText(s, MaxReasonBytes)), MaxReasonBytes)
}

// TrimText truncates s to limit bytes at a rune boundary.
func TrimText(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	cut := limit - len("…")
	for cut > 0 && s[cut]&0xC0 == 0x80 {
		cut--
	}
	return s[:cut] + "…"
}

// JoinFirst joins up to limit names, and counts the others, as in "a, b and 3 more".
func JoinFirst(names []string, limit int) string {
	if len(names) <= limit {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
}
