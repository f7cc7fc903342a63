package launch

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/spark/jvm"
)

func TestDriver_NamesItsInputs(t *testing.T) {
	in := withDefaults(t, "spark.eventLog.dir file:///tmp/spark-events\n")
	for args, want := range map[string]string{
		"/tmp/job.py /tmp/out":                                         "/tmp/job.py",
		"--class Main local:/tmp/job.jar /tmp/out":                     "/tmp/job.jar",
		"--class " + jvm.HistoryUI + " spark-internal file:/tmp/log 1": "/tmp/log",
	} {
		o := driverRequest(props{
			"spark.jars": "s3a://bucket/tmp/a.jar,own.jar", "spark.archives": "/tmp/env.zip#env",
			"spark.driver.extraClassPath": "/tmp/lib/*:lib",
		})
		o.Spec.Command.Argv = strings.Fields("spark-submit --properties-file f " + args)
		p, _ := driverOf(t, in, o, Node{})
		diff(t, args, p.Inputs, []string{"/tmp/spark-events", "/tmp/env.zip", "/tmp/lib/*", want})
	}
}
