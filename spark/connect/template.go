package connect

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/spark/submit"
)

const (
	// oldestSeries is the first that includes the server and can authenticate its clients.
	oldestSeries = "4.0"
	// initialExecutorsArg is the last argument of a server that starts with executors. Only masters read it.
	initialExecutorsArg = "initial-executors"
)

// Template holds the operator's settings for all servers.
type Template struct {
	// Version is a Spark release or series. By default, a server runs the series that most workers have.
	Version string
	// Properties override Hearth's and the cluster's defaults, and the workers' spark-defaults.conf.
	Properties map[string]string
	// IdleTimeout is how long a server runs without a call, a query or a streaming query.
	IdleTimeout time.Duration
	// YieldAfter replaces IdleTimeout for a server with sessions whose resources waiting work needs.
	YieldAfter time.Duration
	// StartTimeout is how long a call waits for its server, and a query for an executor that cannot start.
	StartTimeout time.Duration
}

// Site is the part of the cluster's state that a server's spec depends on.
type Site struct {
	Masters  []string // host:port of the Spark RPC ports
	Workers  release.Workers
	Settings model.Settings
}

func milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

func (t Template) defaultProperties(policy model.SchedulingPolicy, stock bool) map[string]string {
	props := map[string]string{
		// Spark's default of one hour must not cut a longer idle timeout short.
		"spark.connect.session.manager.defaultSessionTimeout": milliseconds(max(t.IdleTimeout, time.Hour)) + "ms",
		// As in Spark's SparkConnectServer.
		"spark.sql.artifact.isolation.enabled":                "true",
		"spark.sql.artifact.isolation.alwaysApplyClassloader": "true",
	}
	if stock {
		return props
	}
	props["spark.dynamicAllocation.enabled"] = "true"
	props["spark.dynamicAllocation.initialExecutors"] = "1" // starts while the first query is planned
	if policy != model.PolicyFair {                         // which chooses the size from the workers
		props["spark.executor.cores"] = "1" // unset, each executor would take a whole worker
		// Dynamic allocation is Hearth's choice here too, so the server needs the plugin that adapts it.
		sizing.Defaults{}.Write(props)
	}
	return props
}

// Validate reports a template from which no server could start.
func (t Template) Validate() error {
	if t.Properties[submit.VersionProperty] == "" {
		t.Version = cmp.Or(t.Version, oldestSeries)
	}
	_, err := t.Spec("", nil, Site{Masters: []string{"master:7077"}})
	return err
}

// Spec returns the driver that runs a user's server. own holds that user's properties, which override the
// template's. Errors wrap model.ErrInvalid or model.ErrTooLarge.
func (t Template) Spec(user string, own map[string]string, site Site) (model.JobSpec, error) {
	props := map[string]string{}
	maps.Copy(props, comet.AsDefault(t.Properties))
	if t.Version != "" {
		props[submit.VersionProperty] = t.Version
	}
	if err := checkProperties(sparkconf.Merge(props, own)); err != nil {
		return model.JobSpec{}, err
	}
	stock := sparkconf.IsStock(sparkconf.Merge(site.Settings.SparkDefaults, props, own))
	all := t.defaultProperties(site.Settings.Policy, stock)
	all["spark.app.name"] = serverName(own[submit.ProjectProperty])
	all[submit.QueueProperty] = queueOf(user, site.Settings)
	maps.Copy(all, comet.AsDefault(site.Settings.SparkDefaults))
	if version := all[submit.VersionProperty]; version == "" || release.Compare(version, oldestSeries) < 0 {
		all[submit.VersionProperty] = usualSeries(site.Workers)
		if comet.ModeOf(own) == comet.Required {
			all[submit.VersionProperty] = comet.Series
		}
	}
	all = sparkconf.Normalize(sparkconf.Merge(all, props, own))
	version := all[submit.VersionProperty]
	switch {
	case version == "":
		return model.JobSpec{}, fmt.Errorf("%w: no worker has Spark %s or later, which Spark Connect needs: "+
			"add it with --spark-home",
			model.ErrInvalid, oldestSeries)
	case release.Compare(version, oldestSeries) < 0:
		return model.JobSpec{}, fmt.Errorf("%w: Spark version %.64q: Spark Connect needs %s or later",
			model.ErrInvalid, version, oldestSeries)
	}
	env := map[string]string{}
	if python := all["spark.pyspark.python"]; python != "" {
		env["PYSPARK_PYTHON"] = python // the server ignores the property
	}
	args := []string{milliseconds(t.IdleTimeout), milliseconds(t.StartTimeout)}
	if initialExecutors(all) > 0 {
		args = append(args, initialExecutorsArg)
	}
	spec, err := submit.Request{
		MainClass: jvm.ConnectServer, Args: args,
		Properties: all, Env: env, User: user,
	}.WithShuffleService(site.Workers).Spec(site.Masters)
	if err != nil {
		return model.JobSpec{}, err
	}
	submit.MarkDefaultSecrets(&spec, own)
	if spec.Python != nil {
		spec.Python.Connect = true
	}
	return spec, cmp.Or(sparkconf.CheckValues(own), checkSize(&spec, all))
}

// serverName returns a server's default name, given its submit.ProjectProperty. The project comes first, because
// lists cut long names short. The suffix keeps the name apart from that of a job which is named after the project.
func serverName(project string) string {
	if project == "" {
		return "Spark Connect"
	}
	root, start, _ := strings.Cut(project, "/./")
	return model.PrintableName(path.Join(path.Base(root), start) + " (Spark Connect)")
}

// AwaitsFirstExecutor reports whether a server's application has got none of its initial executors. It is
// false for a server that asks for none: only a query makes that one request an executor.
func AwaitsFirstExecutor(d, a *model.Job) bool {
	if a.NextExecutor != 0 {
		return false
	}
	// With dynamic allocation, Spark always registers for 0 executors.
	return a.Spec.Executors != 0 || slices.Contains(d.Spec.Command.Argv, initialExecutorsArg)
}

// initialExecutors is Spark's Utils.getDynamicAllocationInitialExecutors.
func initialExecutors(props map[string]string) (most int) {
	for _, name := range []string{
		"spark.dynamicAllocation.initialExecutors", "spark.dynamicAllocation.minExecutors", "spark.executor.instances",
	} {
		n, _ := strconv.Atoi(props[name]) // Spark rejects an invalid number
		most = max(most, n)
	}
	return most
}

// checkSize rejects sizes with which Spark cannot run, before they replace a server that works.
func checkSize(spec *model.JobSpec, props map[string]string) error {
	if most, _ := strconv.Atoi(props["spark.cores.max"]); most > 0 && most < spec.ExecutorProfile.Cores {
		return fmt.Errorf("%w: spark.cores.max=%d: must be at least spark.executor.cores=%d, "+
			"or no executor could start",
			model.ErrInvalid, most, spec.ExecutorProfile.Cores)
	}
	return cmp.Or(sparkconf.CheckHeap(props, sizing.MemoryProperty), sparkconf.CheckHeap(props, "spark.driver.memory"))
}

// checkProperties rejects the properties that would have no effect, or must not be stored.
func checkProperties(props map[string]string) error {
	if scratch, _ := strconv.ParseBool(props[sparkconf.Scratch]); scratch && props[sparkconf.Chdir] != "" {
		return fmt.Errorf("%w: a server has either %s, a directory that lasts, or %s, one that ends with it; "+
			"remove one of them", model.ErrInvalid, sparkconf.Chdir, sparkconf.Scratch)
	}
	for _, name := range slices.Sorted(maps.Keys(props)) {
		switch {
		case !strings.HasPrefix(name, "spark."):
			return fmt.Errorf("%w: property %.64q: the name must start with \"spark.\"", model.ErrInvalid, name)
		case submit.ManagedProperty(name):
			return fmt.Errorf("%w: property %s: Hearth decides how a Spark Connect server is started and reached; "+
				"remove it", model.ErrInvalid, name)
		case submit.IsCredential(name, props[name]):
			return fmt.Errorf("%w: property %.64q: masters do not store this credential; "+
				"remove it, or use ${env:NAME} for a password",
				model.ErrInvalid, name)
		}
	}
	return submit.CheckNotForeign(props)
}

// usualSeries returns the most common series on the workers that can run a server, or "".
func usualSeries(workers release.Workers) string {
	for _, series := range workers.MatchingSeries(map[string]string{model.SparkLabelAny: model.SparkLabelValue}) {
		if release.Compare(series, oldestSeries) >= 0 {
			return series
		}
	}
	return ""
}

// queueOf returns the default queue or, if that is closed to the user, the first one that lists the user.
func queueOf(user string, s model.Settings) string {
	i := slices.IndexFunc(s.Queues, func(q model.Queue) bool { return s.Lists(q, user) })
	if i < 0 || s.Admits(model.QueueDefault, user) {
		return model.QueueDefault
	}
	return s.Queues[i].Name
}
