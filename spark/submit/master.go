package submit

import (
	"path"
	"regexp"
	"strings"
)

// MasterProperty says where a new submission runs its tasks. It is either a local master, with which the driver runs
// them itself, or "cluster", with which local[*] in a Python program's code means the cluster. Stored jobs and Spark's
// own protocols lack it, so their programs behave as with spark-submit, which also ignores a program's own jars and
// packages. LocalMaster.java reads it.
const MasterProperty = "spark.submitter.master"

var localMaster = regexp.MustCompile(`^local(\[(\*|0*[1-9]\d*)(\s*,\s*\d+)?\])?$`)

// IsLocalMaster reports whether a master URL makes Spark run all tasks in the driver.
func IsLocalMaster(url string) bool { return localMaster.MatchString(url) }

// SetMaster sets MasterProperty, given the master that the user has explicitly named, if any. It must follow the
// choice of r.Resource.
func (r Request) SetMaster(explicit string) {
	isPython := strings.EqualFold(path.Ext(r.fileName()), ".py")
	switch {
	case IsLocalMaster(explicit):
		r.Properties[MasterProperty] = explicit
	case isPython && r.Properties[MasterProperty] == "":
		r.Properties[MasterProperty] = "cluster"
	}
}
