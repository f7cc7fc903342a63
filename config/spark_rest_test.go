package config

import (
	"strings"
	"testing"
)

func TestMaster_SparkRESTPort(t *testing.T) {
	const tokens, secret = `access { tokens = "required" }` + "\n", `secret_file = "/etc/secret"` + "\n"
	for _, tc := range []struct{ other, spark, want string }{
		{"", "", "6066"},
		{"network { grpc_port = 0 }\n", "", "0"},
		{"", `rest_port = "off"`, "off"},
		{"", `port = "off"`, "off"},
		{"", secret, "off"},
		{tokens, secret, "off"},
		{tokens, secret + "rest_port = 6067", "6067"},
		{tokens, "rest_port = 6067", "requires spark.port"},
		{tokens, "connect_port = 15002", "requires spark.port"},
	} {
		src := tc.other + "spark {\n" + tc.spark + "\n}\n"
		c, _, err := loadMaster([]byte(src), "master.hcl", []string{"HEARTH_DATA_DIR=" + t.TempDir()}, nil)
		got := sparkPortValue(&c.Spark.RESTPort).text()
		if err != nil && strings.Contains(err.Error(), tc.want) {
			continue
		}
		if err != nil || got != tc.want {
			t.Errorf("%s: got port %s and error %v, want %s", src, got, err, tc.want)
		}
	}
}
