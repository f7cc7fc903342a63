package spark

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/submit"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/guard"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
	sparksubmit "github.com/hearthd/hearth/spark/submit"
)

func newSparkProperties(s cmdutil.Streams) *cobra.Command {
	var out string
	cmd := &cobra.Command{
		Use:   "properties --out FILE",
		Short: "Write your Spark properties file",
		Long: `Write the properties with which spark-submit uses this cluster as you: the master
URL, your Spark secret, encryption, and a filter that admits only the masters'
proxy to your Spark UI. Keep the file private, because the secret lets anyone run
Spark applications under your name. The file names a small jar, which guards your
driver's ports, adapts dynamic allocation, and refuses output on a disk that the
executors do not share. The jar is written beside the file and must stay there.

The secret belongs to your token and ends with it. Run this command again when
you get a new token. It keeps the other properties of an existing file, but not
its comments. Spark reads the file instead of spark-defaults.conf, so a new one
starts as a copy of that in $SPARK_CONF_DIR or $SPARK_HOME/conf.

The file also gets the cluster's defaults ("hearth settings get") for properties
that it lacks. With policy=fair, those include the executors' cores and dynamic
allocation. Each run updates the defaults, unless you have edited them.`,
		Example: "  hearth spark properties --out spark.conf\n  spark-submit --properties-file spark.conf job.py",
		Args: func(cmd *cobra.Command, args []string) error {
			if out == "" {
				return errors.New("--out is required: name the file to write")
			}
			return cobra.NoArgs(cmd, args)
		},
	}
	cmd.Flags().StringVar(&out, "out", "", "file to create or update (mode 0600)")
	var python submit.PythonFlags
	call := func(ctx context.Context, c *cmdutil.Session, _ []string) (any, func(io.Writer) error, error) {
		cluster, err := c.Status(ctx)
		if err != nil {
			return nil, nil, err
		}
		masters := sparkMasters(cluster)
		if len(masters) == 0 {
			return nil, nil, sparksubmit.ErrNoSparkPort
		}
		access, err := c.SparkSecret(ctx)
		if err != nil {
			return nil, nil, err
		}
		settings, err := c.Settings(ctx)
		if err != nil {
			return nil, nil, err
		}
		defaults := sparkConfFile(s.Env, sparkconf.DefaultsFile)
		site := propertiesSite{settings: settings, cluster: cluster}
		changes := connectionProperties(masters, access)
		maps.Copy(changes, python.Properties)
		if err := copyProject(python.Archive, out+projectzip.Name, changes); err != nil {
			return nil, nil, cmdutil.Usagef("--out %s: %w", out, err)
		}
		size, err := updateProperties(out, defaults, changes, s.Env, site)
		if err != nil {
			return nil, nil, cmdutil.Usagef("--out %s: %w", out, err)
		}
		warning := ""
		if settings.SparkDefaults[model.SparkSecretsProperty] != "" {
			warning = "a driver on your own machine gets none of the secrets in the cluster's defaults, such as the " +
				"password of a shared catalog; to use them, run hearth spark submit or hearth_spark.connect()"
		}
		submit.PrintLeadersNotes(cmd, size, warning)
		warnOfForeignProperties(cmd, out)
		return cmdutil.Done("wrote %s; pass it to spark-submit as --properties-file", out)
	}
	return submit.PythonCommand(s, cmd, &python, call)
}

// warnOfForeignProperties checks a file for client mode, in which the masters never see a driver's properties.
func warnOfForeignProperties(cmd *cobra.Command, path string) {
	props := map[string]string{}
	_ = loadProperties(props, path) // it has just been written
	if list := sparksubmit.DescribeForeign(props); list != "" {
		cmdutil.Warnf(cmd,
			"%s has settings for another cluster manager, which a driver in client mode ignores: %s", path, list)
	}
}

const archivesProperty = "spark.archives"

// dropProject undoes an earlier copyProject, whose code may be stale.
func dropProject(props map[string]string) {
	isProject := func(entry string) bool { return strings.HasSuffix(entry, "#"+projectzip.SparkAlias) }
	archives := strings.Split(props[archivesProperty], ",")
	if len(archives) == 1 && isProject(archives[0]) {
		delete(props, archivesProperty)
	} else if len(archives) > 1 {
		props[archivesProperty] = strings.Join(slices.DeleteFunc(archives, isProject), ",")
	}
}

// copyProject keeps a project's archive, if there is one, where a client-mode driver serves it to its executors.
func copyProject(archive, to string, props map[string]string) error {
	if archive == "" {
		return nil
	}
	data, err := os.ReadFile(archive)
	if err != nil {
		return err
	}
	to, err = filepath.Abs(to)
	if err != nil {
		return err
	}
	props[archivesProperty] = (&url.URL{Path: to, Fragment: projectzip.SparkAlias}).String()
	return atomicfile.Write(to, data, 0o600)
}

// sparkMasters returns the addresses of the open Spark ports.
func sparkMasters(cluster api.ClusterView) (addrs []string) {
	for _, m := range cluster.Masters {
		if m.SparkAddr != "" {
			addrs = append(addrs, m.SparkAddr)
		}
	}
	return addrs
}

func connectionProperties(masters []string, access api.SparkSecretResponse) map[string]string {
	props := map[string]string{masterProperty: "spark://" + strings.Join(masters, ",")}
	if access.TLS {
		props["spark.ssl.rpc.enabled"] = "true"
	}
	if access.Secret == "" {
		return props
	}
	props["spark.authenticate"], props[sparkconf.Secret] = "true", access.Secret.Reveal()
	// From Spark 4.1, cluster mode first tries REST, which sends all properties over plain HTTP.
	props["spark.master.rest.enabled"] = "false"
	if !access.TLS {
		props[sparkconf.Encrypt], props[sparkconf.SASLFallback] = "true", "false"
	}
	return props
}

// propertiesSite is the part of a cluster that a properties file depends on.
type propertiesSite struct {
	settings model.Settings
	cluster  api.ClusterView
}

// updateProperties replaces the file at path, because others may have the old one open. If there is
// none, it starts from the file defaults, which may be missing too. size says what it has chosen for executors.
func updateProperties(
	path, defaults string, changes map[string]string, env []string, site propertiesSite,
) (size string, err error) {
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return "", errors.New("must be a regular file")
	}
	props := map[string]string{}
	err = loadProperties(props, path)
	if errors.Is(err, fs.ErrNotExist) {
		err = loadProperties(props, defaults)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	delete(props, sparksubmit.TokenProperty)
	sparksubmit.RemoveCopiedDefaults(props)
	// What an earlier call has derived is not the user's choice either.
	props = sparksubmit.Request{Properties: props}.WithShuffleService(nil).Properties
	guard.Unconfigure(props)
	dropProject(props)
	props = sparkconf.Merge(props, changes)
	copied := sparksubmit.CopyDefaults(props, site.settings.SparkDefaults)
	if err := errors.Join(sparkconf.CheckStock(props), sparkconf.CheckValues(props)); err != nil {
		return "", err
	}
	props = sparkconf.Normalize(props)
	sized, size, err := site.executorDefaults(props, env)
	if err != nil {
		return "", err
	}
	copied = append(copied, sparksubmit.CopyDefaults(props, sized)...)
	selectPython(props, env)
	props = sparksubmit.Request{Properties: props}.WithShuffleService(cmdutil.WorkersInService(site.cluster)).Properties
	var features []jvm.Feature
	if secret := changes[sparkconf.Secret]; secret != "" {
		guard.Configure(props, model.Secret(secret))
		features = append(features, jvm.Guard)
	}
	if props[sizing.Property] != "" && !sparkconf.IsStock(props) {
		features = append(features, jvm.Allocation)
	}
	if !sparkconf.IsStock(props) {
		features = append(features, jvm.Disks, jvm.Kryo)
	}
	if err := writeAgent(path+jvm.AgentJarName, props, features); err != nil {
		return "", err
	}
	sparksubmit.MarkCopiedDefaults(props, copied)
	if !sparkconf.IsStock(props) {
		sparkconf.ReportDriverZone(props)
	}
	return size, atomicfile.Write(path, sparkconf.Encode(props), 0o600)
}

// executorDefaults is submit.SizeProperties for the cluster. It leaves the user's own limits to the master that
// the driver registers with.
func (p propertiesSite) executorDefaults(
	props map[string]string, env []string,
) (added map[string]string, summary string, err error) {
	if sparkconf.IsStock(props) {
		return nil, sparkconf.StockClientNotice, nil
	}
	if p.settings.Policy != model.PolicyFair {
		return nil, "", nil
	}
	queue := cmp.Or(props[sparksubmit.QueueProperty], model.QueueDefault)
	site := sizing.NewSite(p.settings, model.Tenant{Queue: queue})
	for _, w := range p.cluster.Workers {
		if w.State.InService() {
			offer := model.Offer{Cores: w.Cores, MemoryMiB: w.MemoryMiB, Resources: w.Resources}
			site.Workers = append(site.Workers, sizing.Worker{Labels: w.Labels, Offer: offer.Amount()})
		}
	}
	// spark-submit reads these variables too, but the file would override them.
	chosen := maps.Clone(props)
	for property, variable := range sizing.Variables() {
		chosen[property] = cmp.Or(props[property], config.Getenv(env, variable))
	}
	return sparksubmit.SizeProperties(chosen, site)
}

// selectPython makes executors use the Python environment in props, if any, while the driver keeps the interpreter
// that Spark's PythonRunner would choose. It first undoes an earlier call, from the notes that it leaves in props.
func selectPython(props map[string]string, env []string) {
	const replaced, added = sparkconf.Python + ".replaced", sparkconf.DriverPython + ".added"
	if own, ok := props[replaced]; ok && props[sparkconf.Python] == sparkconf.PythonInPath {
		props[sparkconf.Python] = own
		if own == "" {
			delete(props, sparkconf.Python)
		}
	}
	if props[sparkconf.DriverPython] == props[added] {
		delete(props, sparkconf.DriverPython)
	}
	delete(props, replaced)
	delete(props, added)
	if model.PythonOf(props) == nil {
		return
	}
	driver := cmp.Or(props[sparkconf.Python],
		config.Getenv(env, "PYSPARK_DRIVER_PYTHON"), config.Getenv(env, "PYSPARK_PYTHON"))
	if driver != "" && props[sparkconf.DriverPython] == "" {
		props[sparkconf.DriverPython], props[added] = driver, driver
	}
	props[replaced], props[sparkconf.Python] = props[sparkconf.Python], sparkconf.PythonInPath
}

// writeAgent writes the jar of the Java agent and adds it to props, unless no feature needs it.
func writeAgent(path string, props map[string]string, features []jvm.Feature) error {
	if len(features) == 0 {
		return nil
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	if strings.ContainsAny(path, "=:") {
		return errors.New(`the path must not contain "=" or ":", because Java could not load the jar beside it`)
	}
	guard.UseAgent(props, path, features...)
	return atomicfile.Write(path, jvm.AgentJar(), 0o600)
}
