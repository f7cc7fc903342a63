package login

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
)

func TestBIURLs_AlwaysUseTLS(t *testing.T) {
	masters := []api.MasterView{{HTTPAddr: "dead:8080"}, {HTTPAddr: "alive:8080", Alive: true}}
	for webURL, addr := range map[string]string{
		"https://hearth.example.org/": "hearth.example.org:443",
		"https://[::1]:8080":          "[::1]:8080",
		"http://abc.localhost:7400":   "alive:8080",
	} {
		got := biURLs(webURL, masters)
		for _, want := range []string{
			"jdbc:hive2://" + addr + "/default;transportMode=http;httpPath=cliservice;ssl=true\n",
			"hive+https://token:TOKEN@" + addr + "/default?ssl_cert=required&check_hostname=true\n",
		} {
			if !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q", webURL, got, want)
			}
		}
	}
	if got := biURLs("", nil); got != "" {
		t.Errorf("without a web port: got %q, want nothing", got)
	}
}
