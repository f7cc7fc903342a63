package cmdutil

import (
	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model/release"
)

// WorkersInService returns the labels of the workers that are neither gone nor being taken out of service.
func WorkersInService(cluster api.ClusterView) release.Workers {
	var workers release.Workers
	for _, w := range cluster.Workers {
		workers = workers.With(w.State, w.Labels)
	}
	return workers
}
