package job

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/internal/cron"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/spark/submit"
)

// This file has the flags that all submit commands share.

const enforceMemoryHelp = "make --memory a hard limit, and run only on workers that enforce it"

// workFlags are shared by the commands that start a job. `hearth spark submit` turns them into Spark properties.
// `hearth rerun` and `hearth schedule run` have only those of bindRestarting.
type workFlags struct {
	cluster    cmdutil.ClusterFlags
	out        cmdutil.Output
	name       string
	env        []string
	unsetEnv   []string
	secrets    []string
	python     pythonFlags
	supervise  bool
	retries    int
	retryDelay time.Duration
	maxRuntime time.Duration
	killGrace  time.Duration
	disconnect string
	wait       bool
	detach     bool
	follow     bool
	verbose    bool
	recurring  recurringFlags

	killOnInterrupt bool

	local localFiles // filled in while the spec is built
}

// bind registers the flags that both submit commands have. retriesDefault describes the default of --retries.
func (f *workFlags) bind(cmd *cobra.Command, retriesDefault string) {
	f.bindWaiting(cmd)
	fs := cmd.Flags()
	fs.StringVar(&f.name, "name", "", "job name (default: the program name)")
	fs.StringArrayVar(&f.unsetEnv, "unset-env", nil,
		"`NAME` of a variable of your shell that the script reads, but the job is to do without (repeatable)")
	f.python.bind(fs)
	f.recurring.bind(cmd)
	fs.BoolVar(&f.supervise, "supervise", false,
		"the job runs for ever: restart its driver whenever it fails, or its worker is lost or drained")
	fs.IntVar(&f.retries, "retries", 0, "how many times to run a failed job again; an explicit 0 also rules out "+
		"a restart after a lost worker, a drain or a preemption (default: "+retriesDefault+")")
	cmdutil.DurationVar(fs, &f.retryDelay, "retry-delay", 0,
		"time between a failure and the next try (default with --schedule: 30s, doubling up to 5m)")
	cmdutil.DurationVar(fs, &f.maxRuntime, "max-runtime", 0,
		"stop and fail the job if it has not ended this long after its submission (default: no limit)")
	cmdutil.DurationVar(fs, &f.killGrace, "kill-grace", 0,
		"time between SIGTERM and SIGKILL when the job is stopped (default: the cluster's kill_grace)")
	fs.StringVar(&f.disconnect, "disconnect", string(model.DisconnectKeep), disconnectUsage)
}

// bindWaiting registers the flags that startAndWait reads.
func (f *workFlags) bindWaiting(cmd *cobra.Command) {
	f.cluster.Bind(cmd)
	f.out.Bind(cmd)
	fs := cmd.Flags()
	fs.Lookup("timeout").DefValue = "no limit"
	fs.BoolVar(&f.wait, "wait", false, "wait until the job terminates and exit with its exit code")
	fs.BoolVarP(&f.follow, "follow", "f", false, "like --wait, and stream the output; the ID goes to stderr")
	fs.BoolVarP(&f.detach, "detach", "d", false, "return immediately, even if the job has to wait for a worker")
	fs.BoolVar(&f.killOnInterrupt, "kill-on-interrupt", false, "kill the job if this command gets SIGINT or SIGTERM")
}

// bindRestarting registers the flags of a command that starts a stored submission, which may be a Spark job.
func (f *workFlags) bindRestarting(cmd *cobra.Command) {
	f.bindWaiting(cmd)
	cmd.Flags().BoolVarP(&f.verbose, "verbose", "v", false, "with --follow, also print Spark's INFO records")
}

const (
	secretUsage = "secret to pass, as VARIABLE=NAME, " +
		"or file:VARIABLE=NAME for the path of a private file (repeatable)"
	sparkSecretUsage = "secret for the driver and executors, " +
		"as VARIABLE=NAME, file:VARIABLE=NAME or spark.PROPERTY=NAME (repeatable)"
)

// hintSecrets warns about passwords that the masters would store unencrypted.
func hintSecrets(s cmdutil.Streams, env []string, properties map[string]string) {
	if hint := model.SecretHint(env, properties); hint != "" {
		_, _ = fmt.Fprintln(s.Err, "hearth: warning:", hint)
	}
}

// addSecrets adds the values of --secret to Spark properties.
func addSecrets(props map[string]string, flags []string) error {
	if len(flags) == 0 {
		return nil
	}
	clears := slices.Contains(flags, "")
	if clears {
		delete(props, model.SparkSecretsProperty)
	}
	secrets, err := model.ParseSecrets(append([]string{props[model.SparkSecretsProperty]}, flags...)...)
	list := model.FormatSecrets(secrets)
	if clears && list != "" {
		list = sparkconf.OnlyTheseSecrets + list
	}
	props[model.SparkSecretsProperty] = list
	return wrapFlag("--secret", err)
}

const disconnectUsage = "what a worker does with the job's processes when it cannot reach the leader: " +
	"singleton stops them, so that two copies never run at the same time; keep lets them run, " +
	"although a host that is cut off from the network still stops drivers with --supervise or --retries, " +
	"and jobs with --replace or --schedule"

const recurringHelp = `With --replace, Hearth first stops your other jobs that have the same --name, and
starts the new job once all of their processes have exited. With
--schedule, nothing starts now: the command creates or updates the schedule with
that name, and prints the name. See "hearth schedule".`

// recurringFlags are the flags of all submit commands for jobs that run repeatedly or for ever.
type recurringFlags struct {
	replace  bool
	notify   string
	cron     string
	timeZone string
	named    bool // the user has chosen the job's name
}

func (r *recurringFlags) bind(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.BoolVar(&r.replace, "replace", false, "kill your other jobs with this --name, and start once they have exited")
	fs.StringVar(&r.notify, "notify", "",
		"`webhook` to notify when the job fails, skips a run or recovers (see hearth webhook list)")
	nonEmpty := func(into *string) func(string) error { // an unset shell variable must not start the job now
		return func(value string) error {
			if strings.TrimSpace(value) == "" {
				return errors.New("must not be empty")
			}
			*into = value
			return nil
		}
	}
	fs.Func("schedule", "run at the times of this cron `expression`, such as '0 2 * * *' or @hourly, instead of now",
		nonEmpty(&r.cron))
	fs.Func("time-zone", "time `zone` of --schedule and its runs, such as Europe/Berlin "+
		"(default: unchanged, or the cluster's time_zone for a new schedule)", nonEmpty(&r.timeZone))
}

func groupRecurringFlags(cmd *cobra.Command, s cmdutil.Streams) {
	cmdutil.GroupFlags(cmd, "Recurring job flags", "schedule", "time-zone", "replace", "notify")
	_ = cmd.RegisterFlagCompletionFunc("notify", cmdutil.CompleteWebhooks(s)) // GroupFlags has found the flag
}

func (r *recurringFlags) scheduled() bool { return r.cron != "" }

// checkSchedule adds any errors in the use of --schedule to ps, and sets recurring.named. name is the one that the
// user has given, if any.
func (f *workFlags) checkSchedule(name string, ps *problems) {
	unnamed := strings.TrimSpace(name) == ""
	f.recurring.named = !unnamed
	r := f.recurring
	if !r.scheduled() {
		if r.timeZone != "" {
			ps.add(errors.New("--time-zone applies to --schedule; add that, or use --env TZ=ZONE for one job"))
		}
		return
	}
	if _, err := cron.Parse(r.cron, r.timeZone); err != nil {
		ps.add(err)
	}
	if unnamed {
		ps.add(errors.New("--schedule needs --name, which identifies the schedule and its runs"))
	}
	if r.replace {
		ps.add(errors.New("--schedule and --replace are mutually exclusive: " +
			"submitting the name again already updates the schedule"))
	}
	if f.wait || f.follow || f.killOnInterrupt {
		ps.add(errors.New("--schedule starts nothing now, so it takes no --wait, --follow or --kill-on-interrupt; " +
			"to try the job, use `hearth schedule run NAME --wait` afterwards"))
	}
}

// check adds any errors in --unset-env and in the output and wait flags to ps.
func (f *workFlags) check(ps *problems) {
	f.checkUnsetEnv(ps)
	if f.wait && f.detach {
		ps.add(errors.New("--wait and --detach are mutually exclusive"))
	}
	if f.killOnInterrupt && f.detach {
		ps.add(errors.New("--kill-on-interrupt and --detach are mutually exclusive"))
	}
	printsJSON := f.out.Format == cmdutil.FormatJSON
	conflictsWithFollow := f.detach || printsJSON
	if f.follow && conflictsWithFollow {
		ps.add(errors.New("--follow cannot be combined with --detach or -o json"))
	}
}

// addCommonProperties adds the flags of bind that were given to the properties of `hearth spark submit`.
func (f *workFlags) addCommonProperties(cmd *cobra.Command, props map[string]string) {
	maps.Copy(props, f.python.properties)
	if f.name != "" {
		props["spark.app.name"] = f.name
	}
	for name, property := range map[string]string{
		"replace":     submit.ReplaceProperty,
		"notify":      submit.NotifyProperty,
		"retries":     submit.RetriesProperty,
		"retry-delay": submit.RetryDelayProperty,
		"max-runtime": submit.MaxRuntimeProperty,
		"kill-grace":  submit.KillGraceProperty,
		"disconnect":  submit.DisconnectProperty,
	} {
		if flag := cmd.Flags().Lookup(name); flag.Changed {
			props[property] = flag.Value.String()
		}
	}
	if f.supervise {
		props["spark.driver.supervise"] = "true"
	}
}

// checkUTF8 rejects a command that the Raft log cannot store.
func checkUTF8(c model.Command) error {
	for _, arg := range c.Argv {
		if !utf8.ValidString(arg) {
			return fmt.Errorf("argument %q: must be valid UTF-8; pass other bytes in a script with --file", arg)
		}
	}
	if !utf8.ValidString(c.Dir) {
		return fmt.Errorf("working directory %q: must be valid UTF-8; choose another with --chdir", c.Dir)
	}
	return nil
}

// problems collects flag errors so that they can be reported together.
type problems []error

func (ps *problems) add(err error) {
	if err != nil {
		*ps = append(*ps, err)
	}
}

// usageError returns the collected errors as one usage error. It calls validate only if there are
// none, because validate would repeat them.
func (ps *problems) usageError(validate func() error) error {
	if len(*ps) == 0 {
		ps.add(validate())
	}
	if err := errors.Join(*ps...); err != nil {
		return &cmdutil.ExitError{Code: cmdutil.ExitUsage, Err: err}
	}
	return nil
}

func parseMemory(text string) (int64, error) {
	mib, err := model.ParseMemory(text)
	if err == nil && mib < 1 {
		err = fmt.Errorf("%s: must be at least 1m", text)
	}
	return mib, wrapFlag("--memory", err)
}

func wrapFlag(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", name, err)
}

// passEnv returns the variables of --env. A bare NAME in list gets its value from own, the local environment.
func passEnv(list, own []string) (map[string]string, error) {
	env := map[string]string{}
	for _, entry := range list {
		name, value, found := strings.Cut(entry, "=")
		if !found {
			for _, local := range own {
				if rest, ok := strings.CutPrefix(local, name+"="); ok {
					value, found = rest, true
				}
			}
		}
		switch {
		case !found:
			return nil, fmt.Errorf("--env %q: variable is not set; use NAME=VALUE", name)
		case model.OverriddenEnv(name):
			return nil, fmt.Errorf("--env %s: Hearth sets this variable; use another name", name)
		case !utf8.ValidString(name + "=" + value):
			return nil, fmt.Errorf("--env %q: name and value must be valid UTF-8", name)
		}
		env[name] = value
	}
	return env, nil
}
