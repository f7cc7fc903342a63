//go:build linux

package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/web/static"
)

type fixedStatus struct {
	StatusSource
	status Status
}

func (s fixedStatus) Status(context.Context) (Status, error) { return s.status, nil }

func TestPage_ShowsOfferAndExecutors(t *testing.T) {
	status := Status{
		Worker: "worker-1", Stopping: true, Offer: StatusOffer{Cores: 16, MemoryMiB: 2048}, StatsFault: "cannot read /proc",
		Executors: []StatusExecutor{{ID: "app-1/0", State: model.ExecutorRunning, PID: 77, Cores: 2, Used: api.UsedView{Cores: new(1.5)}}},
	}
	cfg := HTTPConfig{Logger: hclog.NewNullLogger(), Worker: fixedStatus{status: status}, Hostname: "<alpha>", Version: "v1"}
	assets, w := static.Load(), httptest.NewRecorder()
	servePage(cfg, assets)(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody))
	for _, want := range []string{
		"<title>&lt;alpha&gt;", assets.URL("hearth.css"), `http-equiv="refresh"`, ">stopping<", "worker-1", "build v1",
		"16<small>offered", "2 GiB<small>offered", `pill good">RUNNING`, "1.50 used, 2 allocated", "/logs/app-1/0/stderr", "cannot read /proc",
	} {
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("the page lacks %q:\n%s", want, w.Body)
		}
	}
}
