package sparkconf

import "github.com/hearthd/hearth/model"

// ShuffleService and ShufflePort are Spark's properties for the external shuffle service.
const (
	ShuffleService = "spark.shuffle.service.enabled"
	ShufflePort    = "spark.shuffle.service.port"
	// ShuffleRequire keeps executors off workers that join later without the service, where they
	// would fail. It also marks the two other properties as Hearth's choice.
	ShuffleRequire = ExecutorEnvPrefix + model.SparkShufflePortVar
)

// ShuffleGCMLabel marks a worker whose shuffle service can use AES-GCM. It lacks model.SparkLabelPrefix, because
// older masters would take such a label for an installation's.
const ShuffleGCMLabel = "spark-shuffle/gcm"

// RemoveDefaultShuffleService removes from props the shuffle service that Hearth, and not the user, has turned on.
func RemoveDefaultShuffleService(props map[string]string) {
	if earlier := props[ShuffleRequire]; earlier != "" && props[ShufflePort] == earlier {
		delete(props, ShufflePort)
		if props[ShuffleService] == "true" {
			delete(props, ShuffleService)
		}
	}
	delete(props, ShuffleRequire)
}
