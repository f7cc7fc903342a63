//go:build linux

package testcluster_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/driverstate"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

func withConnect(cfg *masterd.Config) {
	c := &cfg.Spark.Connect
	c.Port, c.Servers.StartTimeout, c.Servers.Version = masterd.SparkPort{Open: true, Number: 15002}, 10*time.Second, "4.0"
	c.Servers.IdleTimeout = 20 * time.Second
	c.Servers.Properties = map[string]string{"spark.driver.memory": "64m", "spark.executor.memory": "64m", "spark.testing.reservedMemory": "0"}
}

// connectClient makes Spark Connect calls.
type connectClient struct {
	t     *testing.T
	c     *testcluster.Cluster
	creds credentials.TransportCredentials
}

// call starts a call, and returns a function that waits for it and checks its status.
func (cc connectClient) call(m *testcluster.Master, token string, headers ...string) func(codes.Code, string) {
	conn, err := grpc.NewClient("passthrough:///"+m.SparkConnectAddr(),
		grpc.WithContextDialer(cc.c.Net.Host("client").Dial), grpc.WithTransportCredentials(cc.creds))
	if err != nil {
		cc.t.Fatal(err)
	}
	ctx, done := metadata.AppendToOutgoingContext(context.Background(), headers...), make(chan error, 1)
	if token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
	}
	go func() {
		defer conn.Close()
		done <- conn.Invoke(ctx, "/spark.connect.SparkConnectService/Config", &emptypb.Empty{}, &emptypb.Empty{})
	}()
	return func(code codes.Code, text string) {
		cc.t.Helper()
		if got := status.Convert(<-done); got.Code() != code || !strings.Contains(got.Message(), text) {
			cc.t.Errorf("through %s: got %v, want %s with %q", m.Host, got, code, text)
		}
	}
}

// awaitConnectServer waits until the first attempt of an anonymous client's server runs.
func awaitConnectServer(c *testcluster.Cluster) (id model.JobID) {
	c.Until("the server runs", 5*time.Second, func() error {
		id = c.View().ConnectServers(model.QualifiedName("spark-client", false)).Default()
		if id == "" {
			return model.ErrNotFound
		}
		if e, ok := c.View().Executor(id.Ref(1)); !ok || e.State != model.ExecutorRunning {
			return fmt.Errorf("its attempt is %+v", e)
		}
		return nil
	})
	return id
}

func awaitConnectDriver(c *testcluster.Cluster) *model.Job {
	id := awaitConnectServer(c)
	d, _ := c.View().Job(id)
	return d
}

// connectServer stands in for ConnectServer.java.
type connectServer struct {
	*grpc.Server
	notices sync.Map // the text by header
}

// wantNotice checks what the next heartbeats have in a header. An empty text means nothing.
func (s *connectServer) wantNotice(t *testing.T, header, text string) {
	t.Helper()
	time.Sleep(time.Second)
	s.notices.Clear()
	time.Sleep(2 * time.Second)
	if got, sent := s.notices.Load(header); sent != (text != "") || !strings.Contains(fmt.Sprint(got), text) {
		t.Errorf("%s: got %v, want %q", header, got, text)
	}
}

func (s *connectServer) handle(_ any, stream grpc.ServerStream) error {
	headers, _ := metadata.FromIncomingContext(stream.Context())
	for name, values := range headers {
		if text, _ := url.QueryUnescape(values[0]); text != "" {
			s.notices.Store(name, text)
		}
	}
	return stream.SendMsg(&emptypb.Empty{})
}

// serveConnect responds to every call on port 4000 of a driver's worker.
func serveConnect(t *testing.T, c *testcluster.Cluster, id model.JobID) *connectServer {
	t.Helper()
	server := &connectServer{}
	server.Server = serveOnWorker(t, c, id, "4000", server.handle)
	return server
}

func serveOnWorker(t *testing.T, c *testcluster.Cluster, id model.JobID, port string, handle grpc.StreamHandler) *grpc.Server {
	t.Helper()
	server := grpc.NewServer(grpc.UnknownServiceHandler(handle))
	go server.Serve(listenOnWorker(t, c, id, port))
	return server
}

func listenOnWorker(t *testing.T, c *testcluster.Cluster, id model.JobID, port string) net.Listener {
	t.Helper()
	driver, _ := c.View().Job(id)
	worker, _ := c.View().Worker(driver.Worker)
	host := map[string]string{c.Addr("w1"): "w1", c.Addr("w2"): "w2"}[model.SparkHost(worker.Offer.GRPCAddr)]
	listener, err := c.Net.Host(host).Listen(c.Addr(host) + ":" + port)
	if err != nil {
		t.Fatal(err)
	}
	return listener
}

func TestSimSparkConnect_OneServerThroughAllMasters(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, cc := sparkCluster(t, c, withConnect), connectClient{t, c, insecure.NewCredentials()}
		var calls []func(codes.Code, string)
		for _, m := range c.Masters() {
			calls = append(calls, cc.call(m, ""))
		}
		id := awaitConnectServer(c)
		defer serveConnect(t, c, id).Stop()
		wantServerURLs(t, c, id)
		env := map[string]string{model.SparkDriverVar: id.Ref(1).String(), model.SparkConnectPortVar: "4000"}
		d := startSparkDriver(t, c, sparktest.App{Name: "server", MaxCores: 1, Env: env}, c.Masters()...)
		defer d.close()
		for _, want := range calls {
			want(codes.OK, "")
		}
		if n := c.View().CountActiveDrivers() + c.View().CountEndedDrivers(); n != 1 {
			t.Errorf("got %d drivers, want 1", n)
		}

		// A running server needs no quorum.
		standbys := c.Masters(leader)
		c.KillMaster(leader)
		c.KillMaster(standbys[0])
		time.Sleep(3 * time.Second)
		cc.call(standbys[1], "")(codes.OK, "")
		c.RestartMaster(leader)
		c.RestartMaster(standbys[0])
		c.Settled(20 * time.Second)
	})
}

// A server without initial executors accepts a query before it requests one. Its user must be able to
// interrupt that query.
func TestSimSparkConnect_StaysReachableWhileQueryWaits(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c, withConnect, func(cfg *masterd.Config) {
			cfg.Spark.Connect.Servers.Properties["spark.dynamicAllocation.initialExecutors"] = "0"
		})
		cc := connectClient{t, c, insecure.NewCredentials()}
		want := cc.call(leader, "")
		id := awaitConnectServer(c)
		defer serveConnect(t, c, id).Stop()
		env := map[string]string{model.SparkDriverVar: id.Ref(1).String(), model.SparkConnectPortVar: "4000", "HEARTH_REQUIRE": "rack=none"}
		d := startSparkDriver(t, c, sparktest.App{Name: "server", Dynamic: true, Env: env}, leader)
		defer d.close()
		want(codes.OK, "")

		if !d.askMaster(sparktest.RequestExecutors(string(d.awaitApp(5*time.Second)), message.Target{Total: 1})) {
			t.Fatal("RequestExecutors: got false")
		}
		cc.call(leader, "")(codes.OK, "")
	})
}

func TestSimSparkConnect_ReportsFailureAndKill(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader, cc := sparkCluster(t, c, withConnect), connectClient{t, c, insecure.NewCredentials()}
		want := cc.call(leader, "")
		id := awaitConnectServer(c)
		crashExecutor(t, c, id.Ref(1))
		want(codes.FailedPrecondition, string(id)+" has stopped: ")
		cc.call(leader, "")(codes.FailedPrecondition, string(id)+" has stopped: ") // Python's second call

		time.Sleep(3 * time.Second)
		want = cc.call(leader, "")
		id = awaitConnectServer(c)
		env := map[string]string{model.SparkDriverVar: id.Ref(1).String(), model.SparkConnectPortVar: "4000", "HEARTH_REQUIRE": "rack=none"}
		d := startSparkDriver(t, c, sparktest.App{Name: "server", Dynamic: true, Env: env}, leader)
		defer d.close()
		app := d.awaitApp(5 * time.Second)
		time.Sleep(time.Second) // Spark requests its initial executors only after it has registered
		d.askMaster(sparktest.RequestExecutors(string(app), message.Target{Total: 1}))
		want(codes.FailedPrecondition, "rack=none")

		crashExecutor(t, c, id.Ref(1))
		awaitDriver(c, id, driverstate.Failed, 1, 5*time.Second)
		want = cc.call(leader, "")
		id = awaitConnectServer(c)
		if err := c.Client().KillJob(t.Context(), id, "not today"); err != nil {
			t.Fatal(err)
		}
		want(codes.FailedPrecondition, "not today")
	})
}

func TestSimSparkConnect_NewPropertiesClearFailure(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader, cc := sparkCluster(t, c, withConnect), connectClient{t, c, insecure.NewCredentials()}
		want := cc.call(leader, "")
		crashExecutor(t, c, awaitConnectServer(c).Ref(1))
		want(codes.FailedPrecondition, " has stopped: ")

		user := c.ClientAs("spark-client", "client")
		resp, err := user.StartConnectServer(t.Context(), api.StartConnectServerRequest{Restart: true, Properties: map[string]string{"spark.a": "b"}})
		if err == nil {
			err = user.KillJob(t.Context(), resp.Job, "not needed yet")
		}
		if err != nil {
			t.Fatal(err)
		}
		cc.call(leader, "")(codes.FailedPrecondition, "Spark is still starting")
	})
}

// Python ignores the error of its first call, so a timeout per call would add up.
func TestSimSparkConnect_CallsShareStartTimeout(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader, cc := sparkCluster(t, c, withConnect), connectClient{t, c, insecure.NewCredentials()}
		wantOneTimeout := func(reason string) {
			t.Helper()
			start := time.Now()
			for _, m := range c.Masters() {
				cc.call(m, "")(codes.FailedPrecondition, reason)
			}
			if took := time.Since(start); took < 9*time.Second || took > 11*time.Second {
				t.Errorf("%s: three calls took %s, want 10s", reason, took)
			}
		}
		hog := startSparkDriver(t, c, sparktest.App{Name: "hog"}, leader)
		hog.awaitApp(5 * time.Second)
		time.Sleep(time.Second)
		wantOneTimeout("is not ready after 10s")

		hog.close()
		awaitConnectServer(c) // and the time starts again
		wantOneTimeout("Spark is still starting")
	})
}

func TestSimSparkConnect_AwaitsSparkAfterALongWaitForAnExecutor(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c, withConnect, func(cfg *masterd.Config) { cfg.Spark.Connect.Servers.IdleTimeout = time.Hour })
		cc := connectClient{t, c, insecure.NewCredentials()}
		want := cc.call(leader, "")
		id := awaitConnectServer(c)
		env := map[string]string{model.SparkDriverVar: id.Ref(1).String(), model.SparkConnectPortVar: "4000"}
		d := startSparkDriver(t, c, sparktest.App{Name: "server", Dynamic: true, Env: env}, leader)
		defer d.close()
		app := d.awaitApp(5 * time.Second)
		want(codes.FailedPrecondition, "is not ready after 10s")
		time.Sleep(10 * time.Second)

		starting := listenOnWorker(t, c, id, "4000")
		go func() {
			for conn, err := starting.Accept(); err == nil; conn, err = starting.Accept() {
				conn.Write([]byte("S")) // Relay.STILL_STARTING
				conn.Close()
			}
		}()
		d.askMaster(sparktest.RequestExecutors(string(app), message.Target{Total: 1}))
		time.Sleep(time.Second)
		want = cc.call(leader, "")
		time.Sleep(5 * time.Second)
		starting.Close()
		defer serveConnect(t, c, id).Stop()
		want(codes.OK, "")
	})
}

func TestSimSparkConnect_NeedsSubmitterToken(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		cfg := secureSparkMasters(t, c, true, withSharedSecret, withConnect)
		operator := connect(t, cfg)
		defer operator.Close()
		m, cc := c.Masters()[0], connectClient{t, c, credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})}
		ann, annsSecret := sparkUser(t, operator, api.CreateTokenRequest{Name: "ann", Role: model.RoleSubmitter})
		viewer, _ := sparkUser(t, operator, api.CreateTokenRequest{Name: "vic", Role: model.RoleViewer})
		cc.call(m, "")(codes.Unauthenticated, ";token=")
		cc.call(m, "guess")(codes.Unauthenticated, "token")
		cc.call(m, "guess")(codes.Unauthenticated, "If you have a new login, call spark.stop()")
		cc.call(m, annsSecret)(codes.Unauthenticated, "token")
		cc.call(m, viewer.Reveal())(codes.FailedPrecondition, "requires the role submitter")
		if n := c.View().CountActiveDrivers(); n != 0 {
			t.Fatalf("got %d drivers, want none", n)
		}

		cfg.Token = ann
		asAnn := connect(t, cfg)
		defer asAnn.Close()
		resp, err := asAnn.StartConnectServer(t.Context(), api.StartConnectServerRequest{Restart: true, Properties: map[string]string{"spark.a": "private"}})
		if err != nil {
			t.Fatal(err)
		}
		why, err := asAnn.Why(t.Context(), string(resp.Job))
		if err != nil || why.Text == "" {
			t.Fatalf("got %+v, error %v, want a reason", why, err)
		}
		cc.call(m, ann.Reveal())(codes.FailedPrecondition, string(resp.Job)+" is not ready after 10s: "+why.Text)

		cfg.Token = viewer
		asViewer := connect(t, cfg)
		defer asViewer.Close()
		list, err := asViewer.ConnectServers(t.Context())
		if err != nil || len(list.Servers) != 1 || list.Servers[0].Own || !slices.Equal(list.Servers[0].Properties, []string{api.Hidden}) {
			t.Errorf("another user sees %+v, error %v", list.Servers, err)
		}
	})
}

// withServingConnect runs a test with a server that has responded to a call and has no executor.
func withServingConnect(t *testing.T, test func(*testing.T, *testcluster.Cluster, *model.Job, *connectServer, *sparkDriver)) {
	t.Helper()
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c, withConnect, func(cfg *masterd.Config) {
			cfg.Spark.Connect.Servers.Properties["spark.dynamicAllocation.initialExecutors"] = "0"
		})
		want := connectClient{t, c, insecure.NewCredentials()}.call(leader, "")
		id := awaitConnectServer(c)
		server := serveConnect(t, c, id)
		defer server.Stop()
		env := map[string]string{model.SparkDriverVar: id.Ref(1).String(), model.SparkConnectPortVar: "4000"}
		spark := startSparkDriver(t, c, sparktest.App{Name: "server", Dynamic: true, Env: env}, leader)
		defer spark.close()
		want(codes.OK, "")
		d, _ := c.View().Job(id)
		test(t, c, d, server, spark)
	})
}

func drainConnect(t *testing.T, c *testcluster.Cluster, terms model.DrainTerms, only ...model.WorkerID) {
	t.Helper()
	for _, w := range c.Workers() {
		if len(only) == 0 || slices.Contains(only, w.ID()) {
			if err := w.Decommission(t.Context(), terms); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestSimSparkConnect_DrainAsksUntilDeadline(t *testing.T) {
	withServingConnect(t, func(t *testing.T, c *testcluster.Cluster, d *model.Job, server *connectServer, _ *sparkDriver) {
		drainConnect(t, c, model.DrainTerms{IdleOnly: true}, d.Worker)
		server.wantNotice(t, "hearth-leave", "")
		drainConnect(t, c, model.DrainTerms{DeadlineMs: 6000}, d.Worker)
		server.wantNotice(t, "hearth-leave", "draining")
		awaitDriver(c, d.ID, driverstate.Running, 1, time.Second)
		awaitDriver(c, d.ID, driverstate.Killed, 1, 10*time.Second)
	})
}

// replaceRelease upgrades Spark on all workers, which keep their processes.
func replaceRelease(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	for _, w := range c.Workers() {
		c.HandOver(w, time.Minute)
		w.SetSparkHomes(sparktest.Home(t, "2.13-4.1.0"))
		c.RestartWorker(w)
	}
}

func TestSimSparkConnect_KillsServerWithoutReleaseOrExecutor(t *testing.T) {
	withServingConnect(t, func(t *testing.T, c *testcluster.Cluster, d *model.Job, _ *connectServer, _ *sparkDriver) {
		replaceRelease(t, c)
		awaitDriver(c, d.ID, driverstate.Killed, 1, 5*time.Second)
	})
}

func TestSimSparkConnect_SparesServerThatIsExiting(t *testing.T) {
	withServingConnect(t, func(t *testing.T, c *testcluster.Cluster, d *model.Job, _ *connectServer, spark *sparkDriver) {
		spark.stop(spark.awaitApp(time.Second))
		replaceRelease(t, c)
		time.Sleep(5 * time.Second)
		awaitDriver(c, d.ID, driverstate.Running, 1, time.Second)
		awaitDriver(c, d.ID, driverstate.Killed, 1, time.Minute) // it hangs
	})
}

func TestSimSparkConnect_KillsServerThatHangsOnExit(t *testing.T) {
	withServingConnect(t, func(_ *testing.T, c *testcluster.Cluster, d *model.Job, _ *connectServer, spark *sparkDriver) {
		app := spark.awaitApp(time.Second)
		time.Sleep(30 * time.Second) // the time without executors does not count
		spark.stop(app)
		time.Sleep(50 * time.Second)
		awaitDriver(c, d.ID, driverstate.Running, 1, time.Second)
		awaitDriver(c, d.ID, driverstate.Killed, 1, 20*time.Second)
	})
}

func TestSimSparkConnect_FailsJobsOnlyWithoutProspect(t *testing.T) {
	withServingConnect(t, func(t *testing.T, c *testcluster.Cluster, _ *model.Job, server *connectServer, spark *sparkDriver) {
		if _, err := c.Client().SubmitJob(t.Context(), model.JobSpec{
			Name: "hog", Kind: model.KindService, Executors: 3, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
			ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"sleep", "3600"}}},
		}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		spark.askMaster(sparktest.RequestExecutors(string(spark.awaitApp(time.Second)), message.Target{Total: 1}))
		time.Sleep(10 * time.Second)
		server.wantNotice(t, "hearth-fail-jobs", "")
		drainConnect(t, c, model.DrainTerms{IdleOnly: true})
		server.wantNotice(t, "hearth-fail-jobs", "DRAINING")
	})
}

func TestSimSparkConnect_WaitingCallFollowsMovedServer(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c, withConnect)
		want := connectClient{t, c, insecure.NewCredentials()}.call(leader, "")
		old := awaitConnectDriver(c)
		drainConnect(t, c, model.DrainTerms{}, old.Worker)
		want(codes.FailedPrecondition, "Spark is still starting")
		if d := awaitConnectDriver(c); d.Worker == old.Worker {
			t.Errorf("%s is still on the drained worker", d.ID)
		}
	})
}

func TestSimSparkConnect_RetiresQueuedServer(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader := sparkCluster(t, c, withConnect, func(cfg *masterd.Config) {
			cfg.Spark.Connect.Servers.Version, cfg.Spark.Connect.Servers.Properties["spark.driver.cores"] = "", "3"
		})
		cc := connectClient{t, c, insecure.NewCredentials()}
		cc.call(leader, "")(codes.FailedPrecondition, "3 cores")
		time.Sleep(22 * time.Second)
		if n := c.View().CountActiveDrivers(); n != 0 {
			t.Errorf("got %d drivers after the idle timeout, want none", n)
		}

		cc.call(leader, "")(codes.FailedPrecondition, "3 cores")
		drainConnect(t, c, model.DrainTerms{})
		c.StartWorkerOn("w3", workerd.Config{Cores: 4, MemoryMiB: 1024, Spark: config.WorkerSpark{Homes: []string{sparktest.Home(t, "2.13-4.1.0")}}})
		time.Sleep(3 * time.Second)
		want := cc.call(leader, "")
		if d := awaitConnectDriver(c); d.Spec.Require["spark/4.1"] == "" {
			t.Errorf("got labels %v, want Spark 4.1", d.Spec.Require)
		}
		want(codes.FailedPrecondition, "Spark is still starting")
	})
}
