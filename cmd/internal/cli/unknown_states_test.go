package cli

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc/test/bufconn"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/support/leaktest"
)

// futureMaster simulates a newer master that reports states unknown to this build. Each application
// and driver changes once, from an active to a terminal state.
type futureMaster struct{ rpc.ClusterService }

const (
	futureApp    = model.JobID("app-20261130061500-0001")
	futureDriver = model.JobID("driver-20261130061500-0002")
)

func (futureMaster) app(after uint64) api.JobView {
	v := api.JobView{
		ID: futureApp, Name: "job", State: "HIBERNATING", Active: true, StartedAt: "2026-11-30T12:00:00.000Z", ChangeIndex: 1,
		Executors: []api.ExecutorView{
			{Job: futureApp, ID: 0, State: "DREAMING", Active: true},
			{Job: futureApp, ID: 1, State: "EVICTED", Terminal: true, ExitCode: 9},
		},
	}
	if after > 0 {
		v.State, v.Active, v.Terminal, v.ExitCode, v.Reason, v.ChangeIndex = "EVAPORATED", false, true, 42, "too warm", 2
	}
	return v
}

func (futureMaster) driver(after uint64) api.JobView {
	v := api.JobView{ID: futureDriver, Name: "job", State: "HIBERNATING", Driver: &api.DriverProcess{}, Active: true, Attempt: 1, ChangeIndex: 1}
	if after > 0 {
		v.State, v.Active, v.Terminal, v.ExitCode, v.Reason, v.ChangeIndex = "MIGRATED", false, true, 7, "grown up", 2
	}
	return v
}

func (futureMaster) DrainWorkers(_ context.Context, _ rpc.CallInfo, r api.DrainRequest) (api.DrainResponse, error) {
	return api.DrainResponse{Workers: []model.WorkerID{model.WorkerID(r.Workers.IDs[0])}}, nil
}

func (futureMaster) Workers(context.Context) (api.WorkersResponse, error) {
	drain := &api.DrainView{}
	return api.WorkersResponse{Workers: []api.WorkerView{
		{ID: "worker-empty", State: "FALLOW", Active: true, Drain: drain},
		{ID: "worker-gone", State: "SOLD", Executors: 1, Drain: drain},
		{ID: "worker-busy", State: "FADING", Active: true, Executors: 1, Drain: drain},
	}}, nil
}

func (futureMaster) Staleness(context.Context) (api.Staleness, error) {
	return api.Staleness{Master: "m1", Leader: "m1", AppliedIndex: 1}, nil
}

func (futureMaster) SubmitJob(context.Context, rpc.CallInfo, model.JobSpec) (api.SubmitJobResponse, error) {
	return api.SubmitJobResponse{Job: futureApp, Index: 1}, nil
}

func (futureMaster) KillExecutors(context.Context, rpc.CallInfo, api.KillExecutorsRequest) error {
	return nil
}

func (f futureMaster) Jobs(context.Context, api.JobsRequest) (api.JobsResponse, error) {
	return api.JobsResponse{Jobs: []api.JobView{f.app(0)}}, nil
}

func (f futureMaster) Job(_ context.Context, r api.JobRequest) (api.JobView, error) {
	if model.IsDriver(model.JobID(r.ID)) {
		return f.driver(0), nil
	}
	return f.app(0), nil
}

func (f futureMaster) WaitJob(_ context.Context, r api.WaitJobRequest) (api.JobView, error) {
	if model.IsDriver(r.Job) {
		return f.driver(r.After), nil
	}
	return f.app(r.After), nil
}

// runOnFutureMaster runs a command in virtual time, so that a timeout expires only while the command waits.
func runOnFutureMaster(t *testing.T, args []string, out, errs io.Writer) (code int) {
	leaktest.Bubble(t, func(t *testing.T) {
		lis := bufconn.Listen(1 << 16)
		server := rpc.NewServer(rpc.ServerConfig{Listener: lis}, rpc.Services{Cluster: futureMaster{}})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- server.Run(ctx) }()
		code = execute(ctx, args, cmdutil.Streams{
			In: strings.NewReader(""), Out: out, Err: errs, Env: []string{"HOME=/nonexistent", "HEARTH_MASTERS=127.0.0.1:7070"},
			Dialer: func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) },
		})
		cancel()
		<-ended
	})
	return code
}

// Commands must rely on the active and terminal flags and print state names verbatim.
func TestCommands_UnknownStates(t *testing.T) {
	for _, tc := range []struct {
		name     string
		args     []string
		code     int
		out, err []string
	}{
		{"wait", []string{"wait", string(futureApp)}, 42, nil, []string{"EVAPORATED: too warm"}},
		{"submit and wait", []string{"submit", "--wait", "--", "true"}, 42, []string{string(futureApp)}, []string{"EVAPORATED: too warm"}},
		{"submit", []string{"submit", "--", "true"}, 0, []string{string(futureApp)}, nil},
		{"job list", []string{"job", "list"}, 0, []string{"HIBERNATING"}, nil},
		{"job show", []string{"job", "show", string(futureApp)}, 0, []string{"HIBERNATING", "DREAMING", "EVICTED", " 9\n"}, nil},
		{
			"job show as JSON",
			[]string{"job", "show", string(futureApp), "-o", "json"},
			0,
			[]string{`"state": "EVICTED",` + "\n      \"active\": false,\n      \"terminal\": true"},
			nil,
		},
		{"job show in cluster mode", []string{"job", "show", string(futureDriver)}, 0, []string{"HIBERNATING"}, nil},
		{"wait in cluster mode", []string{"wait", string(futureDriver)}, 7, nil, []string{"MIGRATED: grown up"}},
		{"drain empty worker", []string{"worker", "drain", "worker-empty", "--wait"}, 0, []string{"FALLOW"}, nil},
		{"drain inactive worker", []string{"worker", "drain", "worker-gone", "--wait"}, 0, []string{"SOLD"}, nil},
		{"drain busy worker", []string{"worker", "drain", "worker-busy", "--wait", "--timeout", "100ms"}, 124, nil, []string{"FADING with 1 executors"}},
		{"kill active executor", []string{"kill", string(futureApp) + "/0"}, 0, nil, nil},
		{"kill terminal executor", []string{"kill", string(futureApp) + "/1"}, 1, nil, []string{"EVICTED"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var out, errs bytes.Buffer
			code := runOnFutureMaster(t, tc.args, &out, &errs)
			if code != tc.code {
				t.Errorf("exit code %d, want %d", code, tc.code)
			}
			for _, want := range tc.out {
				if !strings.Contains(out.String(), want) {
					t.Errorf("%q is missing in the output\n%s", want, out.String())
				}
			}
			for _, want := range tc.err {
				if !strings.Contains(errs.String(), want) {
					t.Errorf("%q is missing in the errors\n%s", want, errs.String())
				}
			}
			if len(tc.err) == 0 && errs.Len() > 0 {
				t.Errorf("unexpected errors\n%s", errs.String())
			}
		})
	}
}
