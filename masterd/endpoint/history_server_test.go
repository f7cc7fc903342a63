package endpoint

import (
	"context"
	"errors"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/leaktest"
	"github.com/hearthd/hearth/test/support/teststate"
)

// fullArchive has every log.
type fullArchive struct{ Archive }

func (fullArchive) Read(_ context.Context, _ api.LogRequest, _ model.WorkerID, send func(api.LogChunk) error) error {
	return send(api.LogChunk{Data: []byte("events")})
}

func TestReadEventLog_OnlyForTheLaunchingWorker(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		state := teststate.New(t)
		server := state.PlaceHistoryServer(state.FinishedSparkApp())
		s := &UserServerService{View: state.View, Cluster: &ClusterService{
			View: state.View, Archive: fullArchive{},
			Conn: func(string) (*rpc.Conn, error) { return nil, model.ErrUnavailable },
		}}
		for name, tc := range map[string]struct {
			caller     model.WorkerID
			credential model.Secret
			want       error
		}{
			"its worker":       {teststate.Worker, teststate.ProcessSecret, nil},
			"another worker":   {teststate.OtherWorker, teststate.ProcessSecret, model.ErrUnauthenticated},
			"wrong credential": {teststate.Worker, "guess", model.ErrUnauthenticated},
		} {
			sent := false
			err := s.ReadEventLog(teststate.AsWorker(t, tc.caller), server, tc.credential, func(api.LogChunk) error {
				sent = true
				return nil
			})
			if !errors.Is(err, tc.want) || sent != (tc.want == nil) {
				t.Errorf("%s: got %v, log sent: %t; want %v", name, err, sent, tc.want)
			}
		}
	})
}

func TestSparkHistory_NeedsReadAccess(t *testing.T) {
	state := teststate.New(t)
	app := state.FinishedSparkApp()
	views := &Views{HistoryProxyURL: "https://master:8443", Audit: func(model.AuditLine) {}, CheckCutOff: func(api.Reader) error { return nil }}
	s := &WebSource{View: state.View, Views: views}
	for user, want := range map[string]error{teststate.Owner: nil, "bob": model.ErrRejected} {
		_, err := s.SparkHistory(api.Reader{Principal: user, Role: model.RoleSubmitter}, app)
		if !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", user, err, want)
		}
	}
}
