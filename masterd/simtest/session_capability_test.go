package simtest

import (
	"errors"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

func TestSimEnforceMemory_WaitsForCapableWorker(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		c.Settled(20 * time.Second)
		c.StartFakeWorker("unprivileged")
		spec := testcluster.Sleepers("limited", 1)
		spec.EnforceMemory = true
		driver := model.JobSpec{Name: "d", Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64}, ProcessSpec: spec.ProcessSpec}
		app, appErr := c.Client().SubmitJob(t.Context(), spec)
		submitted, err := c.Client().SubmitJob(t.Context(), driver)
		if err := errors.Join(appErr, err); err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{string(app.Job), string(submitted.Job)} {
			why, err := c.Client().Why(t.Context(), id)
			if err != nil || len(why.Reasons) != 1 || why.Reasons[0].Code != api.WhyNoCapability {
				t.Errorf("%s: got reasons %+v (%v), want %s", id, why.Reasons, err, api.WhyNoCapability)
			}
		}
		w := c.NewFakeWorker("capable")
		w.Hello.Offer.Labels = map[string]string{model.CapabilityMemoryLimit: model.CapabilityValue}
		w.Connect()
		if a, b := w.Next("launch", testcluster.IsLaunch), w.Next("launch", testcluster.IsLaunch); a.Launch.Ref == b.Launch.Ref {
			t.Errorf("got only %s, want the executor and the driver", a.Launch.Ref)
		}

		driver.SparkSubmit = true
		if _, err := c.Client().SubmitJob(t.Context(), driver); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("Spark driver: got %v, want %v", err, model.ErrInvalid)
		}
	})
}
