package install

import (
	"cmp"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/launch"
)

// The accounts of deploy/package/preinstall.sh.
const (
	masterUser = "hearth-master"
	jobsUser   = "hearth-jobs"
)

const packageConfigDir = "/etc/hearth"

// systemdPath is the PATH of a system unit.
const systemdPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Layout says where a host keeps its files, and how its daemons run.
type Layout struct {
	configDir, logDir string
	dataPrefix        string // followed by "master", "worker" or "work"
	environmentFile   string // has the host's proxy; empty without root
	needrestartDir    string // where needrestart has its settings, if it is installed; empty without systemd
	systemd           bool
	master, jobs      *syscall.Credential // nil without root
}

// LocalLayout returns the package's layout for root. Other users get dir or, if that is empty, a directory in
// their home that is named after the host, because hosts may share a home.
func LocalLayout(dir string, environ []string) (Layout, error) {
	if os.Geteuid() == 0 {
		if dir != "" {
			return Layout{}, fmt.Errorf("%w: --dir is for users other than root, "+
				"who installs in /etc/hearth and /var/lib", model.ErrInvalid)
		}
		return packageLayout()
	}
	if env := launch.ParseEnv(environ); dir == "" {
		if exists(packageConfigDir) { // a forgotten sudo must not give every job the cluster's keys
			return Layout{}, fmt.Errorf("%w: this host has the package: "+
				"run this command as root, or pass --dir to run all work as you", model.ErrInvalid)
		}
		host, err := os.Hostname()
		if err != nil || env["HOME"] == "" {
			return Layout{}, fmt.Errorf("%w: --dir is required without HOME or a host name", model.ErrInvalid)
		}
		state := cmp.Or(env["XDG_STATE_HOME"], filepath.Join(env["HOME"], ".local", "state"))
		dir = filepath.Join(state, "hearth", host)
	}
	dir, err := filepath.Abs(dir)
	return userLayout(dir), err
}

// WorkerConfig returns the path of the worker's settings that this user has installed in the default place, or "".
func WorkerConfig(environ []string) string {
	if l, err := LocalLayout("", environ); err == nil && exists(l.configFile(tlsconf.RoleWorker)) {
		return l.configFile(tlsconf.RoleWorker)
	}
	return ""
}

func userLayout(dir string) Layout { return Layout{configDir: dir, logDir: dir, dataPrefix: dir + "/"} }

func packageLayout() (l Layout, err error) {
	l = Layout{configDir: packageConfigDir, logDir: "/var/log/hearth", dataPrefix: "/var/lib/hearth-"}
	l.environmentFile = "/etc/environment"
	const unit = "/systemd/system/hearth-worker.service"
	hasUnit := exists("/usr/lib"+unit) || exists("/etc"+unit)
	l.systemd = exists("/run/systemd/system") && hasUnit
	if l.systemd {
		l.needrestartDir = "/etc/needrestart"
	}
	l.master, err = lookupAccount(masterUser)
	if err == nil {
		l.jobs, err = lookupAccount(jobsUser)
	}
	return l, err
}

func lookupAccount(name string) (*syscall.Credential, error) {
	u, err := user.Lookup(name)
	if err != nil {
		return nil, fmt.Errorf("%w: install the deb or rpm, or run: "+
			"useradd --system --user-group %s; useradd --system --user-group %s", err, masterUser, jobsUser)
	}
	uid, errUID := strconv.ParseUint(u.Uid, 10, 32)
	gid, errGID := strconv.ParseUint(u.Gid, 10, 32)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, cmp.Or(errUID, errGID)
}

func (l Layout) root() bool                          { return l.master != nil }
func (l Layout) path(name string) string             { return filepath.Join(l.configDir, name) }
func (l Layout) configFile(role tlsconf.Role) string { return l.path(string(role) + ".hcl") }
func (l Layout) dataDir(role tlsconf.Role) string    { return l.dataPrefix + string(role) }

// account returns the user of a daemon, or nil for the current one.
func (l Layout) account(role tlsconf.Role) *syscall.Credential {
	if role == tlsconf.RoleMaster {
		return l.master
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
