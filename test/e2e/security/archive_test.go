//go:build e2e

package security

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/test/support/testtier"
)

// outliveMachines runs work, calls beforeDrain, removes the worker and the leader, and reads the logs.
func outliveMachines(t *testing.T, c *e2e.Cluster, beforeDrain func()) {
	ann, bob := c.CreateToken(t, model.RoleSubmitter, "ann"), c.CreateToken(t, model.RoleSubmitter, "bob")
	app := c.As(t, ann, "submit", "--", "sh", "-c", "seq 200000; echo complaint >&2").App(t)
	c.AwaitEnded(t, app, e2e.CommandTimeout)
	beforeDrain()
	c.Run(t, "worker", "drain", "--wait", "--timeout", "1m", c.Workers[0].ID).WantCode(t, 0)
	e2e.KillMasters(t, []*e2e.Node{c.Workers[0], c.Leader(t)})
	c.Leader(t)
	if got := c.As(t, ann, "logs", string(app)).WantCode(t, 0).WantStderr(t, "complaint").Stdout; got != e2e.Numbers(200000) {
		t.Errorf("got %d bytes: %s", len(got), e2e.Clip(got))
	}
	if got := c.As(t, bob, "logs", string(app)).WantStderr(t, "may read").Stdout; got != "" {
		t.Errorf("bob reads %s", e2e.Clip(got))
	}
}

func TestArchive_LogsOutliveMachines(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	outliveMachines(t, e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 4}), func() {})
}

// startSeaweedFS returns a client of a new S3 service that requires this key.
func startSeaweedFS(t *testing.T, id, secret string) *minio.Client {
	weed, dir := e2e.RunInstaller(t, "tools/install-seaweedfs.sh"), t.TempDir()
	identities := filepath.Join(dir, "s3.json")
	os.WriteFile(identities, fmt.Appendf(nil,
		`{"identities": [{"name": "hearth", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Admin"]}]}`, id, secret), 0o600)
	argv := []string{
		weed, "-logdir=" + dir, "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.peers=none",
		"-master.volumeSizeLimitMB=16", "-volume.max=32", "-s3", "-s3.config=" + identities, "-s3.port.iceberg=0",
	}
	var ports []net.Listener // it cannot report kernel-assigned ports
	for _, service := range []string{"s3", "master", "volume", "filer"} {
		for _, flag := range []string{"port", "port.grpc"} {
			l := testport.Listen(t)
			ports, argv = append(ports, l), append(argv, fmt.Sprintf("-%s.%s=%d", service, flag, l.Addr().(*net.TCPAddr).Port))
		}
	}
	for _, l := range ports {
		l.Close()
	}
	server := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	var log strings.Builder
	server.Dir, server.Stderr = dir, &log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if server.Wait(); t.Failed() {
			t.Log("SeaweedFS:", e2e.Clip(log.String()))
		}
	})
	s3, err := minio.New(ports[0].Addr().String(), &minio.Options{Creds: credentials.NewStaticV4(id, secret, "")})
	if err != nil {
		t.Fatal(err)
	}
	e2e.Eventually(t, time.Minute, "SeaweedFS has the bucket", func() string {
		if err := s3.MakeBucket(t.Context(), "logs", minio.MakeBucketOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})
	return s3
}

func TestArchive_SeaweedFS(t *testing.T) {
	testtier.Long(t)
	t.Setenv(e2e.SecureVariable, "1")
	t.Setenv("AWS_ACCESS_KEY_ID", "hearth")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "right")
	s3 := startSeaweedFS(t, "hearth", "right")
	const expired = "prod/app-20200101000000-0000/0-0.0-1.end.1.1.0000000000000000.0000000000000000.stdout.gz"
	for _, name := range []string{expired, "prod/foreign"} {
		if _, err := s3.PutObject(t.Context(), "logs", name, strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 4})
	useKey := func(secret string) {
		t.Setenv("AWS_SECRET_ACCESS_KEY", secret)
		for _, m := range c.Masters {
			c.RestartWith(t, m, e2e.Key("archive.store", "s3://logs/prod"), e2e.Key("archive.s3_endpoint", s3.EndpointURL().String()))
		}
		c.RefreshClient(t)
	}
	useKey("wrong")
	outliveMachines(t, c, func() {
		e2e.Eventually(t, time.Minute, "an alarm names the cause", func() string {
			if alarms := fmt.Sprint(c.Status(t).Alarms); !strings.Contains(alarms, "signature") {
				return alarms
			}
			return ""
		})
		c.Run(t, "worker", "drain", "--wait", "--timeout", "5s", c.Workers[0].ID).WantStderr(t, "not yet complete", "not archived")
		useKey("right")
	})
	e2e.Eventually(t, time.Minute, "the expired log is deleted", func() string {
		if _, err := s3.StatObject(t.Context(), "logs", expired, minio.StatObjectOptions{}); err == nil {
			return "it exists"
		}
		return ""
	})
	if _, err := s3.StatObject(t.Context(), "logs", "prod/foreign", minio.StatObjectOptions{}); err != nil {
		t.Errorf("an object that is not the archive's: %v", err)
	}
	if own, _ := filepath.Glob(filepath.Join(c.Dir, "*/archive")); len(own) > 0 {
		t.Errorf("the masters have copies in %q", own)
	}
}
