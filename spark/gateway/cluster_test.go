package gateway

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/spark/submit"
	"github.com/hearthd/hearth/test/support/sparktest"
)

const driverID = "driver-20261130065539-0007"

// fakeDrivers is a cluster with one driver, which has failed unless killed is set.
type fakeDrivers struct {
	submit.Cluster
	err    error
	killed bool
	spec   model.JobSpec
	tokens []string
}

func (f *fakeDrivers) SubmitJobWithID(_ context.Context, _ string, spec model.JobSpec) (api.SubmitJobResponse, error) {
	f.spec = spec
	return api.SubmitJobResponse{Job: driverID}, f.err
}

func (f *fakeDrivers) Job(context.Context, api.JobRequest) (api.JobView, error) {
	driver := api.JobView{ID: driverID, State: model.JobFailed, Driver: &api.DriverProcess{}, Reason: "exit code 3"}
	if f.killed {
		driver = api.JobView{ID: driverID, State: model.JobKilled, Reason: "killed by ann", Driver: &api.DriverProcess{Worker: "w1"}}
	}
	return driver, f.err
}

func (f *fakeDrivers) KillJob(context.Context, model.JobID, string) error { return f.err }

func (f *fakeDrivers) Close() error { return nil }

func (f *fakeDrivers) service() submit.Service {
	return submit.Service{
		Defaults: func() map[string]string { return nil },
		Connect: func(token model.Secret, _ string) (submit.Cluster, error) {
			f.tokens = append(f.tokens, token.Reveal())
			return f, nil
		},
		Masters:    func() []string { return []string{"m1:7077"} },
		WorkerAddr: func(model.WorkerID) string { return "w1:7070" },
		Workers:    func() release.Workers { return nil },
	}
}

// askAll sends requests on one connection and returns the fields of each response.
func askAll(t *testing.T, s submit.Service, requests ...[]byte) []string {
	t.Helper()
	return askGateway(t, Config{Drivers: s}, requests...)
}

func askGateway(t *testing.T, cfg Config, requests ...[]byte) []string {
	t.Helper()
	in := bytes.NewBuffer(greeting())
	for _, content := range requests {
		env := message.Envelope{Sender: message.Address{Host: "laptop", Port: 4500}, Endpoint: message.EndpointMaster, Content: content}
		if err := frame.Write(in, frame.Frame{Type: frame.Request, Body: env.Marshal()}); err != nil {
			t.Fatal(err)
		}
	}
	output, _ := exchange(t, cfg, in.Bytes())
	var responses []string
	for out := strings.NewReader(output); out.Len() > 0; {
		f, err := frame.Read(out, len(output))
		m, parseErr := sparktest.Parse(f.Body)
		if err != nil || parseErr != nil {
			t.Fatalf("response %q: %v, %v", f.Body, err, parseErr)
		}
		responses = append(responses, fmt.Sprint(m.Fields))
	}
	return responses[1:]
}

func submission(opts ...string) []byte {
	return sparktest.RequestSubmitDriver(message.RequestSubmitDriver{
		JarURL: "file:/a.jar", MemoryMiB: 600, Cores: 2, Supervise: true,
		Command: message.Command{
			Args:     []string{"{{WORKER_URL}}", "{{USER_JAR}}", "App", "x"},
			JavaOpts: append(opts, "-Dspark.app.submitTime=1", "-Dspark.driver.resource.gpu.amount=1"),
			Env:      map[string]string{"USER": "ann", "SPARK_STAGE": "test", "AWS_SECRET_ACCESS_KEY": "x"},
		},
	})
}

func TestSubmitDriver_TranslatesDescription(t *testing.T) {
	var f fakeDrivers
	for _, tc := range []struct {
		request []byte
		want    string
	}{
		{submission(), "App ann 2 600 true map[gpu:1] map[spark/scala/2.13:true] [--class App file:/a.jar x] [SPARK_STAGE=test]"},
		{submission("-Dspark.standalone.submit.filterEnvironment=false"), "[AWS_SECRET_ACCESS_KEY=x SPARK_STAGE=test]"},
		{submission("-Dspark.yarn.appMasterEnv.REGION=eu"), "[REGION=eu SPARK_STAGE=test]"},
		{submission("-Dspark.standalone.submit.filterEnvironment=true"), "[--class App file:/a.jar x] [SPARK_STAGE=test]"},
		{sparktest.Content("3.5.6/RequestSubmitDriver"), "1 600 false map[] map[spark/scala/2.12:true] [--class SumApp file:"},
		{sparktest.Content("4.3.0/RequestSubmitDriver"), "1 600 false map[] map[spark/scala/2.13:true] [--class SumApp file:"},
	} {
		askAll(t, f.service(), tc.request)
		s := f.spec
		if got := fmt.Sprintln(s.Name, s.User, s.Profile.Cores, s.Profile.HeapMiB(), s.Supervise,
			s.Profile.Resources, s.Require, s.Command.Argv[3:], s.Command.Env); !strings.Contains(got, tc.want) {
			t.Errorf("got %s, want %s in it", got, tc.want)
		}
	}
}

func TestSubmitDriver_NeedsCredentialIfRequired(t *testing.T) {
	var f fakeDrivers
	s := f.service()
	got := askAll(t, s, submission(),
		sparktest.RequestDriverStatus(driverID), sparktest.RequestDriverStatus("other"), sparktest.RequestKillDriver(driverID))
	want := []string{
		"map[driverId:" + driverID + " message:Driver successfully submitted as " + driverID +
			" (warning: the driver does not get your shell's AWS_SECRET_ACCESS_KEY; " +
			"pass a variable with --conf spark.yarn.appMasterEnv.NAME=VALUE, or a password with spark.executorEnv.HEARTH_SECRETS) success:true]",
		"map[exception:exit code 3 found:true state:FAILED]",
		"map[found:false]",
		"map[driverId:" + driverID + " message:Kill request for " + driverID + " submitted success:true]",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("responses (-want +got):\n%s", diff)
	}

	s.TokenRequired, f.tokens = true, nil
	for _, got := range askAll(t, s, sparktest.RequestDriverStatus(driverID), submission(), sparktest.RequestKillDriver(driverID)) {
		if !strings.Contains(got, "Hearth rejected") || !strings.Contains(got, "hearth spark properties") {
			t.Errorf("without a credential: got %s, want a rejection and the fix", got)
		}
	}
	if len(f.tokens) > 0 {
		t.Errorf("%d requests without a credential reached the cluster", len(f.tokens))
	}
}

func TestDriverStatus_KilledIsAnErrorExceptForTheKiller(t *testing.T) {
	f, status := fakeDrivers{killed: true}, sparktest.RequestDriverStatus(driverID)
	got := askAll(t, f.service(), status, sparktest.RequestKillDriver(driverID), status)
	if want := "exception:the driver is KILLED: killed by ann"; !strings.Contains(got[0], want) {
		t.Errorf("before the kill request: got %s, want %q in it", got[0], want)
	}
	if strings.Contains(got[2], "exception") || !strings.Contains(got[2], "w1:7070") {
		t.Errorf("after the kill request: got %s, want the worker and no exception", got[2])
	}
}

func TestSubmitDriver_WithoutLeaderDefersToOtherMasters(t *testing.T) {
	f := fakeDrivers{err: model.ErrNoLeader}
	got := askAll(t, f.service(), sparktest.RequestDriverStatus(driverID), submission(), sparktest.RequestDriverStatus(driverID))
	want := []string{ // the connection closes before the last request
		"map[exception:" + standbyPrefix + "no leader found:false]",
		"map[message:" + standbyPrefix + "no leader success:false]",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("responses (-want +got):\n%s", diff)
	}
}

func TestHandle_DialedConnectionCannotManageDrivers(t *testing.T) {
	var f fakeDrivers
	g, c := New(Config{Drivers: f.service()}), &conn{dialed: true}
	handle := func(content []byte) error {
		_, err := g.handle(t.Context(), c, message.Envelope{Content: content}.Marshal())
		return err
	}
	if err := handle(sparktest.CheckExistence(message.EndpointMaster)); err != nil {
		t.Fatal(err)
	}
	for i, request := range [][]byte{submission(), sparktest.RequestDriverStatus(driverID), sparktest.RequestKillDriver(driverID)} {
		if err := handle(request); err == nil || len(f.tokens) > 0 {
			t.Errorf("request %d: got error %v after %d calls to the cluster, want a rejection", i, err, len(f.tokens))
		}
	}
}

func TestSubmitDriver_TakesClusterDefaults(t *testing.T) {
	var f fakeDrivers
	s := f.service()
	s.Defaults = func() map[string]string {
		return map[string]string{"spark.driver.cores": "3", "spark.driver.memory": "5g", "spark.jars": "s3a://b/site.jar", submit.VersionProperty: "3.4"}
	}
	askAll(t, s, sparktest.Content("4.3.0/RequestSubmitDriver")) // sets only the memory
	got := fmt.Sprintln(f.spec.Profile.Cores, f.spec.Profile.HeapMiB(), f.spec.SparkProperties["spark.jars"], f.spec.Require)
	if want := "3 600 s3a://b/site.jar map[spark/scala/2.13:true]\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSubmitDriver_ReplacesTheDefaultsOfAnOldFile(t *testing.T) {
	var f fakeDrivers
	s, props := f.service(), map[string]string{"spark.submit.pyFiles": ""}
	submit.MarkCopiedDefaults(props, submit.CopyDefaults(props, map[string]string{"spark.catalog": "old"}))
	s.Defaults = func() map[string]string {
		return map[string]string{"spark.catalog": "new", "spark.submit.pyFiles": "/site.py"}
	}
	_, _, err := s.Submit(t.Context(), "", "", submit.Request{Resource: "/etl.jar", Properties: props})
	if got := f.spec.SparkProperties; err != nil || got["spark.catalog"] != "new" || got["spark.submit.pyFiles"] != "/site.py" {
		t.Errorf("got %v, %v; want the current defaults", got, err)
	}
}
