package launch

import (
	"testing"

	"github.com/hearthd/hearth/spark/sparkconf"
)

func TestUseTablesDir_KeepsWhatTheJobHasSet(t *testing.T) {
	props := map[string]string{sparkconf.TablesDir: "/t/", "spark.sql.warehouse.dir": "s3a://own"}
	useTablesDir(props)
	diff(t, "properties", props, map[string]string{
		sparkconf.TablesDir: "/t/", "spark.sql.warehouse.dir": "s3a://own", "spark.sql.catalogImplementation": "hive",
		"spark.hadoop.javax.jdo.option.ConnectionURL": "jdbc:derby:/t/metastore_db;create=true",
	})
}
