package spark

import (
	"testing"

	"github.com/hearthd/hearth/api"
)

func TestNamesMaster_NeedsHostAndPort(t *testing.T) {
	cluster := api.ClusterView{Masters: []api.MasterView{{SparkAddr: "127.0.0.1:7077"}}}
	for url, want := range map[string]bool{
		"spark://127.0.0.1":                 true,
		"spark://localhost:7077":            true,
		"spark://127.0.0.1:6066":            true,
		"spark://192.0.2.1:7077":            true,
		"spark://[::2]:7077,127.0.0.1:7077": true,
		"spark://127.0.0.1:7402":            false,
		"spark://192.0.2.2:7077":            false,
	} {
		addrs, err := parseSparkURL(url)
		if got := namesMaster(t.Context(), addrs, cluster, []string{"192.0.2.1:7070"}); err != nil || got != want {
			t.Errorf("%s: got %t, %v; want %t", url, got, err, want)
		}
	}
}
