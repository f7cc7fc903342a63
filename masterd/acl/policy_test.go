package acl

import (
	"errors"
	"testing"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/teststate"
)

func TestPolicy_OnlyCurrentAttemptActsForOwner(t *testing.T) {
	state := teststate.New(t)
	policy := &Policy{View: state.View}
	spec := teststate.DriverSpec()
	spec.Supervise = true
	driver := state.Submit(spec)
	first := state.Place(driver)
	state.Fail(first)
	second := state.Place(driver)

	owner, _, err := policy.Driver(t.Context(), model.DriverRefName(second))
	if err != nil || owner != teststate.Owner {
		t.Errorf("current attempt: got %q, %v; want %q", owner, err, teststate.Owner)
	}
	owner, _, err = policy.Driver(t.Context(), model.DriverRefName(first))
	if !errors.Is(err, model.ErrUnauthenticated) {
		t.Errorf("superseded attempt: got %q, %v; want ErrUnauthenticated", owner, err)
	}
}

// A History Server parses an untrusted event log, so its credential must be worthless.
func TestPolicy_HistoryServerDoesNotActForOwner(t *testing.T) {
	state := teststate.New(t)
	policy := &Policy{View: state.View}
	server := state.PlaceHistoryServer(state.FinishedSparkApp())
	owner, _, err := policy.Driver(t.Context(), model.DriverRefName(server))
	if !errors.Is(err, model.ErrUnauthenticated) {
		t.Errorf("got %q, %v; want ErrUnauthenticated", owner, err)
	}
}

// A Spark secret names its credential, which is public. Only the MAC authenticates the caller.
func TestSparkUser_RejectsForgedSecret(t *testing.T) {
	state := teststate.New(t)
	policy := &Policy{View: state.View, Required: true}
	credential := state.Place(state.Submit(teststate.DriverSpec())).String()

	user, err := policy.SparkUser(t.Context(), policy.SparkSecret(credential))
	if err != nil || user != teststate.Owner {
		t.Errorf("genuine secret: got %q, %v; want %q", user, err, teststate.Owner)
	}
	user, err = policy.SparkUser(t.Context(), model.NewSparkSecret("", credential, []byte("guess")))
	if !errors.Is(err, model.ErrUnauthenticated) {
		t.Errorf("forged secret: got %q, %v; want ErrUnauthenticated", user, err)
	}
}

// An executor has a secret as an attempt does, and the same form of name.
func TestSparkSecret_ExecutorIsNoCredential(t *testing.T) {
	state := teststate.New(t)
	policy := &Policy{View: state.View, Required: true}
	spec := teststate.DriverSpec()
	spec.Kind, spec.Executors = model.KindService, 1
	submit := &replogv1.SubmitJob{Spec: codec.SpecToProto(spec), Token: command.NewSecret()}
	app := state.Commit(&replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: submit}}).Job
	state.Commit(command.PlaceExecutors([]model.Placement{{
		Job: app, Worker: teststate.Worker, Incarnation: 1, Cores: 1, MemoryMiB: spec.Profile.MemoryMiB, Secret: teststate.ProcessSecret,
	}}))
	if e, ok := state.View().Executor(app.Ref(0)); !ok || e.Secret == "" {
		t.Fatalf("got %+v, want an executor with a secret", e)
	}
	if policy.SparkSecret(app.Ref(0).String()) != "" {
		t.Error("the executor has a Spark secret of its own")
	}
}

func TestLaunchSparkSecret_DriverGetsThatOfItsAttempt(t *testing.T) {
	state := teststate.New(t)
	policy := &Policy{View: state.View, Required: true}
	attempt := state.Place(state.Submit(teststate.DriverSpec()))
	if got := model.SparkCredential(policy.LaunchSparkSecret(attempt)); got != attempt.String() {
		t.Errorf("got the secret of %q, want that of %s", got, attempt)
	}
}
