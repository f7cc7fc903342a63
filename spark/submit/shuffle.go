package submit

import (
	"maps"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/sparkconf"
)

const (
	shuffleProperty     = "spark.shuffle.service.enabled"
	shufflePortProperty = "spark.shuffle.service.port"
	// shuffleRequireProperty keeps executors off workers that join later without the service, where they
	// would fail. It also marks the two other properties as Hearth's choice.
	shuffleRequireProperty = "spark.executorEnv." + model.SparkShufflePortVar
)

// WithShuffleService returns r with the external shuffle service turned on, if all workers that can run its
// executors offer it and the user has not decided. It revises the result of an earlier call.
func (r Request) WithShuffleService(workers release.Workers) Request {
	props := map[string]string{}
	maps.Copy(props, r.Properties)
	r.Properties = props
	if earlier := props[shuffleRequireProperty]; earlier != "" && props[shufflePortProperty] == earlier {
		delete(props, shufflePortProperty)
		if props[shuffleProperty] == "true" {
			delete(props, shuffleProperty)
		}
	}
	delete(props, shuffleRequireProperty)
	var spec model.JobSpec
	get := func(name string) string { return r.property(name, "") }
	// Spec reports an error in the labels.
	if get(shuffleProperty) != "" || sparkconf.CustomEncryption(get) || r.readLabels(&spec) != nil {
		return r
	}
	if port := workers.ShufflePort(spec.ExecutorRequire); port != "" && r.property(shufflePortProperty, port) == port {
		props[shuffleProperty], props[shufflePortProperty], props[shuffleRequireProperty] = "true", port, port
	}
	return r
}
