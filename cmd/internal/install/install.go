package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/sparkconf"
)

const recordFile = "installed.json"

// Options configures Run. Bundle, Bind and SparkHomes default to those of the previous run.
type Options struct {
	Bundle     *bundle.Bundle
	Bind       string
	SparkHomes []string
	DryRun     bool // change nothing
	NoStart    bool // only write the files
	// RestartMaster restarts a master that has an old binary or old settings, unless the quorum needs it.
	RestartMaster bool
	Layout        Layout
	Env           []string
	Out           io.Writer

	lookup sparkconf.LookupFunc // replaced in tests
}

// record is what a host remembers between runs. It has no keys or tokens.
type record struct {
	Bundle     bundle.Bundle `json:"bundle"` // without Files
	Bind       string        `json:"bind,omitempty"`
	SparkHomes []string      `json:"spark_homes,omitempty"`
	Proxy      *config.Proxy `json:"proxy,omitempty"` // nil if there has never been one
	// Digests has the SHA-256 of each file as Run wrote it. A file that differs has been edited.
	Digests map[string]string `json:"digests"`
	// Generated has each configuration file without the operator's edits. It is the base of the next merge.
	Generated map[string]string `json:"generated"`
	// Current has the start time of each daemon whose files differ from what it has read at most in the list of
	// masters.
	Current map[tlsconf.Role]time.Time `json:"current,omitempty"`
}

type installer struct {
	Options
	previous  record
	roles     []tlsconf.Role
	daemonEnv []string
	proxy     config.Proxy
	files     []file
	current   map[tlsconf.Role]time.Time // as in record
	// master and worker are the settings that the daemons will have, including the operator's edits.
	master   config.MasterConfig
	worker   config.WorkerConfig
	problems int
	// uninstallable has an entry for each release of Spark whose Python packages were checked. It names those that
	// the worker cannot install.
	uninstallable map[string][]string
}

// Run checks the host, writes its files and starts the daemons that are not running. It reports each step to
// o.Out, and changes nothing if a check fails. If all masters are reachable, it waits until the host has joined.
func Run(ctx context.Context, o Options) error {
	if o.RestartMaster && o.NoStart {
		return fmt.Errorf("%w: --restart-master cannot be combined with --no-start", model.ErrInvalid)
	}
	if o.RestartMaster && !o.Layout.systemd {
		return fmt.Errorf("%w: --restart-master needs root and the package's systemd units: "+
			"without them, restart the master by hand", model.ErrInvalid)
	}
	in := &installer{Options: o, daemonEnv: o.Env, uninstallable: map[string][]string{}}
	if in.lookup == nil {
		in.lookup = net.DefaultResolver.LookupNetIP
	}
	if o.Layout.systemd {
		in.daemonEnv = []string{"PATH=" + systemdPath}
	}
	if err := in.resume(); err != nil {
		return err
	}
	in.roles = in.Bundle.Roles(in.Bundle.Host)
	in.proxy = in.findProxy()
	if err := in.plan(ctx); err != nil {
		return err
	}
	in.current = in.currentDaemons()
	in.check(ctx)
	if in.problems > 0 {
		return errors.New("nothing was changed: fix what is marked FAIL, and run this command again")
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := in.write(); err != nil {
		return err
	}
	for _, role := range in.roles {
		if err := in.start(ctx, role); err != nil {
			return err
		}
	}
	switch {
	case o.DryRun:
		in.report("done", "dry run", "nothing was changed")
	case o.NoStart:
		in.report("done", "files", "to start the daemons, run this command without --no-start")
	default:
		return in.awaitCluster(ctx)
	}
	return nil
}

// resume reads the record of the previous run, and refuses a bundle that does not continue it.
func (in *installer) resume() error {
	l := in.Layout
	// The checks run programs that these files name.
	if err := datadir.Check(l.configDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := statefile.Read(l.path(recordFile), &in.previous)
	if errors.Is(err, fs.ErrNotExist) {
		return in.checkUnused()
	} else if err != nil {
		return err
	}
	old := &in.previous.Bundle
	in.Bundle, in.Bind = cmp.Or(in.Bundle, old), cmp.Or(in.Bind, in.previous.Bind)
	if len(in.SparkHomes) == 0 {
		in.SparkHomes = in.previous.SparkHomes
	}
	switch b := in.Bundle; {
	case b.ID != old.ID:
		return fmt.Errorf("this host belongs to another cluster, named %s: %s", old.Name, in.startOver())
	case b.Host != old.Host:
		return fmt.Errorf("this host is installed as %s, but the bundle is for %s: use %s.bundle",
			old.Host, b.Host, bundle.FileName(old.Host))
	case b.Issued.Before(old.Issued):
		return fmt.Errorf("this host has a newer bundle, from %s: use that, or run hearth cluster renew",
			old.Issued.Format(time.RFC3339))
	}
	return nil
}

// checkUnused refuses a first installation on top of one that was made by hand.
func (in *installer) checkUnused() error {
	l := in.Layout
	if in.Bundle == nil {
		return fmt.Errorf("%w: nothing is installed in %s: name this host's bundle", model.ErrInvalid, l.configDir)
	}
	for _, role := range []tlsconf.Role{tlsconf.RoleMaster, tlsconf.RoleWorker} {
		for _, path := range []string{
			l.configFile(role),
			filepath.Join(l.dataDir(role), datadir.MasterIdentity),
			filepath.Join(l.dataDir(role), datadir.WorkerIdentity),
		} {
			if exists(path) {
				return fmt.Errorf("%s belongs to another installation: %s", path, in.startOver())
			}
		}
	}
	return nil
}

func (in *installer) startOver() string {
	dirs := in.Layout.configDir
	if in.Layout.root() {
		dirs += " and " + in.Layout.dataPrefix + "*"
	}
	return "to replace it, stop its daemons and move " + dirs + " aside"
}

func (in *installer) runs(role tlsconf.Role) bool { return slices.Contains(in.roles, role) }

// load reads a daemon's settings from the text that its file will have.
func (in *installer) load(role tlsconf.Role, f file) (err error) {
	path := in.Layout.path(f.name)
	if f.action == replace {
		temp, err := os.CreateTemp("", "hearth-*.hcl")
		if err != nil {
			return err
		}
		path = temp.Name()
		defer func() { _ = os.Remove(path) }()
		_, err = temp.WriteString(f.text)
		if err = errors.Join(err, temp.Close()); err != nil {
			return err
		}
	}
	// As on the daemon's command line, the layout decides the data directory.
	env := append(slices.Clip(in.daemonEnv), config.EnvPrefix+"DATA_DIR="+in.Layout.dataDir(role))
	if role == tlsconf.RoleMaster {
		in.master, _, err = config.LoadMaster(path, env, nil)
	} else {
		in.worker, _, err = config.LoadWorker(path, env, nil)
	}
	var invalid *config.Error
	if errors.As(err, &invalid) {
		for i, p := range invalid.Problems { // the operator cannot correct the temporary file
			invalid.Problems[i].Source = strings.Replace(p.Source, path, in.Layout.path(f.name), 1)
		}
	}
	return err
}

func (in *installer) report(status, topic, format string, args ...any) {
	fmt.Fprintf(in.Out, "%-6s %-8s %s\n", status, topic, safetext.Lines(fmt.Sprintf(format, args...)))
}

func (in *installer) ok(topic, format string, args ...any) { in.report("ok", topic, format, args...) }

// warn reports something that the cluster can run without.
func (in *installer) warn(topic, format string, args ...any) {
	in.report("WARN", topic, format, args...)
}

// fail reports something that prevents the installation.
func (in *installer) fail(topic, format string, args ...any) {
	in.problems++
	in.report("FAIL", topic, format, args...)
}
