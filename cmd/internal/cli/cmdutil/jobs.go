package cmdutil

import (
	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
)

// IsLongRunning reports whether job, a merged view, is an active service or supervised driver that is not being killed.
func IsLongRunning(job api.JobView) bool {
	if d := job.ClusterDriver; d != nil {
		return d.Supervise && !d.Terminal && d.State != driverstate.Killing
	}
	return job.Kind == model.KindService && !job.Terminal
}
