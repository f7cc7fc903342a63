package tlsconf

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/support/testtier"
)

// driverFiles writes a driver attempt's TLS files, as a worker does.
func driverFiles(t *testing.T, trusted []byte, cluster, name, secret string) Files {
	t.Helper()
	cert, key, err := DriverPair(cluster, name, secret)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	f := Files{CAFile: filepath.Join(dir, "ca.pem"), CertFile: filepath.Join(dir, "cert.pem"), KeyFile: filepath.Join(dir, "key.pem")}
	for path, data := range map[string][]byte{f.CAFile: trusted, f.CertFile: cert, f.KeyFile: key} {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

const attemptName = "driver-20261130061500-0003.2"

func TestDrivers_AuthenticatesBySecret(t *testing.T) {
	testtier.Real(t)
	ours, theirs := newAuthority(t, "ours"), newAuthority(t, "theirs")
	past, hour := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	issue := func(a *authority, id Identity) *Source { return load(t, a.issue(t, t.TempDir(), "m1", id, past, hour)) }
	master := issue(ours, Identity{"prod", RoleMaster, "m1"})
	worker := issue(ours, Identity{"prod", RoleWorker, "w1"})
	attempt := func(cluster, name, secret string) *Source {
		return load(t, driverFiles(t, worker.Authorities(), cluster, name, secret))
	}
	server := Drivers(master.Server(), func(name string) (string, bool) {
		return "secret of 2", name == attemptName
	})
	for _, test := range []struct {
		name   string
		client *Source
		want   error
	}{
		{"valid attempt", attempt("prod", attemptName, "secret of 2"), nil},
		{"wrong secret", attempt("prod", attemptName, "secret of 1"), ErrUnknownDriver},
		{"unknown attempt", attempt("prod", "driver-20261130061500-0003.1", "secret of 2"), ErrUnknownDriver},
		{"wrong cluster", attempt("test", attemptName, "secret of 2"), ErrWrongCluster},
		{"CA-signed driver certificate", issue(ours, Identity{"prod", RoleDriver, attemptName}), ErrUnknownDriver},
		{"a client", issue(ours, Identity{"prod", RoleClient, "ann"}), nil},
		{"a client from another CA", issue(theirs, Identity{"prod", RoleClient, "ann"}), ErrUnknownAuthority},
	} {
		t.Run(test.name, func(t *testing.T) {
			if got, _ := handshake(t, server, test.client.trusting(), "m1"); !errors.Is(got, test.want) {
				t.Errorf("server error = %v, want %v", got, test.want)
			}
		})
	}
	good := attempt("prod", attemptName, "secret of 2")
	t.Run("driver verifies masters", func(t *testing.T) {
		if _, err := handshake(t, server, Only(good.Client(), RoleMaster), "m1"); err != nil {
			t.Error(err)
		}
		other := issue(theirs, Identity{"prod", RoleMaster, "m1"})
		if _, err := handshake(t, other.trustingServer(), Only(good.Client(), RoleMaster), "m1"); !errors.Is(err, ErrUnknownAuthority) {
			t.Errorf("master from another CA: %v, want ErrUnknownAuthority", err)
		}
	})
	t.Run("other listeners reject drivers", func(t *testing.T) {
		if got, _ := handshake(t, worker.Server(), good.trusting(), "m1"); !errors.Is(got, ErrUnknownAuthority) {
			t.Errorf("server error = %v, want ErrUnknownAuthority", got)
		}
		named := issue(ours, Identity{"prod", RoleDriver, attemptName})
		if got, _ := handshake(t, worker.Server(), named.trusting(), "m1"); !errors.Is(got, ErrWrongRole) {
			t.Errorf("CA-signed driver certificate: %v, want ErrWrongRole", got)
		}
	})
	t.Run("daemon rejects a driver certificate", func(t *testing.T) {
		if err := good.Require(RoleMaster); err == nil {
			t.Error("Require(RoleMaster) succeeded")
		}
	})
}

func TestIdentity_DriverRoleNotIssuable(t *testing.T) {
	if err := (Identity{"prod", RoleDriver, "x"}).Validate(); err == nil {
		t.Error("Validate accepted the driver role")
	}
}

func TestDriverPair_RejectsInvalidInput(t *testing.T) {
	for _, bad := range [][3]string{{"prod", attemptName, ""}, {"prod", "", "s"}, {"", attemptName, "s"}, {"prod", "a/b", "s"}} {
		if _, _, err := DriverPair(bad[0], bad[1], bad[2]); err == nil {
			t.Errorf("%q: no error", bad)
		}
	}
}
