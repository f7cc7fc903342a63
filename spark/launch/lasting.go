package launch

import (
	"cmp"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
)

// recursVar tells EarlierRuns.java and python/main.py that Hearth starts the job again by itself. The variable
// model.EnvScheduledTime would not do, because users set that by hand to fill a single day.
const recursVar = "_HEARTH_RECURS"

// recurs reports whether a driver is a run of a schedule or is supervised.
func recurs(spec *wire.LaunchSpec, props map[string]string) bool {
	supervised, _ := strconv.ParseBool(strings.TrimSpace(props["spark.driver.supervise"])) // the masters checked it
	return supervised || spec.ScheduledTime != ""
}

// useTablesDir turns sparkconf.TablesDir into the properties of an embedded Hive metastore and its warehouse, which is
// what spark-sql keeps in the current directory of a laptop. A property that is already set keeps its value.
func useTablesDir(props map[string]string) {
	dir := strings.TrimSpace(props[sparkconf.TablesDir])
	if dir == "" {
		return
	}
	metastore := "jdbc:derby:" + filepath.Join(dir, "metastore_db") + ";create=true"
	for key, value := range map[string]string{
		"spark.sql.catalogImplementation":             "hive",
		"spark.sql.warehouse.dir":                     "file:" + filepath.Join(dir, "spark-warehouse"),
		"spark.hadoop.javax.jdo.option.ConnectionURL": metastore,
	} {
		props[key] = cmp.Or(props[key], value)
	}
}
