//go:build e2e && spark

package spark

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// A server from `connect start` has the saved secrets and requirements, and its environment uses the bytecode cache.
func TestSparkConnect_StartWithPrivateIndex(t *testing.T) {
	forEachConnect(t, func(t *testing.T, s e2e.SparkInstall) {
		me, err := user.Current()
		if err != nil {
			t.Fatal(err)
		}
		wheels := http.FileServer(http.Dir(e2e.PythonWheels(t)))
		index := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, password, _ := r.BasicAuth(); password != "hunter2" {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			wheels.ServeHTTP(w, r)
		}))
		defer index.Close()
		e2e.UnshareStartupCaches(t)
		conf, uv, key := quickServers(t), e2e.UV(t), filepath.Join(t.TempDir(), "key")
		t.Setenv("PATH", "/usr/bin:"+os.Getenv("PATH")) // the Python of the wheels
		e2e.Hearth(t, "operator", "secrets", "keygen", key).WantCode(t, 0)
		c, url := newConnectCluster(t, s, conf, e2e.Key("secrets.key_file", key))
		worker := c.RestartWith(t, c.Workers[0], e2e.Key("worker.uv", uv),
			e2e.Key("worker.shared_secrets", "true"), e2e.Key("spark.class_sharing", "true"))
		e2e.Eventually(t, e2e.SparkWithin, "PySpark is compiled", func() string {
			if !strings.Contains(e2e.ReadText(t, filepath.Join(c.Dir, worker.Name+".log")), "bytecode cache is ready") {
				return "not yet"
			}
			return ""
		})
		e2e.StartHearth(t, c.Env(c.MasterList), "hunter2", "secret", "set", "index").Wait(t).WantCode(t, 0)
		file := writeScript(t, "requirements.txt", "--no-index\n-f http://ann:${TOKEN}@"+index.Listener.Addr().String()+"/\nnumpy<2.3")
		c.Run(t, "spark", "connect", "restart", "--secret", "TOKEN=index", "--requirements", file).WantCode(t, 0)
		c.Run(t, "spark", "connect", "stop").WantCode(t, 0)
		c.Run(t, "spark", "connect", "start").WantCode(t, 0)
		s.StartConnectClient(t, url+"/;user_id="+me.Username).Want(t, `from pyspark.sql.functions import udf
def describe():
    import numpy, os, pyspark
    return f"{numpy.__version__} {os.environ['TOKEN']} {type(pyspark.__loader__).__name__}"
spark.range(0, 1, 1, 1).select(udf(describe)()).collect()[0][0]`, `"2.2.6 hunter2 SparkImporter"`)
	})
}
