package cli

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

const absentApp = "app-20000101000000-0001"

// killRecorder is a fake master that records kill requests.
type killRecorder struct {
	futureMaster
	killed *[]string
}

func (w killRecorder) Job(ctx context.Context, r api.JobRequest) (api.JobView, error) {
	if r.ID == absentApp {
		return api.JobView{}, fmt.Errorf("%w: application %q", model.ErrNotFound, r.ID)
	}
	return w.futureMaster.Job(ctx, r)
}

func (w killRecorder) KillJob(_ context.Context, _ rpc.CallInfo, id model.JobID, _ string) error {
	*w.killed = append(*w.killed, string(id))
	return nil
}

func (w killRecorder) KillJobs(_ context.Context, _ rpc.CallInfo, req api.KillJobsRequest) (api.KillJobsResponse, error) {
	for _, id := range req.Jobs {
		*w.killed = append(*w.killed, string(id))
	}
	slices.Sort(*w.killed)
	return api.KillJobsResponse{Stopping: req.Jobs}, nil
}

func TestKill_ResolvesAllIDsFirst(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var killed []string
	w := killRecorder{killed: &killed}
	server := rpc.NewServer(rpc.ServerConfig{Listener: lis}, rpc.Services{Cluster: w})
	ctx, cancel := context.WithCancel(t.Context())
	over := make(chan error, 1)
	go func() { over <- server.Run(ctx) }()
	defer func() {
		cancel()
		<-over
	}()
	for _, tc := range []struct {
		name       string
		args       []string
		code       int
		wantText   string
		wantKilled string // space-separated IDs
	}{
		{"second ID unknown", []string{"kill", string(futureApp), absentApp}, cmdutil.ExitFailed, absentApp, ""},
		{
			"several prefixes",
			[]string{"kill", string(futureApp)[:12], string(futureDriver)[:12]},
			cmdutil.ExitOK,
			"stopping " + string(futureApp) + ", " + string(futureDriver), string(futureApp) + " " + string(futureDriver),
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			killed = nil
			var out, errs bytes.Buffer
			args := append(tc.args, "--masters", lis.Addr().String())
			code := execute(t.Context(), args, cmdutil.Streams{In: strings.NewReader(""), Out: &out, Err: &errs, Env: []string{"HOME=/nonexistent"}})
			if code != tc.code {
				t.Errorf("exit code %d, want %d: %s", code, tc.code, errs.String())
			}
			if text := out.String() + errs.String(); !strings.Contains(text, tc.wantText) {
				t.Errorf("%q is missing in %s", tc.wantText, text)
			}
			if got := strings.Join(killed, " "); got != tc.wantKilled {
				t.Errorf("killed %q, want %q", got, tc.wantKilled)
			}
		})
	}
}
