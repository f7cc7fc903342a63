package cmdutil

import (
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/config"
)

func TestWebURL_AvoidsADeadMaster(t *testing.T) {
	conf := config.ClientConfig{Cluster: "prod", TLS: config.TLS{CAFile: filepath.Join(t.TempDir(), "ca.pem")}}
	cluster := api.ClusterView{Masters: []api.MasterView{
		{Name: "node1", HTTPAddr: "10.0.0.1:8080"},
		{Name: "node2", HTTPAddr: "10.0.0.2:8080", Alive: true},
	}}
	for stored, want := range map[string]string{
		"":                      "https://10.0.0.2:8080",
		"https://10.0.0.1:8080": "https://10.0.0.2:8080",
		"https://node1:8080":    "https://10.0.0.2:8080",
		"https://node2:8080":    "https://node2:8080",
		"https://spark.example": "https://spark.example",
	} {
		if err := (loginfile.Profile{Web: stored}).Save(conf.LoginDir()); err != nil {
			t.Fatal(err)
		}
		if got := WebURL(conf, cluster); got != want {
			t.Errorf("with %q in the login: got %q, want %q", stored, got, want)
		}
	}
}
