//go:build linux

package testcluster_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd"
)

// tlsRig has TLS, optional tokens, one master and a worker. All workers get the same certificate name.
type tlsRig struct {
	*testcluster.Cluster
	t   *testing.T
	ca  *testca.Authority
	ann *client.Client
}

func withTLS(t *testing.T, scenario func(t *testing.T, r tlsRig)) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		r := tlsRig{Cluster: c, t: t, ca: testca.New(t)}
		c.Tune = func(host string, _ *masterd.Config, deps *masterd.Deps) {
			src := r.ca.Source(t, tlsconf.RoleMaster, host, c.Addr(host))
			deps.ServerTLS, deps.ClientTLS = src.Server(), src.Client()
		}
		c.TuneWorker = func(host string, deps *workerd.Deps) {
			src := r.ca.Source(t, tlsconf.RoleWorker, "node", c.Addr(host))
			deps.ServerTLS, deps.ClientTLS = src.Server(), src.Client()
		}
		c.StartMasters(1)
		c.Settled(20 * time.Second)
		c.StartWorkerOn("w1", workerd.Config{Cores: 8, MemoryMiB: 8192})
		c.AwaitWorkers(1, 10*time.Second)
		r.ann = r.connect(client.Config{TLS: r.ca.Source(t, tlsconf.RoleClient, "ann").Client()})
		scenario(t, r)
	})
}

func (r tlsRig) want(what string, got, want error) {
	r.t.Helper()
	if !errors.Is(got, want) {
		r.t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func (r tlsRig) connect(cfg client.Config) *client.Client {
	cfg.Masters, cfg.Dialer = []string{r.Master(0).GRPCAddr()}, r.Net.Host("client").Dial
	cl := connect(r.t, cfg)
	r.t.Cleanup(func() { cl.Close() })
	return cl
}

// driverOf submits a driver and returns a client with its credential.
func (r tlsRig) driverOf(owner *client.Client) (*client.Client, model.ExecutorRef) {
	resp, err := owner.SubmitJob(r.t.Context(), model.JobSpec{
		Name: "driver", Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		User:        "ann",
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"sleep", "forever"}}},
	})
	r.want("submit a driver", err, nil)
	time.Sleep(3 * time.Second)
	e, _ := r.View().Executor(resp.Job.Ref(1))
	cert, key, err := tlsconf.DriverPair(testca.Cluster, model.DriverRefName(e.Ref()), e.Secret.Reveal())
	dir := r.ca.Issue(r.t, tlsconf.RoleClient, "replaced", time.Hour)
	files := testca.Files(dir)
	r.want("write its files", errors.Join(err, os.WriteFile(files.CertFile, cert, 0o600), os.WriteFile(files.KeyFile, key, 0o600)), nil)
	return r.connect(client.Config{TLS: testca.Load(r.t, dir).Client()}), e.Ref()
}

// upload returns a service that needs a file of ann.
func (r tlsRig) upload() model.JobSpec {
	path := filepath.Join(r.t.TempDir(), "input")
	r.want("write", os.WriteFile(path, []byte("private"), 0o600), nil)
	file, err := client.HashFile(path)
	r.want("upload", errors.Join(err, r.ann.Upload(r.t.Context(), file, nil)), nil)
	spec := testcluster.Sleepers("service", 1)
	spec.Artifacts = []model.Artifact{file.Artifact("input")}
	return spec
}

func (r tlsRig) run(cl *client.Client, spec model.JobSpec) model.ExecutorRef {
	app, err := r.TrySubmit(cl, spec, time.Minute)
	r.want("submit", err, nil)
	return r.Running(app, 1, 10*time.Second)[0]
}

func TestSimPrivilege_WorkerCertificateActsForOneWorker(t *testing.T) {
	withTLS(t, func(t *testing.T, r tlsRig) {
		spec := r.upload()
		ref := r.run(r.ann, spec)
		e, _ := r.View().Executor(ref)
		conn, err := rpc.Dial(r.Master(0).GRPCAddr(), rpc.DialConfig{
			TLS: r.ca.Source(t, tlsconf.RoleWorker, "other").Client(), Dial: r.Net.Host("client").Dial,
		})
		r.want("dial", err, nil)
		defer conn.Close()
		_, err = rpc.UploadClient(conn).Download(t.Context(), e.Ref(), e.Secret, spec.Artifacts[0].SHA256)
		r.want("download by another worker", err, model.ErrRejected)

		second := r.StartWorkerOn("w2", workerd.Config{Cores: 8, MemoryMiB: 8192})
		time.Sleep(20 * time.Second)
		if r.WorkerState(second).Up() {
			t.Fatal("a second worker registered with the same certificate")
		}
		r.PowerOff("w1")
		r.Until("the second worker replaces the first", 90*time.Second, func() error {
			if len(second.Runs()) == 0 {
				return errors.New("it runs nothing")
			}
			return nil
		})
	})
}

func TestSimPrivilege_DriverReadsOnlyItsOwnWork(t *testing.T) {
	withTLS(t, func(t *testing.T, r tlsRig) {
		ctx := t.Context()
		driver, self := r.driverOf(r.ann)
		_, sibling := r.driverOf(r.ann)
		own, other := r.run(driver, testcluster.Sleepers("own", 1)), r.run(r.ann, testcluster.Sleepers("other", 1))
		r.want("kill other work of the owner", driver.KillJob(ctx, other.Job, ""), model.ErrRejected)
		r.want("kill", errors.Join(driver.KillJob(ctx, own.Job, "own reason"), r.ann.KillJob(ctx, other.Job, "private"),
			r.ann.KillJob(ctx, sibling.Job, "private")), nil)
		time.Sleep(time.Second)
		jobs, err := driver.Jobs(ctx, api.JobsRequest{All: true})
		r.want("list", err, nil)
		views := []any{jobs}
		for ref, denied := range map[model.ExecutorRef]bool{self: false, own: false, sibling: true, other: true} {
			err := driver.ReadLog(ctx, api.LogRequest{Ref: ref, Stream: api.LogStdout}, func(api.LogChunk) error { return nil })
			if errors.Is(err, model.ErrRejected) != denied {
				t.Errorf("logs of %s: got %v, want denied = %t", ref, err, denied)
			}
			why, err := driver.Why(ctx, string(ref.Job))
			r.want("why", err, nil)
			job, jobErr := driver.Job(ctx, api.JobRequest{ID: string(ref.Job), RecordOnly: true})
			waited, waitErr := driver.WaitJob(ctx, ref.Job, 0)
			r.want("describe", errors.Join(jobErr, waitErr), nil)
			views = append(views, why, job, waited)
		}
		data, err := json.Marshal(views) // unlike fmt, it follows Driver
		r.want("encode", err, nil)
		if text := string(data); strings.Contains(text, "private") || !strings.Contains(text, "own reason") {
			t.Errorf("want only the driver's own reason in: %s", text)
		}
	})
}

func TestSimPrivilege_DriverNeitherSubmitsNorKillsDrivers(t *testing.T) {
	withTLS(t, func(t *testing.T, r tlsRig) {
		ctx := t.Context()
		driver, self := r.driverOf(r.ann)
		_, sibling := r.driverOf(r.ann)
		spec := driverSpec(false, "", "sleep", "forever")
		// The masters do not have this file, so the error shows whether they have looked for it before they refuse.
		spec.Artifacts = []model.Artifact{{Name: "input", SHA256: strings.Repeat("a", 64)}}
		_, err := driver.SubmitJob(ctx, spec)
		r.want("submit a driver", err, model.ErrRejected)
		r.want("kill itself", driver.KillJob(ctx, self.Job, ""), model.ErrRejected)
		r.want("kill another driver of its owner", driver.KillJob(ctx, sibling.Job, ""), model.ErrRejected)
		r.want("kill all drivers", driver.KillDrivers(ctx, ""), model.ErrRejected)

		running, err := r.ann.Jobs(ctx, api.JobsRequest{State: model.JobRunning})
		running.Jobs = slices.DeleteFunc(running.Jobs, func(job api.JobView) bool { return job.Killing })
		if err != nil || len(running.Jobs) != 2 {
			t.Errorf("got %d running drivers (error %v), want 2", len(running.Jobs), err)
		}
		time.Sleep(time.Minute) // denials are written in batches
		var got []string
		for _, l := range r.View().Audit(0) {
			if l.Refused() && l.Credential == self.String() {
				got = append(got, l.Action+": "+l.Object)
			}
		}
		slices.Sort(got)
		want := []string{"kill drivers: ", "kill job: " + string(self.Job), "kill job: " + string(sibling.Job), "submit job: "}
		if !slices.Equal(got, want) {
			t.Errorf("got the refusals %q, want %q", got, want)
		}
	})
}

func TestSimPrivilege_SubmissionIDCoversOnlyItsDriver(t *testing.T) {
	withTLS(t, func(t *testing.T, r tlsRig) {
		ctx := t.Context()
		cfg := client.Config{TLS: r.ca.Source(t, tlsconf.RoleMaster, "m1").Client(), Gateway: true, Principal: "ann"}
		gateway, spec := r.connect(cfg), driverSpec(false, "", "sleep", "forever")
		own, ownErr := gateway.SubmitJob(ctx, spec)
		other, otherErr := gateway.SubmitJob(ctx, spec)
		r.want("submit", errors.Join(ownErr, otherErr), nil)
		time.Sleep(3 * time.Second)
		app, err := gateway.SubmitJob(ctx, model.JobSpec{
			Name: "app", Kind: model.KindTasks, DriverAddr: "w1:1", Profile: model.Profile{Cores: 1, MemoryMiB: 64}, Driver: own.Job, Attempt: 1,
		})
		if err != nil || app.Key != "" {
			t.Fatalf("got %+v and %v, want an application without a key", app, err)
		}
		cfg.Token = model.SubmissionID(own.Job, own.Key)
		holder, id := r.connect(cfg), string(own.Job)
		for _, merge := range []bool{false, true} {
			got, err := holder.Job(ctx, api.JobRequest{ID: id, RecordOnly: !merge})
			r.want("status", err, nil)
			want := api.JobView{Version: api.ViewVersion, ID: own.Job, State: model.JobRunning, Attempt: 1}
			want.Driver = &api.DriverProcess{Worker: got.Driver.Worker}
			if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("got %+v, want only the view of a running driver (-want +got):\n%s", got.Driver, diff)
			}
			for _, text := range []string{string(other.Job), string(app.Job), id[:len(id)-1], spec.Name, ""} {
				_, err := holder.Job(ctx, api.JobRequest{ID: text, RecordOnly: !merge})
				r.want("status of "+text, err, model.ErrUnauthenticated)
				r.want("kill "+text, holder.KillJob(ctx, model.JobID(text), ""), model.ErrUnauthenticated)
			}
		}
		_, listErr := holder.Jobs(ctx, api.JobsRequest{})
		_, waitErr := holder.WaitJob(ctx, own.Job, 0)
		_, submitErr := holder.SubmitJob(ctx, spec)
		for call, err := range map[string]error{"list": listErr, "wait": waitErr, "submit": submitErr, "kill all": holder.KillDrivers(ctx, "")} {
			r.want(call, err, model.ErrRejected)
		}
		r.want("kill", holder.KillJob(ctx, own.Job, ""), nil)
	})
}

func TestSimPrivilege_UnverifiedNameGetsNoUploads(t *testing.T) {
	withTLS(t, func(_ *testing.T, r tlsRig) {
		spec := r.upload()
		spark := r.connect(client.Config{TLS: r.ca.Source(r.t, tlsconf.RoleMaster, "m1").Client(), Gateway: true, Principal: "ann"})
		driver, _ := r.driverOf(spark)
		for who, cl := range map[string]*client.Client{"a Spark client named ann": spark, "its driver": driver} {
			_, err := cl.SubmitJob(r.t.Context(), spec)
			r.want(who, err, model.ErrNotFound)
		}
		genuine, _ := r.driverOf(r.ann)
		r.run(genuine, spec)
	})
}

func TestSimPrivilege_ArchiveNeedsTheWorkersCertificate(t *testing.T) {
	withTLS(t, func(t *testing.T, r tlsRig) {
		for name, want := range map[string]error{"node": nil, "other": model.ErrRejected} {
			cert := r.ca.Source(t, tlsconf.RoleWorker, name, r.Addr("w1"))
			conn, err := rpc.Dial(r.Master(0).GRPCAddr(), rpc.DialConfig{TLS: cert.Client(), Dial: r.Net.Host("w1").Dial})
			r.want("dial", err, nil)
			defer conn.Close()
			_, err = rpc.ArchiveClient(conn).ArchiveLogs(t.Context(), wire.LogBatch{Worker: r.Worker(0).ID()})
			r.want(name, err, want)
		}
	})
}
