package spark

import (
	"fmt"

	"github.com/hearthd/hearth/model/release"
	sparksubmit "github.com/hearthd/hearth/spark/submit"
)

// This file finds the ways in which a job would silently differ from the same program on this machine. Those that
// show only at run time are in Differences.java.

// submitterZoneProperty lets the driver compare its time zone with that of this machine,
// if the cluster has none.
const submitterZoneProperty = "spark.submitter.timeZone"

// preferPySpark makes req prefer the series of the PySpark that the user's requirements name, if any. The cluster's
// default release outranks that, because its other defaults, such as packages, may depend on it.
func preferPySpark(req *sparksubmit.Request, pyspark string, defaults map[string]string) (warning string) {
	wanted, byDefault := release.Series(pyspark), release.Series(defaults[sparksubmit.VersionProperty])
	switch {
	case wanted == "", req.Properties[sparksubmit.VersionProperty] != "", req.Version != "":
	case byDefault == "":
		req.Version = wanted
	case byDefault != wanted:
		return fmt.Sprintf("you use PySpark %s, but the job gets the cluster's default, Spark %s; "+
			"choose one with --spark-version", wanted, byDefault)
	}
	return ""
}
