package model

import (
	"slices"
	"strings"
)

// OverriddenEnv reports whether the cluster overrides a variable in the processes that it starts.
func OverriddenEnv(name string) bool {
	name, ok := strings.CutPrefix(name, "HEARTH_")
	if !ok {
		return false
	}
	return strings.HasPrefix(name, "RESOURCE_") || strings.HasPrefix(name, "GANG_") || slices.Contains([]string{
		"APP_ID", "CORES", "DRIVER_ADDR", "DRIVER_ADVERTISE", "DRIVER_ATTEMPT", "DRIVER_BIND", "DRIVER_CERT",
		"DRIVER_ID", "EXECUTOR_ID", "JOB_COUNT", "JOB_ID", "JOB_INDEX", "KILL_GRACE_MS", "LOCAL_DIRS",
		"LOG_URL_STDERR", "LOG_URL_STDOUT", "MASTERS", "MEMORY_MIB", "RESOURCES_FILE", "SECRET_FILE",
		"SECRET_PROPERTIES", "SECRET_VARIABLES", "WORKER_ID",
	}, name)
}
