//go:build linux

package workerd

import (
	"os"
	"testing"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/test/support/testtier"
	"github.com/hearthd/hearth/wire"
)

func appWithComet() *model.SparkSpec {
	return &model.SparkSpec{JavaOpts: []string{"-Dspark.network.hearth.comet=" + comet.Version}}
}

func TestComet_FailedFetchCostsAnExecutorNoRetry(t *testing.T) {
	executor, driver := cometFetchError(appWithComet(), os.ErrNotExist), cometFetchError(&model.SparkSpec{}, os.ErrNotExist)
	if !isOutage(executor) || isOutage(driver) {
		t.Errorf("got %q and %q, want only the first to be the worker's fault", executor, driver)
	}
}

func TestComet_FailedFetchWithdrawsTheLabels(t *testing.T) {
	testtier.Real(t)
	if !comet.SupportsCPU() {
		t.Skip("this CPU cannot run Comet")
	}
	leader, home := newFakeLeader(t), newSparkHome(t, "")
	if err := os.Rename(home+"/jars/spark-core_2.13-4.0.5.jar", home+"/jars/spark-core_2.13-4.1.4.jar"); err != nil {
		t.Fatal(err)
	}
	newSparkRig(t, leader, config.WorkerSpark{Homes: []string{home}, MavenRepository: "file://" + t.TempDir()})
	wantOffered := func(want string) *fakeSession {
		t.Helper()
		s := leader.welcomed(3)
		if got := s.hello.Offer.Labels; got[comet.Capability] != want || got[comet.CapabilityOf(comet.Version)] != want {
			t.Fatalf("got the labels %v, want Comet's to be %q", got, want)
		}
		return s
	}
	s := wantOffered(model.CapabilityValue)
	o := s.launch(ref(0))
	o.Spec.Kind, o.Spec.DriverAddr, o.Spec.Spark = model.KindSpark, testport.Listen(t).Addr().String(), appWithComet()
	s.send(wire.WorkerDown{Launch: o})
	wantOffered("")
}
