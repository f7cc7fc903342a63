package simtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/masterd/endpoint"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testcluster"
)

func callOf(user, request string) rpc.CallInfo {
	return rpc.CallInfo{RequestID: request, Principal: user, Credential: model.CredentialCertificate, OwnOnly: true}
}

func batch(name string) model.JobSpec {
	spec := testcluster.Sleepers(name, 1)
	spec.Kind, spec.Completions = model.KindBatch, 1
	return spec
}

func TestSimCommit_RefusalsAndRetriesStayOutOfTheLog(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		cluster, schedules := m.Services.Cluster, *m.Services.Schedules.(*endpoint.ScheduleService)
		prepare, prepared := schedules.Prepare, 0
		schedules.Prepare = func(ctx context.Context, key model.JobKey, s *model.JobSpec) (string, error) {
			prepared++
			return prepare(ctx, key, s)
		}
		etl := api.ScheduleRef{User: "ann", Name: "etl"}
		set := api.SetScheduleRequest{Cron: "@yearly", Submission: batch("etl")}
		_, setErr := schedules.SetSchedule(ctx, callOf("ann", "set"), set)
		run, runErr := schedules.RunSchedule(ctx, callOf("ann", "run"), api.RunScheduleRequest{Schedule: etl})
		own, ownErr := cluster.SubmitJob(ctx, callOf("bob", "own"), batch("own"))
		if err := errors.Join(setErr, runErr, ownErr); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		before, bob := m.Node.LastIndex(), callOf("bob", "refused")
		prepared = 0

		lost := batch("lost")
		lost.Queue = "none"
		second := func(_ any, err error) error { return err }
		for what, err := range map[string]error{
			"run her schedule":       second(schedules.RunSchedule(ctx, bob, api.RunScheduleRequest{Schedule: etl})),
			"run an active schedule": second(schedules.RunSchedule(ctx, callOf("ann", "again"), api.RunScheduleRequest{Schedule: etl})),
			"pause her schedule":     schedules.ChangeSchedule(ctx, bob, etl, model.SchedulePause),
			"kill her job":           cluster.KillJob(ctx, bob, run.ID, ""),
			"resize her job":         cluster.SetTargets(ctx, bob, api.SetTargetsRequest{App: run.ID, Token: "wrong"}),
			"use an unknown queue":   second(cluster.SubmitJob(ctx, bob, lost)),
		} {
			if _, refused := errors.AsType[*model.RejectedError](err); !refused {
				t.Errorf("%s: got %v, want a refusal", what, err)
			}
		}
		if got, err := schedules.RunSchedule(ctx, callOf("ann", "run"), api.RunScheduleRequest{Schedule: etl}); err != nil || got.ID != run.ID {
			t.Errorf("retry of a run: got %s, %v, want %s", got.ID, err, run.ID)
		}
		if got, err := cluster.SubmitJob(ctx, callOf("bob", "own"), batch("own")); err != nil || got != own {
			t.Errorf("retry of a submission: got %+v, %v, want %+v", got, err, own)
		}
		// The FSM takes this for a retry, before it authorizes anything.
		_, _ = schedules.RunSchedule(ctx, callOf("bob", "own"), api.RunScheduleRequest{Schedule: etl})
		if got := m.Node.LastIndex() - before; got != 0 || prepared != 0 {
			t.Errorf("got %d entries and %d prepared jobs, want none", got, prepared)
		}
	})
}

// The HTTP API and the CLI both end in this call.
func TestSimSetSchedule_RefusesAmbiguousCron(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		for _, expr := range []string{"0 2 ? * 2-6", "0 9 1-7 * 1"} {
			_, err := m.Services.Schedules.SetSchedule(ctx, callOf("ann", expr), api.SetScheduleRequest{Cron: expr, Submission: batch("etl")})
			if !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), "is ambiguous") {
				t.Errorf("%s: got %v, want it refused as ambiguous", expr, err)
			}
		}
	})
}

func TestSimCommit_FloodOfRefusalsIsAuditedInFewEntries(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		cl, before := c.Client(), m.Node.LastIndex()
		const calls = 200
		for range calls {
			if err := cl.KillJob(ctx, "app-20261130061500-0009", ""); !errors.Is(err, model.ErrNotFound) {
				t.Fatalf("got %v, want ErrNotFound", err)
			}
		}
		c.Until("every refusal is audited", time.Minute, func() error {
			audited := 0
			for _, l := range slices.DeleteFunc(m.View().Audit(0), func(l model.AuditLine) bool { return !l.Refused() }) {
				audited += int(l.Count)
			}
			if audited != calls {
				return fmt.Errorf("got %d, want %d", audited, calls)
			}
			return nil
		})
		if got := m.Node.LastIndex() - before; got > 10 {
			t.Errorf("%d refusals made %d entries, want at most 10", calls, got)
		}
	})
}

func TestSimCommit_LeaderWithoutQuorumDoesNotRefuse(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(3)
		m := c.Settled(time.Minute)
		c.Net.Isolate(m.Host)
		defer c.Net.Heal()
		time.Sleep(50 * time.Millisecond) // the last responses arrive
		err := m.Services.Cluster.KillJob(t.Context(), callOf("ann", "kill"), "app-20261130061500-0001", "")
		if !errors.Is(err, model.ErrNotLeader) {
			t.Errorf("got %v, want ErrNotLeader: another leader may know the application", err)
		}
	})
}

func driver(name string) model.JobSpec {
	spec := testcluster.Sleepers(name, 0)
	spec.Kind = model.KindDriver
	return spec
}

func TestSimSubmitJob_IgnoresWhatOnlyTheMastersMaySet(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		for _, spec := range []model.JobSpec{batch("app"), driver("driver")} {
			spec.Python, spec.PythonLock = &model.Python{Requirements: "pandas\n"}, "# python 3.11\npandas==2.2.3\n"
			spec.ScheduledTime, spec.TimeZone = "2026-11-30T02:00:00Z", "UTC"
			resp, err := c.Client().SubmitJob(ctx, spec)
			if err != nil {
				t.Fatal(err)
			}
			j, _ := m.View().Job(resp.Job)
			if got := j.PythonLock + j.Spec.PythonLock + j.Spec.ScheduledTime + j.Spec.TimeZone; got != "" {
				t.Errorf("%s has kept %q", j.ID, got)
			}
			if resp.Key != "" || j.Key != "" || (resp.Token == "") != j.IsDriver() {
				t.Errorf("%s: got %+v, want no key without a gateway, and a token only for an application", j.ID, resp)
			}
		}
	})
}

// A program in cluster mode can use an access token to submit a driver, which is not one of its applications.
func TestSimSubmitJob_DriverDoesNotBelongToTheClientsDriver(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		m, ctx := startOne(t, c)
		cl, err := client.New(client.Config{
			Masters: []string{m.GRPCAddr()}, Dialer: c.Net.Host("client").Dial, Driver: "driver-20261130061500-0009", Attempt: 1,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		if _, err := cl.SubmitJob(ctx, driver("next")); err != nil {
			t.Error(err)
		}
	})
}
