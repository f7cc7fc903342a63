package launch

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
)

func TestDriver_HasTheSpecsZoneUnlessAnotherIsChosen(t *testing.T) {
	for name, tc := range map[string]struct {
		submitted        props
		env              []string
		defaults         string
		driver, executor string
	}{
		"nothing chosen":      {driver: "Asia/Tokyo", executor: "Asia/Tokyo"},
		"TZ of the job":       {env: []string{"TZ=Europe/Rome"}, driver: "Europe/Rome", executor: "Europe/Rome"},
		"TZ of the executors": {submitted: props{"spark.executorEnv.TZ": "utc"}, driver: "Asia/Tokyo", executor: "UTC"},
		"session of the job":  {submitted: props{"spark.sql.session.timeZone": "+02:00"}, driver: "<+0200>-02:00", executor: "<+0200>-02:00"},
		"Java option":         {submitted: props{"spark.driver.extraJavaOptions": "-Duser.timezone=UTC"}, driver: "UTC", executor: "UTC"},
		"spark-defaults.conf": {defaults: "spark.sql.session.timeZone UTC", driver: "UTC", executor: "UTC"},
	} {
		in, o := withDefaults(t, tc.defaults), driverRequest(props{}, tc.env...)
		maps.Copy(o.Spec.SparkProperties, tc.submitted)
		in.Env["TZ"], o.Spec.TimeZone = "America/New_York", "Asia/Tokyo" // as from spark-env.sh
		p, written := driverOf(t, in, o, Node{})
		if driver, executor := p.Env["TZ"], written["spark.executorEnv.TZ"]; driver != tc.driver || executor != tc.executor {
			t.Errorf("%s: the driver has %q and executors have %q, want %q and %q", name, driver, executor, tc.driver, tc.executor)
		}
	}
	p, written := driverOf(t, testInstallation(), driverRequest(props{}), Node{})
	if options := written["spark.executor.defaultJavaOptions"]; p.Env["TZ"] != "" || !strings.Contains(options, sparkconf.DriverZoneOption) {
		t.Errorf("without a zone: got TZ=%q and the executors' options %q, want the driver to report its host's zone", p.Env["TZ"], options)
	}
}

func TestExecutor_FollowsItsDriversZone(t *testing.T) {
	for name, tc := range map[string]struct{ reported, env, want string }{
		"reported":     {reported: "Europe/Berlin", want: "Europe/Berlin"},
		"not expanded": {reported: "${system:user.timezone}", want: "Asia/Tokyo"},
		"chosen":       {reported: "Europe/Berlin", env: "TZ=UTC", want: "UTC"},
	} {
		o := &wire.LaunchRequest{Cores: 1, MemoryMiB: 512, Spec: wire.LaunchSpec{
			Kind: model.KindSpark, Spark: &model.SparkSpec{JavaOpts: []string{sparkconf.DriverZoneOption + tc.reported}},
			ProcessSpec: model.ProcessSpec{TimeZone: "Asia/Tokyo", Command: model.Command{Env: strings.Fields(tc.env)}},
		}}
		in := testInstallation()
		in.Env["JAVA_TOOL_OPTIONS"] = "-Duser.timezone=America/New_York"
		p, err := in.Process(o, Node{}, Paths{Open: os.Open})
		if err != nil || p.Env["TZ"] != tc.want || !slices.Contains(p.Argv, "-Duser.timezone="+tc.want) {
			t.Errorf("%s: got TZ=%q, %q, %v, want %s for both Python and the JVM", name, p.Env["TZ"], p.Argv, err, tc.want)
		}
	}
}
