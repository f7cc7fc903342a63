package acl

import (
	"errors"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/teststate"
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
