package gateway

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/auth"
	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/spark/submit"
)

// defaultMemoryMiB is Spark's default spark.executor.memory.
const defaultMemoryMiB = 1024

// startRegistration validates a registration and submits it in the background, so that a driver
// that gives up while there is no leader cancels it by disconnecting.
func (g *Gateway) startRegistration(ctx context.Context, c *conn, m message.RegisterApplication) error {
	p := c.state()
	if p.expected != nil {
		return nil // drivers repeat it every 20 s
	}
	dialect, err := message.DialectOf(m.DriverRef)
	if err != nil {
		return err
	}
	spec, attempt, err := specOf(m)
	if err != nil {
		return err
	}
	spec.Spark.Security = string(c.auth.Mode)
	spec.Spark.PeerHost = hostOf(c.nc)
	if c.auth.Mode == auth.GCMV2 && spec.Require[model.SparkLabelShufflePort] != "" {
		spec.Require[sparkconf.ShuffleGCMLabel] = model.SparkLabelValue
	}
	c.update(func(p *peer) {
		p.expected, p.dialect, p.addr, p.master = &spec, dialect, m.Driver, cmp.Or(p.master, g.cfg.Address)
	})
	g.tasks.Go(func() {
		if !g.confirmGCM(ctx, c) {
			return
		}
		spec := spec // other goroutines read the original
		spec.Require = g.executorLabels(ctx, c, m, spec.Require)
		credential := cmp.Or(model.SparkCredential(c.token()), attempt)
		if g.isStockByDefault(m, credential) {
			spec = spec.Clone()
			makeStock(&spec)
		}
		spec = g.withAccelerator(g.withSize(ctx, c, m, spec, attempt), credential)
		if err := g.register(ctx, c, spec, attempt); err != nil && ctx.Err() == nil {
			g.reject(c, frame.Frame{Type: frame.OneWay}, err)
		}
	})
	return nil
}

// register submits spec and hands c to the application's link.
//
// Successive SparkContexts on a fixed port send identical registrations, so the result can be the
// previous context's application, shortly before that one ends. register then submits again.
func (g *Gateway) register(ctx context.Context, c *conn, spec model.JobSpec, attempt string) error {
	for {
		app, err := g.submit(ctx, c, spec, attempt)
		if submit.Unavailable(err) && sleep(ctx, stopGrace) {
			continue // a rejection would stop a driver that another master has registered
		}
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-g.link(app, c).done:
		}
		if id, running := g.identify(ctx, c); !running || id != "" {
			return nil
		}
	}
}

// submit registers spec, and returns the fields of the application that a link needs.
func (g *Gateway) submit(ctx context.Context, c *conn, spec model.JobSpec, attempt string) (*model.Job, error) {
	token, err := g.registrant(ctx, c, attempt)
	if err != nil {
		return nil, err
	}
	cluster, err := g.cfg.Connect(token, spec.User)
	if err != nil {
		return nil, err
	}
	defer func() { _ = cluster.Close() }()
	resp, err := cluster.SubmitJob(ctx, spec)
	if err != nil {
		return nil, err
	}
	c.update(func(p *peer) { p.leadersWarning = resp.Warning })
	return &model.Job{ID: resp.Job, Token: resp.Token, Spec: spec, Credential: model.SparkCredential(token)}, nil
}

// specOf translates a registration. It also returns the driver attempt that it names, if any.
func specOf(m message.RegisterApplication) (model.JobSpec, string, error) {
	profile, err := defaultProfile(m, cmp.Or(m.Profile.MemoryMiB, defaultMemoryMiB))
	if err != nil {
		return model.JobSpec{}, "", err
	}
	spec := model.JobSpec{
		Name: cmp.Or(model.PrintableName(model.RedactText(m.Name)), "(unnamed)"),
		User: model.PrintableName(m.User), Kind: model.KindSpark,
		CoresMax: min(m.MaxCores, model.MaxCores), Executors: m.InitialExecutors, DriverAddr: m.Driver.String(),
		Profile: profile,
		Spark: &model.SparkSpec{
			MainClass: m.Command.MainClass, Args: m.Command.Args,
			JavaOpts:  slices.DeleteFunc(slices.Clone(m.Command.JavaOpts), secretOption.MatchString),
			ClassPath: m.Command.ClassPath, LibraryPath: m.Command.LibraryPath,
			UIURL: m.UIURL, EventLogDir: model.RedactURL(m.EventLogDir), DriverRef: m.DriverRef,
			// The serialized bytes include caches that can change between retries.
			Identity: fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", m.Driver, m.Name, m.Command))),
		},
	}
	spec.Python = model.NewPython(m.Command.Env[model.SparkRequirementsVar], m.Command.Env[model.SparkPythonVar])
	var s settings
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(m.Command.Env)) {
		value := m.Command.Env[name]
		if !strings.HasPrefix(name, "HEARTH_") {
			spec.Command.Env = append(spec.Command.Env, name+"="+value)
		} else if err := s.set(&spec, name, value); err != nil {
			errs = append(errs, fmt.Errorf("spark.executorEnv.%s: %w", name, err))
		}
	}
	if m.TaskGPUs > 0 && m.TaskGPUs < profile.Resources["gpu"] {
		spec.Command.Env = append(spec.Command.Env, sparkconf.DividedGPUsEnv)
	}
	installation := model.SparkBuildLabel(m.Build)
	if s.version != "" {
		installation = model.SparkVersionLabel(s.version)
	} else if m.Build == "" {
		errs = append(errs, errors.New("unrecognized Spark build: "+
			"install it on the workers and name its version in spark.executorEnv.HEARTH_SPARK_VERSION"))
	}
	if spec.Require == nil {
		spec.Require = map[string]string{}
	}
	spec.Require[installation] = model.SparkLabelValue
	if version := comet.OutcomeOf(spec.Spark).Version; version != "" {
		spec.Require[comet.CapabilityOf(version)] = model.CapabilityValue
	}
	if s.shufflePort != "" {
		spec.Require[model.SparkLabelShufflePort] = s.shufflePort
	}
	if len(errs) > 0 {
		return spec, "", errors.Join(errs...)
	}
	return spec, s.attempt, spec.Validate()
}

// defaultProfile returns the default profile of a registration, with the given heap.
func defaultProfile(m message.RegisterApplication, heapMiB int64) (model.Profile, error) {
	overhead, err := submit.DefaultOverhead(heapMiB, m.Command.Env,
		model.SparkOverheadFactorVar, model.SparkMinOverheadVar)
	m.Profile.MemoryMiB = heapMiB
	return profileOf(m.Profile, model.Profile{MemoryMiB: heapMiB}.WithOverhead(model.Overhead{BaseMiB: overhead})), err
}

// secretOption matches the Java options that must not be stored. Workers supply the secrets.
var secretOption = regexp.MustCompile(`^-Dspark\.(authenticate\.secret|ssl\.[^=]*Password)=`)

// settings holds the HEARTH_ variables that have no field in the spec. Users configure Hearth
// through spark.executorEnv because a driver sends no other custom properties to its master.
type settings struct {
	attempt     string
	version     string
	shufflePort string
}

func (s *settings) set(spec *model.JobSpec, name, value string) (err error) {
	switch name {
	case "HEARTH_TOKEN":
		err = submit.ErrTokenProperty
	case model.SparkDriverVar:
		s.attempt = value
	case model.SparkConnectPortVar:
		spec.Spark.ConnectPort, err = parseInt(value)
	case model.SparkShufflePortVar:
		s.shufflePort = value
	case model.SparkOverheadFactorVar, model.SparkMinOverheadVar, model.SparkRequirementsVar, model.SparkPythonVar:
		// specOf reads these.
	case sizing.Variable:
		_, err = sizing.ParseDefaults(value)
	case sparkconf.StockVar:
		var stock bool
		stock, err = sparkconf.ParseStock(value)
		if stock {
			makeStock(spec)
		}
	case "HEARTH_SPARK_VERSION":
		s.version = value
	case model.SparkSecretsVar:
		spec.Secrets, err = model.ParseSecrets(value)
	case "HEARTH_QUEUE":
		spec.Queue = value
	case "HEARTH_NOTIFY":
		err = errors.New("not supported, because a driver in client mode does not tell whether it has failed: " +
			"remove it, and use `hearth spark submit --name NAME --notify WEBHOOK`")
	case "HEARTH_REQUIRE":
		spec.Require, err = config.ParseLabelList("label", value)
	case "HEARTH_PREFER":
		spec.Prefer, err = config.ParseLabelList("label", value)
	case "HEARTH_MIN_EXECUTORS":
		spec.MinExecutors, err = parseInt(value)
	case "HEARTH_MAX_RETRIES":
		spec.Spark.MaxRetries, err = parseInt(value)
	case "HEARTH_KILL_GRACE":
		spec.KillGraceMs, err = config.ParseKillGrace(value)
	case "HEARTH_MEMORY_LIMIT":
		spec.Spark.MemoryLimitMiB, err = model.ParseMemory(value)
		if err == nil && spec.Spark.MemoryLimitMiB <= spec.Profile.HeapMiB() {
			err = fmt.Errorf("%s must exceed spark.executor.memory (%dm), because it covers more than the heap",
				value, spec.Profile.HeapMiB())
		}
	default:
		err = errors.New("unknown setting: use HEARTH_ followed by " +
			"QUEUE, REQUIRE, PREFER, MIN_EXECUTORS, MAX_RETRIES, MEMORY_LIMIT, " +
			"OVERHEAD_FACTOR, MIN_OVERHEAD, KILL_GRACE, NOTIFY, " +
			"SECRETS, REQUIREMENTS, PYTHON, SPARK_VERSION or STOCK_SPARK")
	}
	return err
}

func parseInt(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, fmt.Errorf("%q must be an integer", text)
	}
	return n, nil
}

// profileOf fills in what p leaves unset from the default profile, like Spark's ApplicationInfo.
// As on YARN, that includes the overhead, even if p has another heap. The result is never elastic, because p's tasks
// may need all its cores.
func profileOf(p message.Profile, defaults model.Profile) model.Profile {
	if p.TaskOnly {
		return defaults.WithCores(defaults.Cores)
	}
	resources := maps.Clone(p.Resources)
	maps.DeleteFunc(resources, func(_ string, amount int) bool { return amount == 0 })
	o := defaults.Overhead
	for name, part := range map[string]*int64{
		message.MemoryOverhead: &o.BaseMiB, message.OffHeap: &o.OffHeapMiB, message.PySparkMemory: &o.PySparkMiB,
	} {
		if mib, set := p.NonHeapMiB[name]; set {
			*part = int64(mib)
		}
	}
	heap := model.Profile{
		Cores:     cmp.Or(p.Cores, defaults.Cores),
		MemoryMiB: cmp.Or(p.MemoryMiB, defaults.HeapMiB()),
		Resources: resources,
	}
	return heap.WithOverhead(o)
}
