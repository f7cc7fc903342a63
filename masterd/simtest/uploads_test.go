//go:build linux

package simtest

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

// fileBytes exceeds gRPC's flow-control window, so that a transfer takes time.
const fileBytes = 1<<20 + 200<<10

// uploadRig is a cluster and a local file.
type uploadRig struct {
	*testcluster.Cluster
	t    *testing.T
	file client.LocalFile
}

func simulateUploads(t *testing.T, masters int, tune func(host string, cfg *masterd.Config), scenario func(r uploadRig)) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "app.jar")
	if err := os.WriteFile(path, make([]byte, fileBytes), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := client.HashFile(path)
	if err != nil {
		t.Fatal(err)
	}
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		if tune != nil {
			c.Tune = func(host string, cfg *masterd.Config, _ *masterd.Deps) { tune(host, cfg) }
		}
		c.StartMasters(masters)
		c.Settled(20 * time.Second)
		scenario(uploadRig{c, t, file})
	})
}

func (r uploadRig) want(what string, got, want error) {
	r.t.Helper()
	if !errors.Is(got, want) {
		r.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func (r uploadRig) holders() (holders []*testcluster.Master) {
	for _, m := range r.Masters() {
		if m.Up() && m.Files.Bytes() == fileBytes {
			holders = append(holders, m)
		}
	}
	return holders
}

func (r uploadRig) awaitCopies(n int, limit time.Duration) {
	r.t.Helper()
	r.Until("the number of copies is right", limit, func() error {
		if len(r.holders()) != n {
			return errors.New("it is not")
		}
		return nil
	})
}

// sendTo stores the file on m alone.
func (r uploadRig) sendTo(m *testcluster.Master, owner string) {
	r.t.Helper()
	key := model.Upload{Owner: owner, SHA256: r.file.SHA256}
	data := strings.NewReader(strings.Repeat("\x00", fileBytes))
	r.want("upload", rpc.UploadClient(r.Dial("client", m)).Upload(r.t.Context(), key, fileBytes, data), nil)
}

func (r uploadRig) service() model.JobSpec {
	spec := testcluster.Sleepers("service", 1)
	spec.Artifacts = []model.Artifact{r.file.Artifact("lib/app.jar")}
	return spec
}

func (r uploadRig) submit(spec model.JobSpec) model.JobID {
	r.t.Helper()
	app, err := r.TrySubmit(r.Client(), spec, time.Minute)
	r.want("submit", err, nil)
	return app
}

// startWorker returns a function that lists the copies in the directories of the worker's processes.
func (r uploadRig) startWorker() (placed func() []string) {
	dir := r.t.TempDir()
	r.StartWorkerOn("w1", workerd.Config{WorkDir: dir, Cores: 2, MemoryMiB: 1024})
	return func() []string {
		paths, _ := filepath.Glob(filepath.Join(dir, "*", "*", "lib", "app.jar"))
		return paths
	}
}

func (r uploadRig) running(app model.JobID) *model.Executor {
	r.t.Helper()
	ref := r.Running(app, 1, 20*time.Second)[0]
	e, _ := r.View().Executor(ref)
	return e
}

// awaitFailure waits for the first executor to fail, and then kills the application.
func (r uploadRig) awaitFailure(app model.JobID, reason string) {
	r.t.Helper()
	r.Until("the first executor fails with "+reason, time.Minute, func() error {
		e, ok := r.View().Executor(model.ExecutorRef{Job: app})
		if !ok {
			return errors.New("it is not placed")
		}
		if !e.State.Terminal() || !strings.Contains(e.Reason, reason) {
			return errors.New(string(e.State) + ": " + e.Reason)
		}
		return nil
	})
	r.Kill(app)
}

func TestSimUpload_SendsAFileOnce(t *testing.T) {
	simulateUploads(t, 3, nil, func(r uploadRig) {
		var sent int64
		r.want("upload", r.Client().Upload(r.t.Context(), r.file, func(n int64) { sent = n }), nil)
		if n := len(r.holders()); n < 2 || sent != fileBytes {
			r.Fatalf("got %d copies after %d bytes, want a majority after %d", n, sent, fileBytes)
		}
		r.awaitCopies(3, time.Second)
		r.want("upload again", r.Client().Upload(r.t.Context(), r.file, func(int64) { r.t.Error("sent again") }), nil)
	})
}

func TestSimUpload_SubmissionOutlivesTheReceiver(t *testing.T) {
	simulateUploads(t, 3, nil, func(r uploadRig) {
		receiver := r.AwaitLeader(time.Second)
		r.sendTo(receiver, "")
		app := r.submit(r.service())
		r.KillMaster(receiver)
		placed := r.startWorker()
		r.Running(app, 1, 20*time.Second)
		if len(placed()) != 1 {
			r.Fatalf("got copies %v, want one", placed())
		}
		if got, err := client.HashFile(placed()[0]); err != nil || got.SHA256 != r.file.SHA256 {
			r.Fatalf("got %+v, %v; want digest %s", got, err, r.file.SHA256)
		}
		r.Kill(app)
		r.Until("the copy is removed", 5*time.Second, func() error {
			if len(placed()) > 0 {
				return os.ErrExist
			}
			return nil
		})
	})
}

func TestSimUpload_ReceiverDiesDuringTransfer(t *testing.T) {
	simulateUploads(t, 3, nil, func(r uploadRig) {
		cl := r.Client(r.Master(0))
		halfway, resume, done := make(chan struct{}), make(chan struct{}), make(chan error)
		go func() {
			paused := false
			done <- cl.Upload(r.t.Context(), r.file, func(sent int64) {
				if sent > fileBytes/2 && !paused {
					paused = true
					close(halfway)
					<-resume
				}
			})
		}()
		<-halfway
		cl.AddMasters([]string{r.Master(1).GRPCAddr()})
		r.KillMaster(r.Master(0))
		close(resume)
		r.want("upload", <-done, nil)
		r.awaitCopies(2, 0)
	})
}

func TestSimUpload_NeedsAMajority(t *testing.T) {
	simulateUploads(t, 3, nil, func(r uploadRig) {
		r.sendTo(r.Master(0), "")
		r.KillMaster(r.Master(1))
		r.KillMaster(r.Master(2))
		err := r.Client().Upload(r.t.Context(), r.file, nil)
		r.want("upload", err, model.ErrUnavailable)
		r.RestartMaster(r.Master(1))
		r.want("upload", r.Client().Upload(r.t.Context(), r.file, nil), nil)
	})
}

func TestSimUpload_QuotaOfAMajorityRefuses(t *testing.T) {
	simulateUploads(t, 3, func(host string, cfg *masterd.Config) {
		if host != "m1" {
			cfg.Uploads.UserQuotaMiB = 1
		}
	}, func(r uploadRig) {
		err := r.Client().Upload(r.t.Context(), r.file, nil)
		if !errors.Is(err, model.ErrTooLarge) || !strings.Contains(err.Error(), "uploads.user_quota") {
			r.Fatalf("got %v, want an error that names the quota", err)
		}
		_, err = r.TrySubmit(r.Client(), r.service(), time.Minute)
		r.want("submit", err, model.ErrTooLarge)
	})
}

func TestSimUpload_OnlyTheOwnersWorkGetsAFile(t *testing.T) {
	simulateUploads(t, 1, nil, func(r uploadRig) {
		ctx, m := r.t.Context(), r.Master(0)
		r.sendTo(m, "ann")
		_, err := r.Client().SubmitJob(ctx, r.service())
		r.want("another user's application", err, model.ErrNotFound)
		_, err = r.Client().SubmitJob(ctx, model.JobSpec{
			Name: "driver", Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
			ProcessSpec: model.ProcessSpec{Command: r.service().Command, Artifacts: r.service().Artifacts},
		})
		r.want("another user's driver", err, model.ErrNotFound)

		r.sendTo(m, "")
		r.startWorker()
		app := r.submit(r.service())
		owner := r.running(app)
		download := func(e *model.Executor, secret model.Secret) error {
			f, err := rpc.UploadClient(r.Dial("w1", m)).Download(ctx, e.Ref(), secret, r.file.SHA256)
			if err != nil {
				return err
			}
			return f.Close()
		}
		r.want("the owner", download(owner, owner.Secret), nil)
		r.want("a wrong secret", download(owner, "guess"), model.ErrRejected)
		other := r.running(r.submit(testcluster.Sleepers("other", 1)))
		r.want("a spec without the file", download(other, other.Secret), model.ErrRejected)
		r.Kill(app)
		time.Sleep(time.Second)
		r.want("a finished process", download(owner, owner.Secret), model.ErrRejected)
		r.want("its erased secret", download(owner, ""), model.ErrRejected)

		thief := r.service()
		thief.Name, thief.Artifacts[0].URL = "thief", "file:///no/such/file"
		r.awaitFailure(r.submit(thief), "no such file") // although the worker has cached the digest
	})
}

func TestSimUpload_RepairsLostAndCorruptCopies(t *testing.T) {
	simulateUploads(t, 3, nil, func(r uploadRig) {
		r.sendTo(r.Master(0), "")
		app := r.submit(r.service())
		r.awaitCopies(3, time.Second)
		r.KillMaster(r.Master(0))
		r.WipeMaster(r.Master(0))
		r.RestartMaster(r.Master(0))
		r.awaitCopies(3, 2*time.Minute)
		for _, m := range r.Masters(r.Master(0)) {
			paths, _ := filepath.Glob(filepath.Join(m.DataDir(), "uploads", "*"))
			r.want("corrupt", os.WriteFile(paths[0], []byte("corrupt"), 0o600), nil)
		}
		r.startWorker()
		if e := r.running(app); e.ID != 0 {
			r.Fatalf("executor %d runs, want the first one", e.ID)
		}
	})
}

func TestSimUpload_LostFileFailsTheStart(t *testing.T) {
	simulateUploads(t, 1, nil, func(r uploadRig) {
		r.sendTo(r.Master(0), "")
		app := r.submit(r.service())
		r.want("remove", os.RemoveAll(filepath.Join(r.Master(0).DataDir(), "uploads")), nil)
		r.startWorker()
		r.awaitFailure(app, "submit again")
	})
}

func TestSimUpload_ExpiresOnceUnreferenced(t *testing.T) {
	simulateUploads(t, 1, func(_ string, cfg *masterd.Config) { cfg.Uploads.Retention = 20 * time.Second }, func(r uploadRig) {
		r.sendTo(r.Master(0), "")
		app := r.submit(r.service())
		time.Sleep(time.Minute)
		r.Kill(app)
		time.Sleep(5 * time.Second)
		r.awaitCopies(1, 0)
		r.awaitCopies(0, 30*time.Second)
	})
}

func TestSimUpload_WheelStaysWhileItsWorkCanStart(t *testing.T) {
	tune := func(_ string, cfg *masterd.Config) { cfg.Uploads.Retention = 20 * time.Second }
	for _, scheduled := range []bool{false, true} {
		simulateUploads(t, 1, tune, func(r uploadRig) {
			spec := testcluster.Sleepers("project", 1)
			spec.Python = model.NewPython(model.Wheel{File: "a-1-py3-none-any.whl", SHA256: r.file.SHA256}.String(), "")
			spec.Kind, spec.Completions = model.KindBatch, 1
			start := func() (err error) {
				if scheduled {
					_, err = r.Client().SetSchedule(r.t.Context(), api.SetScheduleRequest{Submission: spec, Cron: "@yearly"})
				} else {
					_, err = r.TrySubmit(r.Client(), spec, time.Minute)
				}
				return err
			}
			r.want("without the wheel", start(), model.ErrNotFound)
			r.sendTo(r.Master(0), "")
			spec.Name = "again"
			r.want("with the wheel", start(), nil)
			time.Sleep(time.Minute)
			r.awaitCopies(1, 0)
		})
	}
}

func TestSimUpload_StalledClientLosesItsAllocation(t *testing.T) {
	simulateUploads(t, 1, func(_ string, cfg *masterd.Config) { cfg.Uploads.UserQuotaMiB = 2 }, func(r uploadRig) {
		data, stalled := io.Pipe()
		defer stalled.Close()
		svc := rpc.UploadClient(r.Dial("client", r.Master(0)))
		other := model.Upload{SHA256: strings.Repeat("0", 64)}
		go func() { _ = svc.Upload(context.Background(), other, fileBytes, data) }()
		time.Sleep(time.Second)
		r.want("upload", r.Client().Upload(r.t.Context(), r.file, nil), model.ErrTooLarge)
		time.Sleep(30 * time.Second)
		r.want("upload", r.Client().Upload(r.t.Context(), r.file, nil), nil)
	})
}

func TestSimUpload_OutlastsAStalledUploadOfTheSameFile(t *testing.T) {
	simulateUploads(t, 1, func(_ string, cfg *masterd.Config) { cfg.Uploads.UserQuotaMiB = 2 }, func(r uploadRig) {
		data, stalled := io.Pipe()
		defer stalled.Close()
		svc := rpc.UploadClient(r.Dial("client", r.Master(0)))
		go func() { _ = svc.Upload(context.Background(), model.Upload{SHA256: r.file.SHA256}, fileBytes, data) }()
		time.Sleep(time.Second)
		r.want("upload", r.Client().Upload(r.t.Context(), r.file, nil), nil)
	})
}

func TestSimUpload_RemovingAMasterKeepsItsOnlyCopy(t *testing.T) {
	simulateUploads(t, 3, nil, func(r uploadRig) {
		leader := r.AwaitLeader(time.Second)
		leaving := r.Masters(leader)[0]
		r.sendTo(leaving, "")
		app := r.submit(r.service())
		r.awaitCopies(3, time.Second)
		for _, m := range r.Masters(leaving) {
			r.want("lose a copy", os.RemoveAll(filepath.Join(m.DataDir(), "uploads")), nil)
		}
		r.want("remove", r.Client(leader).RemoveMaster(r.t.Context(), leaving.ID()), nil)
		if !leader.Files.Touch(model.Upload{Owner: model.QualifiedName("", false), SHA256: r.file.SHA256}) {
			r.Fatalf("the leader lacks the file of %s", app)
		}
		r.DropMaster(leaving)
		r.Expect = 2
	})
}

func TestSimUpload_EvacuateNeedsACopyOnAnyRemainingMaster(t *testing.T) {
	simulateUploads(t, 3, nil, func(r uploadRig) {
		leader := r.AwaitLeader(time.Second)
		leaving, other := r.Masters(leader)[0], r.Masters(leader)[1]
		r.sendTo(leaving, "")
		r.submit(r.service())
		r.awaitCopies(3, time.Second)
		full, broken := filepath.Join(leader.DataDir(), "uploads"), filepath.Join(leaving.DataDir(), "uploads")
		r.want("make the leader unable to store", errors.Join(os.RemoveAll(full), os.Symlink("no/dir", full)), nil)
		r.want("lose a copy", os.RemoveAll(filepath.Join(other.DataDir(), "uploads")), nil)
		r.want("make the last copy unreadable", errors.Join(os.Rename(broken, broken+".old"), os.Symlink(broken, broken)), nil)
		ctx, cancel := context.WithTimeout(r.t.Context(), 3*time.Second) // the client retries
		defer cancel()
		if err := r.Client(leader).RemoveMaster(ctx, leaving.ID()); err == nil || !strings.Contains(err.Error(), "stop it") {
			r.Fatalf("got %v, want a refusal that names the fix", err)
		}

		r.want("repair", errors.Join(os.Remove(broken), os.Rename(broken+".old", broken)), nil)
		r.want("remove again", r.Client(leader).RemoveMaster(r.t.Context(), leaving.ID()), nil)
		if !other.Files.Touch(model.Upload{Owner: model.QualifiedName("", false), SHA256: r.file.SHA256}) {
			r.Fatalf("master %s lacks the file", other.ID())
		}
		r.DropMaster(leaving)
		r.Expect = 2
	})
}
