package client

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testca"
)

// openOffline opens a client that uses the TLS files in dir and cannot reach any master.
func openOffline(t *testing.T, dir string, log hclog.Logger) *Client {
	t.Helper()
	refuse := func(context.Context, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	c, err := Open(config.ClientConfig{Masters: []string{"m1:7070"}, TLS: config.TLS{Dir: dir}}, nil, log, refuse)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestOpen_ReloadsRenewedCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := testca.New(t)
		dir := a.Issue(t, tlsconf.RoleClient, "ann", time.Minute)
		c := openOffline(t, dir, nil)
		synctest.Wait()
		if err := errors.Join(os.RemoveAll(dir), os.Rename(a.Issue(t, tlsconf.RoleClient, "ann-renewed", time.Hour), dir)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * tlsconf.WatchInterval)
		if left := time.Until(tlsconf.LocalCert(c.cfg.TLS).NotAfter); left < time.Minute {
			t.Errorf("certificate expires in %s, want an hour", left)
		}
	})
}

func TestDriverSession_GivesUpOnExpiredCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output bytes.Buffer
		dir := testca.New(t).Issue(t, tlsconf.RoleClient, "ann", time.Minute)
		c := openOffline(t, dir, hclog.New(&hclog.LoggerOptions{Output: &output, Level: hclog.Warn}))
		d, err := c.OpenDriver(DriverConfig{App: "app-1", Handler: newRecorder()})
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		err = d.Run(within(t, 10*time.Minute))
		if took := time.Since(began); !errors.Is(err, model.ErrUnauthenticated) || took < time.Minute+lockedOutAfter {
			t.Errorf("after %s: %v; want ErrUnauthenticated %s after expiry", took, err, lockedOutAfter)
		}
		_ = c.Close() // stop the logger's writers
		if n := strings.Count(output.String(), "no session with a leader"); n != 3 {
			t.Errorf("%d warnings in three minutes:\n%s", n, &output)
		}
	})
}

func TestDriverFromEnv_NeedsTheIDOfADriver(t *testing.T) {
	for id, want := range map[string]bool{"driver-20261130061500-0003": true, "app-20261130061500-0003": false, "driver-3": false} {
		if got, _ := DriverFromEnv([]string{"HEARTH_DRIVER_ID=" + id, "HEARTH_DRIVER_ATTEMPT=1"}); (got != "") != want {
			t.Errorf("%s: got %q, want an ID: %t", id, got, want)
		}
	}
}
