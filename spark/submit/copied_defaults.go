package submit

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// A client-mode driver gets the cluster's defaults as copies in the file of `hearth spark properties`. The copies are
// marked, so that the next version of the file, or a cluster-mode job that reads it, gets the current defaults instead.

// copiedDefaults lists the fingerprints of the properties in a file that came from the cluster's defaults.
const copiedDefaults = "spark.copiedClusterDefaults"

func fingerprint(props map[string]string, name string) string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(name+"="+strings.TrimSpace(props[name]))))
}

// ownListPrefix starts the name of a note with the user's own entries of a list that also has the cluster's.
const ownListPrefix = copiedDefaults + ".own."

// CopyDefaults merges the defaults beneath props, and returns the names of the properties that it has changed.
func CopyDefaults(props, defaults map[string]string) (copied []string) {
	merged := sparkconf.Merge(defaults, props)
	for _, name := range slices.Sorted(maps.Keys(defaults)) {
		// Executors need the release of their driver, and a client-mode driver gets no secrets.
		if name == VersionProperty || name == model.SparkSecretsProperty || merged[name] == props[name] {
			continue
		}
		if own, set := props[name]; set {
			props[ownListPrefix+name] = own
		}
		props[name], copied = merged[name], append(copied, name)
	}
	return copied
}

// MarkCopiedDefaults records the final values of the copied properties in props, for RemoveCopiedDefaults.
func MarkCopiedDefaults(props map[string]string, copied []string) {
	for _, name := range copied {
		props[copiedDefaults] = strings.TrimSpace(props[copiedDefaults] + " " + fingerprint(props, name))
	}
}

// RemoveCopiedDefaults undoes CopyDefaults, but keeps the properties that the user has edited. It first removes the
// option that reports a client-mode driver's time zone, which the file gets last.
func RemoveCopiedDefaults(props map[string]string) {
	sparkconf.RemoveDriverZone(props)
	copied := strings.Fields(props[copiedDefaults])
	for name := range maps.Clone(props) {
		if !slices.Contains(copied, fingerprint(props, name)) {
			continue
		}
		delete(props, name)
		if own, ok := props[ownListPrefix+name]; ok {
			props[name] = own
		}
	}
	maps.DeleteFunc(props, func(name, _ string) bool { return strings.HasPrefix(name, copiedDefaults) })
}
