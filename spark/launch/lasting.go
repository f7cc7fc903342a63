package launch

import (
	"cmp"
	"path/filepath"
	"strings"

	"github.com/hearthd/hearth/spark/sparkconf"
)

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
