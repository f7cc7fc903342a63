//go:build linux

package flood

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/secretkeys"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
	"github.com/hearthd/hearth/test/testcluster"
	"github.com/hearthd/hearth/workerd"
)

const (
	sharedSecret = "shared"
	// leapDay is the schedule whose next due time is hardest to find.
	leapDay, timeZone = "59 23 29 2 */7", "Europe/Berlin"
	// secretName is a secret that each user has.
	secretName = "key"
	// largeFileBytes is the size of the file of user.largeJob.
	largeFileBytes = model.MaxSpecBytes * 3 / 4
)

// cluster is one master with TLS, required tokens and every port open. Standbys would only repeat its state
// and its log. Bob floods it, and Ann has one job in the history.
type cluster struct {
	*testcluster.Cluster
	t        *testing.T
	ca       *testca.Authority
	master   *testcluster.Master
	operator *client.Client
	ann, bob *user
	annsJob  model.JobID

	grpc    *grpc.ClientConn
	http    *http.Transport
	drivers []*sparkConn
	state   heapWalk // has seen the earlier states, which are immutable
	serial  int      // makes names and request IDs unique
}

// run starts a cluster with the given settings for a scenario.
func run(t *testing.T, settings map[string]string, scenario func(c *cluster)) {
	t.Helper()
	testcluster.RunSeed(t, 1, func(t *testing.T, simulated *testcluster.Cluster) {
		c := &cluster{Cluster: simulated, t: t, ca: testca.New(t)}
		c.startMaster()
		c.operator = c.connect(c.issue(tlsconf.RoleMaster, "admin"), "")
		defer c.operator.Close()
		if settings != nil {
			c.must(c.operator.SetSettings(t.Context(), settings))
		}
		c.ann, c.bob = c.addUser("ann"), c.addUser("bob")
		defer c.ann.client.Close()
		defer c.bob.client.Close()
		c.annsJob = c.ann.endedJob()

		// Bob's own calls bypass package client, which would validate and retry them.
		tls := tlsconf.ForHost(c.bob.certs.Client(), c.Addr(c.master.Host))
		var err error
		c.grpc, err = grpc.NewClient("passthrough:///"+c.master.GRPCAddr(), grpc.WithContextDialer(c.dial),
			grpc.WithTransportCredentials(credentials.NewTLS(tls)), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(4*rpc.MaxResponseBytes)))
		c.must(err)
		defer c.grpc.Close()
		c.http = &http.Transport{
			TLSClientConfig: tls, DisableCompression: true,
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return c.dial(ctx, addr) },
		}
		defer c.http.CloseIdleConnections()
		defer c.closeDrivers()
		scenario(c)
	})
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) dial(ctx context.Context, addr string) (net.Conn, error) {
	return c.Net.Host("client").Dial(ctx, addr)
}

// issue returns a certificate that outlasts the waits for a rate limit.
func (c *cluster) issue(role tlsconf.Role, host string) *tlsconf.Source {
	return testca.Load(c.t, c.ca.Issue(c.t, role, host, 30*24*time.Hour, c.Addr(host)))
}

func (c *cluster) startMaster() {
	keys := filepath.Join(c.t.TempDir(), "secrets.key")
	_, err := secretkeys.AddKey(keys)
	c.must(err)
	c.Tune = func(host string, cfg *masterd.Config, deps *masterd.Deps) {
		certs := c.issue(tlsconf.RoleMaster, host)
		deps.ServerTLS, deps.ClientTLS = certs.Server(), certs.Client()
		cfg.TokensRequired, cfg.SecretsKeyFile, cfg.Uploads.UserQuotaMiB = true, keys, quotaMiB
		cfg.Spark.Secret = sharedSecret
		cfg.Spark.RPC = masterd.SparkPort{Open: true, Number: config.DefaultSparkPort}
		cfg.Spark.REST = masterd.SparkPort{Open: true, Number: config.DefaultSparkRESTPort}
		cfg.Spark.Connect.Port = masterd.SparkPort{Open: true, Number: 15002}
		cfg.Spark.Connect.Servers.StartTimeout, cfg.Spark.Connect.Servers.Version = time.Second, "4.0"
	}
	c.StartMasters(1)
	c.master = c.Settled(20 * time.Second)
}

// startWorker adds a worker with room for all that a test submits. Without one, all work waits.
func (c *cluster) startWorker() {
	c.TuneWorker = func(host string, deps *workerd.Deps) {
		certs := c.issue(tlsconf.RoleWorker, host)
		deps.ServerTLS, deps.ClientTLS = certs.Server(), certs.Client()
	}
	c.StartWorkerOn("w1", workerd.Config{Cores: 1024, MemoryMiB: 1 << 20})
	c.AwaitWorkers(1, 20*time.Second)
}

func (c *cluster) connect(certs *tlsconf.Source, token model.Secret) *client.Client {
	cl, err := client.New(client.Config{Masters: []string{c.master.GRPCAddr()}, Dialer: c.dial, TLS: certs.Client(), Token: token})
	c.must(err)
	return cl
}

// unique returns a name that the cluster has not seen.
func (c *cluster) unique() string {
	c.serial++
	return fmt.Sprint("n", c.serial)
}

// stateBytes returns the size of the replicated state in memory.
func (c *cluster) stateBytes() int { return heapBytes(c.master.View()) }

func (c *cluster) snapshotBytes() int {
	data, err := c.master.Node.EncodeState()
	c.must(err)
	return len(data)
}

// logBytes returns the disk space of the Raft log.
func (c *cluster) logBytes() (bytes int) {
	c.must(filepath.Walk(filepath.Join(c.master.DataDir(), "raft"), func(_ string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if info.Name() == "snapshots" {
			return filepath.SkipDir
		}
		bytes += int(info.Sys().(*syscall.Stat_t).Blocks) * 512
		return nil
	}))
	return bytes
}

// user is a submitter. Its methods return the objects that requests refer to. Those that create one return an
// empty ID once the user's quota is full, so that the request is refused too.
type user struct {
	c           *cluster
	name        string
	token       model.Secret
	sparkSecret string
	certs       *tlsconf.Source
	client      *client.Client
}

func (c *cluster) addUser(name string) *user {
	token, err := model.NewBearer(rand.Reader)
	c.must(err)
	hash := model.HashBearer(token)
	c.must(c.operator.CreateToken(c.t.Context(), api.CreateTokenRequest{Name: name, Role: model.RoleSubmitter, Hash: hash}))
	u := &user{c: c, name: name, token: token, certs: c.issue(tlsconf.RoleClient, name)}
	u.sparkSecret = model.NewSparkSecret(sharedSecret, string(hash.ID()), hash[:]).Reveal()
	u.client = c.connect(u.certs, token)
	c.must(u.client.SetSecret(c.t.Context(), secretName, "value"))
	return u
}

// check fails the test for any error but a refusal.
func (u *user) check(err error) {
	u.c.t.Helper()
	if _, refused := errors.AsType[*model.RejectedError](err); !refused {
		u.c.must(err)
	}
}

// newApp submits a service.
func (u *user) newApp() (id, token string) { return u.register(testcluster.Sleepers(u.c.unique(), 1)) }

// register submits an application, and returns its ID and what Bob knows of its session token.
func (u *user) register(spec model.JobSpec) (id, token string) {
	resp, err := u.client.SubmitJob(u.c.t.Context(), spec)
	u.check(err)
	if u != u.c.bob {
		resp.Token = "guess"
	}
	return string(resp.Job), resp.Token.Reveal()
}

// app returns an active application, and submits one if there is none.
func (u *user) app() (id string) {
	u.c.master.View().ActiveApps(func(a *model.Job) bool {
		if a.Spec.User == u.name {
			id = string(a.ID)
		}
		return id == ""
	})
	if id == "" {
		id, _ = u.newApp()
	}
	return id
}

// driver is like app for a cluster-mode driver.
func (u *user) driver() (id string) {
	u.c.master.View().ActiveDrivers(func(d *model.Job) bool {
		if d.Spec.User == u.name {
			id = string(d.ID)
		}
		return id == ""
	})
	if id != "" {
		return id
	}
	spec := model.JobSpec{
		Name: u.c.unique(), Kind: model.KindDriver, Profile: model.Profile{Cores: 1, MemoryMiB: 64},
		ProcessSpec: testcluster.Sleepers("", 1).ProcessSpec,
	}
	resp, err := u.client.SubmitJob(u.c.t.Context(), spec)
	u.check(err)
	return string(resp.Job)
}

// largeJob returns a job with a large file. A request of a few bytes can start it again.
func (u *user) largeJob() model.JobSpec {
	spec := testcluster.Sleepers(u.c.unique(), 1)
	spec.Kind, spec.Completions = model.KindBatch, 1
	spec.Files = []model.File{{Name: "data", Mode: 0o600, Data: make([]byte, largeFileBytes)}}
	return spec
}

// endedJob submits and kills a largeJob.
func (u *user) endedJob() model.JobID {
	resp, err := u.client.SubmitJob(u.c.t.Context(), u.largeJob())
	u.check(err)
	if err == nil {
		u.c.must(u.client.KillJob(u.c.t.Context(), resp.Job, ""))
	}
	return resp.Job
}

// newSchedule schedules a largeJob and returns its name.
func (u *user) newSchedule() string {
	spec := u.largeJob()
	_, err := u.client.SetSchedule(u.c.t.Context(), api.SetScheduleRequest{Submission: spec, Cron: "0 0 1 7 *"})
	u.check(err)
	return spec.Name
}

// schedule is like app for the name of a schedule.
func (u *user) schedule() string {
	if names := u.schedules(); len(names) > 0 {
		return names[0]
	}
	return u.newSchedule()
}

func (u *user) schedules() (names []string) {
	u.c.master.View().Schedules(func(j *model.NamedJob) bool {
		if j.Key.Owner == u.name {
			names = append(names, j.Key.Name)
		}
		return true
	})
	return names
}

// makeRoom has the operator end all of the user's work, and delete his schedules and other secrets.
func (u *user) makeRoom() {
	c, ctx := u.c, u.c.t.Context()
	for _, name := range u.schedules() {
		c.must(c.operator.ChangeSchedule(ctx, api.ScheduleRef{User: u.name, Name: name}, model.ScheduleDelete))
	}
	c.master.View().ActiveDrivers(func(d *model.Job) bool {
		if d.Spec.User == u.name {
			c.must(c.operator.KillJob(ctx, d.ID, ""))
		}
		return true
	})
	c.master.View().ActiveApps(func(a *model.Job) bool {
		if a.Spec.User == u.name {
			c.must(c.operator.KillJob(ctx, a.ID, ""))
		}
		return true
	})
	c.master.View().Secrets(func(s *model.StoredSecret) bool {
		if s.Owner == u.name && s.Name != secretName {
			c.must(c.operator.DeleteSecrets(ctx, api.DeleteSecretsRequest{User: u.name, Name: s.Name}))
		}
		return true
	})
	c.closeDrivers()
}
