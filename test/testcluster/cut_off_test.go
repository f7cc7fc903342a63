//go:build linux

package testcluster_test

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testcluster"
)

// tokenUser calls one master with a token.
type tokenUser struct {
	*rpc.Conn
	t      *testing.T
	c      *testcluster.Cluster
	m      *testcluster.Master
	secret model.Secret
}

func newTokenUser(t *testing.T, c *testcluster.Cluster, m *testcluster.Master, name string, role model.Role) tokenUser {
	t.Helper()
	secret, err := model.NewBearer(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	leader := c.AwaitLeader(time.Minute)
	call := rpc.CallInfo{RequestID: "create-" + name, Base: leader.View().Index() - 1, Principal: "root"}
	req := api.CreateTokenRequest{Name: name, Role: role, Hash: model.HashBearer(secret)}
	if err := leader.Services.Access.CreateToken(t.Context(), call, req); err != nil {
		t.Fatal(err)
	}
	// A client sends a token in plaintext only to its own host.
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return c.Net.Host("client").Dial(ctx, m.GRPCAddr())
	}
	conn, err := rpc.Dial("127.0.0.1:7070", rpc.DialConfig{Dial: dial, Token: secret})
	if err != nil {
		t.Fatal(err)
	}
	return tokenUser{conn, t, c, m, secret}
}

// read makes one attempt to read a stream.
func (u tokenUser) read(ref model.ExecutorRef, stream api.LogStream) error {
	ctx, cancel := context.WithTimeout(u.t.Context(), 20*time.Second)
	defer cancel()
	return rpc.ClusterClient(u.Conn).ReadLog(ctx, api.LogRequest{Ref: ref, Stream: stream}, func(api.LogChunk) error { return nil })
}

func (u tokenUser) get(path string) (status int, body string) {
	dial := u.c.Net.Host("client").Dial
	transport := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) }}
	defer transport.CloseIdleConnections()
	req, _ := http.NewRequestWithContext(u.t.Context(), http.MethodGet, "http://"+u.m.HTTPAddr()+path, nil)
	req.Header.Set("Authorization", "Bearer "+u.secret.Reveal())
	resp, err := transport.RoundTrip(req)
	if err != nil {
		u.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}

func isCutOff(err error) bool {
	return errors.Is(err, model.ErrUnavailable) && strings.Contains(err.Error(), "cut off from the leader")
}

func TestSimCutOff_RevokedTokenReadsNothingAfterFiveMinutes(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = func(_ string, cfg *masterd.Config, _ *masterd.Deps) {
			cfg.TokensRequired, cfg.Spark.RPC = true, masterd.SparkPort{Open: true, Number: 7077}
			cfg.SparkProxy = masterd.SparkPort{Open: true, Number: 8090}
			withConnect(cfg)
		}
		c.StartMasters(3)
		leader := c.Settled(time.Minute)
		cut := c.Masters(leader)[0]
		c.StartWorkers(1)
		ann, root := newTokenUser(t, c, cut, "ann", model.RoleSubmitter), newTokenUser(t, c, cut, "root", model.RoleOperator)
		defer ann.Close()
		defer root.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		submit := rpc.CallInfo{RequestID: "submit", Base: leader.View().Index() - 1}
		resp, err := rpc.ClusterClient(ann.Conn).SubmitJob(ctx, submit, testcluster.Sleepers("private", 1))
		if err != nil {
			t.Fatal(err)
		}
		job := resp.Job
		ref := c.Running(job, 1, time.Minute)[0]
		submit.RequestID = "submit-spark"
		spark, err := rpc.ClusterClient(ann.Conn).SubmitJob(ctx, submit, model.JobSpec{
			Name: "ui", Kind: model.KindSpark, Profile: model.Profile{MemoryMiB: 64}, DriverAddr: c.Addr("client") + ":7078",
			Spark: &model.SparkSpec{MainClass: "Main", Identity: "ui", UIURL: "http://" + c.Addr("client") + ":4040"},
		})
		if err != nil {
			t.Fatal(err)
		}
		sparkUI := "/proxy/" + string(spark.Job) + "/"
		c.Agree()

		for _, m := range c.Masters(cut) {
			c.Net.Partition(cut.Host, m.Host)
		}
		call := rpc.CallInfo{RequestID: "revoke", Base: leader.View().Index() - 1, Principal: "root"}
		if err := leader.Services.Access.RevokeToken(t.Context(), call, model.HashBearer(ann.secret).ID()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(4*time.Minute + 50*time.Second)
		if err := ann.read(ref, api.LogStdout); isCutOff(err) {
			t.Errorf("before five minutes have passed: %v", err)
		}
		time.Sleep(15 * time.Second)

		if status, body := ann.get(sparkUI); status != http.StatusServiceUnavailable || !strings.Contains(body, "cut off") {
			t.Errorf("the Spark UI: got %d %s, want 503", status, body)
		}
		for _, stream := range []api.LogStream{api.LogStdout, api.LogFileList, api.LogFileSummary} {
			if err := ann.read(ref, stream); !isCutOff(err) {
				t.Errorf("ann reads %s: got %v, want a master that is cut off", stream, err)
			}
		}
		if status, body := ann.get("/v1/logs/" + ref.String() + "/stdout"); status != http.StatusServiceUnavailable || !strings.Contains(body, "cut off") {
			t.Errorf("logs over HTTP: got %d %s, want 503", status, body)
		}
		connectClient{t, c, insecure.NewCredentials()}.call(cut, ann.secret.Reveal())(codes.Unavailable, "cut off from the leader")
		if err := root.read(ref, api.LogStdout); isCutOff(err) {
			t.Errorf("an operator reads the log: %v", err)
		}
		if _, err := rpc.ClusterClient(ann.Conn).WaitJob(ctx, api.WaitJobRequest{Job: job}); err != nil {
			t.Errorf("the job's state, for which commands wait: %v", err)
		}
		if err := c.IsRunning(job, 1); err != nil || c.Starts() != 1 {
			t.Errorf("the job: %v, after %d starts", err, c.Starts())
		}

		// The token must not work between the first heartbeat of the leader and the arrival of the revocation.
		c.Net.Heal()
		c.Until("the master has the revocation", time.Minute, func() error {
			err := ann.read(ref, api.LogStdout)
			if !isCutOff(err) && !errors.Is(err, model.ErrUnauthenticated) {
				t.Fatalf("after the partition: got %v, want a refusal", err)
			}
			if errors.Is(err, model.ErrUnauthenticated) {
				return nil
			}
			return err
		})
		submitter := api.Reader{Principal: "bob", Role: model.RoleSubmitter}
		c.Until("the master serves users again", 5*time.Second, func() error { return cut.Access.CheckCutOff(submitter) })

		// A restart does not buy another five minutes.
		for _, m := range c.Masters(cut) {
			c.Net.Partition(cut.Host, m.Host)
		}
		c.StopMaster(cut)
		c.RestartMaster(cut)
		time.Sleep(5 * time.Second)
		if err := cut.Access.CheckCutOff(submitter); !isCutOff(err) {
			t.Errorf("after a restart without a leader: got %v, want a master that is cut off", err)
		}
		if err := cut.Access.CheckCutOff(api.Reader{Principal: "bob", Role: model.RoleSubmitter, OnlyDriver: "driver-1"}); err != nil {
			t.Errorf("a running driver: %v", err)
		}
	})
}
