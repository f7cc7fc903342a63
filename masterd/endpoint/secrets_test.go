package endpoint

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/security/secretkeys"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/test/support/teststate"
)

// placeWithSecret stores the secret "db" and places a driver that needs it.
func placeWithSecret(t *testing.T, state *teststate.State) (*SecretService, model.ExecutorRef) {
	t.Helper()
	s := &SecretService{KeyFile: filepath.Join(t.TempDir(), "key"), View: state.View, Log: hclog.NewNullLogger()}
	if _, err := secretkeys.AddKey(s.KeyFile); err != nil {
		t.Fatal(err)
	}
	keys, err := s.loadKeys()
	if err != nil {
		t.Fatal(err)
	}
	owner := model.QualifiedName(teststate.Owner, !state.Unverified)
	state.Commit(setSecretCommand(keys.Encrypt(owner, "db", "hunter2"), nil))
	spec := teststate.DriverSpec()
	spec.Secrets = map[string]string{"DB": "db"}
	return s, state.Place(state.Submit(spec))
}

func TestProcessSecrets_NeedsCertificateOfTheProcessWorker(t *testing.T) {
	s, ref := placeWithSecret(t, teststate.New(t))
	s.Secured = true

	values, err := s.ProcessSecrets(teststate.AsWorker(t, teststate.Worker), ref, teststate.ProcessSecret)
	if err != nil || values["db"] != "hunter2" {
		t.Errorf("its worker: got %q, %v; want hunter2", values["db"].Reveal(), err)
	}
	values, err = s.ProcessSecrets(teststate.AsWorker(t, teststate.OtherWorker), ref, teststate.ProcessSecret)
	if !errors.Is(err, model.ErrUnauthenticated) || len(values) > 0 {
		t.Errorf("another worker: got %d values, %v; want ErrUnauthenticated", len(values), err)
	}
}

// Anyone can claim an unverified name. Its secrets may date from before the cluster was secured.
func TestProcessSecrets_NoneForUnverifiedOwnerOnSecuredCluster(t *testing.T) {
	state := teststate.New(t)
	state.Unverified = true
	s, ref := placeWithSecret(t, state)
	for secured, want := range map[bool]error{false: nil, true: errUnverifiedOwner} {
		s.Secured = secured
		_, err := s.ProcessSecrets(teststate.AsWorker(t, teststate.Worker), ref, teststate.ProcessSecret)
		if !errors.Is(err, want) {
			t.Errorf("secured %t: got %v, want %v", secured, err, want)
		}
	}
}

func TestProcessSecrets_OmitsOptionalOnesThatTheOwnerLacks(t *testing.T) {
	for unverified, want := range map[bool]int{false: 1, true: 0} {
		state := teststate.New(t)
		state.Unverified = unverified
		s, _ := placeWithSecret(t, state)
		s.Secured = true
		spec := teststate.DriverSpec()
		spec.Secrets, spec.OptionalSecrets = map[string]string{"DB": "db", "S3": "s3"}, []string{"DB", "S3"}
		values, err := s.ProcessSecrets(teststate.AsWorker(t, teststate.Worker), state.Place(state.Submit(spec)), teststate.ProcessSecret)
		if err != nil || len(values) != want {
			t.Errorf("unverified %t: got %d values, %v; want %d", unverified, len(values), err, want)
		}
	}
}

func TestProcessSecrets_GivesAKeytabOnlyToADriver(t *testing.T) {
	state := teststate.New(t)
	s, _ := placeWithSecret(t, state)
	spec := teststate.DriverSpec()
	spec.SparkSubmit, spec.Secrets = true, map[string]string{sparkconf.Keytab: "db"}
	driver := state.Place(state.Submit(spec))
	app := model.JobSpec{
		Name: "app", User: spec.User, Kind: model.KindSpark, Executors: 1, Profile: spec.Profile,
		Driver: driver.Job, Attempt: 1, DriverAddr: "driver:1", Spark: &model.SparkSpec{MainClass: "Backend", Identity: "1"},
	}
	app.Secrets = spec.Secrets
	register := &replogv1.SubmitJob{Spec: codec.SpecToProto(app), Token: "session"}
	executor := state.Place(state.Commit(&replogv1.Command{Kind: &replogv1.Command_SubmitJob{SubmitJob: register}}).Job)
	for want, ref := range []model.ExecutorRef{executor, driver} {
		values, err := s.ProcessSecrets(teststate.AsWorker(t, teststate.Worker), ref, teststate.ProcessSecret)
		if err != nil || len(values) != want {
			t.Errorf("%s: got %d values, %v; want %d", ref, len(values), err, want)
		}
	}
}
