package submit

import (
	"maps"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// WithShuffleService returns r with the external shuffle service turned on, if all workers that can run its
// executors offer it and the user has not decided. It revises the result of an earlier call.
func (r Request) WithShuffleService(workers release.Workers) Request {
	props := map[string]string{}
	maps.Copy(props, r.Properties)
	r.Properties = props
	sparkconf.RemoveDefaultShuffleService(props)
	var spec model.JobSpec
	get := func(name string) string { return r.property(name, "") }
	decided := get(sparkconf.ShuffleService) != "" || sparkconf.IsStock(props)
	gcm := sparkconf.OnlyGCM(get)
	unsupported := sparkconf.CustomEncryption(get) && !gcm
	// Spec reports an error in the labels.
	if decided || unsupported || r.readLabels(&spec) != nil {
		return r
	}
	lacksGCM := func(labels map[string]string) bool {
		eligible := len(release.Workers{labels}.Matching(spec.ExecutorRequire)) > 0
		return eligible && labels[sparkconf.ShuffleGCMLabel] == ""
	}
	if gcm && slices.ContainsFunc(workers, lacksGCM) {
		return r
	}
	port := workers.ShufflePort(spec.ExecutorRequire)
	if port != "" && r.property(sparkconf.ShufflePort, port) == port {
		props[sparkconf.ShuffleService] = "true"
		props[sparkconf.ShufflePort], props[sparkconf.ShuffleRequire] = port, port
	}
	return r
}
