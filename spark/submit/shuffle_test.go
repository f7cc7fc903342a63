package submit

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/test/support/sparktest"
)

func TestWithShuffleService_NeedsAllEligibleWorkers(t *testing.T) {
	type props = map[string]string
	for _, c := range []struct {
		second string // the port of the second worker; the first has 7000
		given  props
		want   string
	}{
		{"7000", nil, "true,7000,7000"},
		{"7001", nil, ",,"},
		{"", nil, ",,"},
		{"", props{VersionProperty: "4.0"}, "true,7000,7000"},
		{"", props{executorRequireProperty: "zone=a"}, "true,7000,7000"},
		{"7000", props{VersionProperty: "4.3"}, ",,"},
		{"7000", props{sparkconf.ShuffleService: "false"}, "false,,"},
		{"", props{sparkconf.ShuffleService: "true"}, "true,,"},
		{"7000", props{sparkconf.ShufflePort: "1"}, ",1,"},
		{"7000", props{sparkconf.Stock: "true"}, ",,"},
		{"7000", props{sparkconf.Stock: "false"}, "true,7000,7000"},
		{"7000", props{sparkconf.Stock: "true", sparkconf.ShuffleService: "true"}, "true,,"},
		{"7000", props{"spark.network.crypto.cipher": "AES/GCM/NoPadding"}, ",,"},
		{"7000", props{sparkconf.ShuffleService: "true", sparkconf.ShufflePort: "1", sparkconf.ShuffleRequire: "1"}, "true,7000,7000"},
		{"", props{sparkconf.ShuffleService: "true", sparkconf.ShufflePort: "1", sparkconf.ShuffleRequire: "1"}, ",,"},
		{"7000", props{sparkconf.ShuffleService: "false", sparkconf.ShufflePort: "1", sparkconf.ShuffleRequire: "1"}, "false,,"},
	} {
		workers := sparktest.Workers("4.0.5", "3.5.10", "")
		workers[0]["zone"], workers[0][model.SparkLabelShufflePort], workers[1][model.SparkLabelShufflePort] = "a", "7000", c.second
		p := Request{Properties: c.given}.WithShuffleService(workers).Properties
		if got := strings.Join([]string{p[sparkconf.ShuffleService], p[sparkconf.ShufflePort], p[sparkconf.ShuffleRequire]}, ","); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestWithShuffleService_NeedsGCMOnAllEligibleWorkers(t *testing.T) {
	for _, c := range []struct{ name, value, secondHasGCM, want string }{
		{"spark.a", "", "true", "true"},
		{"spark.a", "", "", ""},
		{VersionProperty, "4.0", "", "true"},
		{sparkconf.AuthEngineVersion, "1", "true", ""},
		{"spark.ssl.rpc.enabled", "true", "true", ""},
	} {
		workers := sparktest.Workers("4.0.5", "3.5.10")
		for i, hasGCM := range []string{"true", c.secondHasGCM} {
			workers[i][model.SparkLabelShufflePort], workers[i][sparkconf.ShuffleGCMLabel] = "7000", hasGCM
		}
		props := map[string]string{sparkconf.Cipher: "AES/GCM/NoPadding", sparkconf.AuthEngineVersion: "2", c.name: c.value}
		if got := (Request{Properties: props}).WithShuffleService(workers).Properties[sparkconf.ShuffleService]; got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
