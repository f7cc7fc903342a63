//go:build linux

package workdir

const (
	FailureFile   = failureFile
	MaxFailureAge = maxFailureAge
	MinProcessAge = minProcessAge
)

var RemoveApp = (*Dir).removeApp
