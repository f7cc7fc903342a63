package launch

import (
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
)

func TestProcess_OnlyScheduledAndSupervisedDriversRecur(t *testing.T) {
	scheduled, byHand := driverRequest(nil), driverRequest(nil)
	scheduled.Spec.ScheduledTime = "2026-01-02T12:00:00Z"
	byHand.Spec.Command.Env = []string{model.EnvScheduledTime + "=2026-01-02T12:00:00Z"}
	supervised := driverRequest(map[string]string{"spark.driver.supervise": "true"})
	for request, want := range map[*wire.LaunchRequest]string{scheduled: "true", supervised: "true", byHand: ""} {
		p, err := testInstallation().Process(request, Node{}, testPaths())
		if err != nil {
			t.Fatal(err)
		}
		diff(t, recursVar, p.Env[recursVar], want)
	}
}

func TestUseTablesDir_KeepsWhatTheJobHasSet(t *testing.T) {
	props := map[string]string{sparkconf.TablesDir: "/t/", "spark.sql.warehouse.dir": "s3a://own"}
	useTablesDir(props)
	diff(t, "properties", props, map[string]string{
		sparkconf.TablesDir: "/t/", "spark.sql.warehouse.dir": "s3a://own", "spark.sql.catalogImplementation": "hive",
		"spark.hadoop.javax.jdo.option.ConnectionURL": "jdbc:derby:/t/metastore_db;create=true",
	})
}
