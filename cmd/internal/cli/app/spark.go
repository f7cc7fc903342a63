package app

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/submit"
)

// sparkOption is a flag that sets one Spark property.
type sparkOption struct {
	flag, property, usage string
	files                 bool // the value lists files, which are shipped if they are local
}

func sparkOptions() []sparkOption {
	return []sparkOption{
		{"driver-cores", "spark.driver.cores", "cores for the driver (default: 1)", false},
		{"driver-memory", "spark.driver.memory", "JVM heap of the driver (default: 1g)", false},
		{"driver-java-options", "spark.driver.extraJavaOptions", "extra JVM options for the driver", false},
		{"driver-class-path", "spark.driver.extraClassPath", "extra class path entries on the driver's worker", false},
		{"driver-library-path", "spark.driver.extraLibraryPath", "extra library directories on the driver's worker", false},
		{"executor-cores", "spark.executor.cores", "cores per executor (default: all free cores of a worker)", false},
		{"executor-memory", "spark.executor.memory", "JVM heap per executor (default: 1g)", false},
		{"total-executor-cores", "spark.cores.max", "maximum total cores of all executors", false},
		{"packages", "spark.jars.packages", "comma-separated Maven coordinates to download", false},
		{"exclude-packages", "spark.jars.excludes", "comma-separated GROUP:ARTIFACT to leave out of --packages", false},
		{"repositories", "spark.jars.repositories", "comma-separated extra Maven repositories", false},
		{"py-files", "spark.submit.pyFiles", "comma-separated .py, .zip or .egg files for the PYTHONPATH", true},
		{"jars", "spark.jars", "comma-separated jars for the driver and executors", true},
		{"files", "spark.files", "comma-separated files for each executor's directory", true},
		{"archives", "spark.archives", "comma-separated archives to unpack in each executor's directory", true},
		{"queue", "spark.executorEnv.HEARTH_QUEUE", "queue of the driver and its executors (default: " + model.QueueDefault + ")", false},
		{"disconnect", submit.DisconnectProperty, driverDisconnectUsage + " (default: keep)", false},
		{"spark-version", submit.VersionProperty, "Spark release or series, such as 3.5 (default: the worker's first installation)", false},
	}
}

// sparkFlags are the flags of `hearth spark submit`, apart from the sparkOptions.
type sparkFlags struct {
	workFlags
	class     string
	conf      []string
	supervise bool
}

// NewSpark returns the `hearth spark` command.
func NewSpark(s cmdutil.Streams) *cobra.Command {
	cmd := &cobra.Command{Use: "spark", Short: "Run Apache Spark applications in cluster mode", Args: cobra.NoArgs}
	cmd.AddCommand(newSparkSubmit(s))
	return cmd
}

func newSparkSubmit(s cmdutil.Streams) *cobra.Command {
	var f sparkFlags
	cmd := &cobra.Command{
		Use:   "submit [flags] APPLICATION [ARG...]",
		Short: "Run a Python or JVM Spark application in cluster mode",
		Long: `Run a Spark application with its driver on a worker, and print the driver ID.
Unlike spark-submit, this supports Python in cluster mode and needs no local
Java or Spark. The options have the same meaning as in spark-submit, but
spark-defaults.conf is not read. Manage the driver with "hearth driver".

APPLICATION is a Python file or a jar. It and the entries of --py-files, --jars,
--files and --archives may be local paths, which are sent to the masters
(up to 8 GiB each), or URLs, which Spark reads on the worker. Use file:/PATH for
a file that is already on the workers.

By default, submit returns once the driver is placed. With --wait it behaves
like "hearth driver wait".`,
		Example: "  hearth spark submit --wait --py-files helpers.py etl.py 2026-11-30\n" +
			"  hearth spark submit --supervise --class com.example.Stream https://example.org/stream.jar",
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := f.request(cmd, s, args)
			if err != nil {
				return err
			}
			if warning := req.Warning(); warning != "" {
				cmd.PrintErrln("hearth: warning: " + warning)
			}
			return driverWorkload().submit(cmd, s, &f.workFlags, func(ctx context.Context, c *cmdutil.Session) (string, error) {
				return submitSpark(ctx, c, req)
			})
		},
	}
	f.bind(cmd)
	return cmd
}

func (f *sparkFlags) bind(cmd *cobra.Command) {
	f.workFlags.bind(cmd, "driver")
	fs := cmd.Flags()
	fs.SetInterspersed(false)
	fs.StringVar(&f.class, "class", "", "main class of a JVM application (default: from the jar's manifest)")
	fs.StringArrayVarP(&f.conf, "conf", "c", nil, "Spark property, as KEY=VALUE (repeatable)")
	fs.StringArrayVar(&f.env, "env", nil, "environment variable of the driver, as NAME=VALUE, or NAME to copy the local value (repeatable)")
	fs.BoolVar(&f.supervise, "supervise", false, "restart the driver if it fails or its worker is lost")
	for _, o := range sparkOptions() {
		fs.String(o.flag, "", o.usage)
	}
}

// request builds the submission. The error lists all invalid flags.
func (f *sparkFlags) request(cmd *cobra.Command, s cmdutil.Streams, args []string) (submit.Request, error) {
	var ps problems
	f.check(&ps)
	req := submit.Request{
		MainClass: f.class, Args: args[1:], User: client.UserName(),
		Properties: map[string]string{}, Env: map[string]string{},
	}
	for _, conf := range f.conf {
		key, value, ok := strings.Cut(conf, "=")
		if !ok || !strings.HasPrefix(key, "spark.") {
			ps.add(fmt.Errorf("--conf %q: want spark.KEY=VALUE", key))
		}
		req.Properties[key] = value
	}
	req.Resource = f.ship(&req, "application", args[0], &ps)
	for _, o := range sparkOptions() {
		if flag := cmd.Flags().Lookup(o.flag); flag.Changed {
			req.Properties[o.property] = flag.Value.String()
		}
		if o.files && req.Properties[o.property] != "" {
			entries := strings.Split(req.Properties[o.property], ",")
			for i, entry := range entries {
				entries[i] = f.ship(&req, "--"+o.flag, entry, &ps)
			}
			req.Properties[o.property] = strings.Join(entries, ",")
		}
	}
	if f.name != "" {
		req.Properties["spark.app.name"] = f.name
	}
	if f.supervise {
		req.Properties["spark.driver.supervise"] = "true"
	}
	env, err := passEnv(f.env, s.Env)
	ps.add(err)
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		req.Env[name] = value
	}
	return req, ps.usageError(func() error {
		_, err := req.Spec([]string{"localhost:7077"}) // validate before connecting
		return err
	})
}

var urlScheme = regexp.MustCompile(`^[A-Za-z][\w+.-]*:/`)

// ship adds a local file to req and returns its location on the worker. It returns a URL unchanged.
// Spark reads a #suffix as the name to give the file.
func (f *sparkFlags) ship(req *submit.Request, what, location string, ps *problems) string {
	if urlScheme.MatchString(location) {
		return location
	}
	path, _, _ := strings.Cut(location, "#")
	name := filepath.Base(path)
	if err := f.local.add(path, name); err != nil {
		ps.add(fmt.Errorf("%s %q: %w; for a remote file, use a URL such as file:/PATH", what, path, err))
	}
	req.Files, req.Artifacts = f.local.inline, f.local.artifacts
	return "./" + name + location[len(path):]
}

func submitSpark(ctx context.Context, c *cmdutil.Session, req submit.Request) (string, error) {
	cluster, err := c.Status(ctx)
	if err != nil {
		return "", err
	}
	var masters []string
	for _, m := range cluster.Masters {
		if m.SparkAddr != "" {
			masters = append(masters, m.SparkAddr)
		}
	}
	spec, err := req.Spec(masters)
	if err != nil {
		return "", err
	}
	resp, err := c.SubmitDriver(ctx, spec)
	return string(resp.Driver), err
}
