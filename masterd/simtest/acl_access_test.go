package simtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/masterd"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/test/testcluster"
)

// firstTokenInterval is how often the leader checks that an operator token exists.
const firstTokenInterval = time.Minute

// startWithTokens starts three masters that require tokens.
func startWithTokens(c *testcluster.Cluster) (leader *testcluster.Master, standbys []*testcluster.Master) {
	c.Tune = func(_ string, cfg *masterd.Config, _ *masterd.Deps) { cfg.TokensRequired = true }
	c.StartMasters(3)
	leader = c.Settled(time.Minute)
	return leader, c.Masters(leader)
}

// audited counts the denied calls in a master's audit log.
func audited(m *testcluster.Master) (lines int, calls int64) {
	for _, l := range m.View().Audit(0) {
		if l.Refused() {
			lines, calls = lines+1, calls+max(l.Count, 1)
		}
	}
	return lines, calls
}

// 100,000 denied calls add only a few log entries, yet every master counts them all.
func TestSimAudit_AggregatesDeniedCalls(t *testing.T) {
	const calls, during = 100_000, time.Minute
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader, standbys := startWithTokens(c)
		before, _ := leader.StateHash()
		for i := range calls {
			m := c.Master(i % c.Expect)
			object := "app-20261130061500-0001"
			if i%2 == 0 {
				object = fmt.Sprintf("app-%d", i)
			}
			m.Access.Note(model.AuditLine{
				Principal: "eve", From: "192.0.2.7", Action: "kill job", Object: object,
				Outcome: model.AuditRefused, Reason: "no token", Count: 1,
			})
			if i%1000 == 0 {
				time.Sleep(during / (calls / 1000))
			}
		}
		c.Until("each call is counted on each master", 5*time.Minute, func() error {
			for _, m := range c.Masters() {
				if _, n := audited(m); n != calls {
					return fmt.Errorf("%s counts %d", m.Host, n)
				}
			}
			return nil
		})
		c.Agree()
		after, _ := leader.StateHash()
		lines, _ := audited(leader)
		t.Logf("%d refused calls: %d entries, %d audit lines, standbys %d", calls, after-before, lines, len(standbys))
		// Each of three masters writes at 0, 1, 3, 7, 15, 31, 63 s and then each minute.
		if after-before > 30 || lines > 1000 {
			t.Errorf("%d entries and %d lines were written", after-before, lines)
		}
	})
}

func TestSimAudit_DenialReplicatesPromptly(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		_, standbys := startWithTokens(c)
		cl := c.Client(standbys[0])
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := cl.KillJob(ctx, "app-20261130061500-0001", ""); !errors.Is(err, model.ErrUnauthenticated) {
			t.Fatalf("a call without a token: %v", err)
		}
		c.Until("denial replicated to all masters", 2*time.Second, func() error {
			for _, m := range c.Masters() {
				if lines, _ := audited(m); lines != 1 {
					return fmt.Errorf("%s has %d lines", m.Host, lines)
				}
			}
			return nil
		})
		l := c.Master(0).View().Audit(1)[0]
		// A master does not read the request of an unauthenticated caller.
		if l.Action != "kill job" || l.Object != "" || l.From == "" || !strings.Contains(l.Reason, "token") {
			t.Errorf("unexpected audit event %+v", l)
		}
	})
}

// secretIn reads the initial operator token from a data directory.
func secretIn(dir string) (model.Secret, error) {
	text, err := os.ReadFile(filepath.Join(dir, masterd.FirstTokenFile))
	if err != nil {
		return "", err
	}
	return model.ParseBearer(strings.TrimSpace(string(text)))
}

// An operator token exists after the first start and is recreated when the last one is revoked.
func TestSimFirstToken_RecreatedAfterRevocation(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		leader, _ := startWithTokens(c)
		if v, err := leader.Views.Cluster(api.Reader{Role: model.RoleOperator}); err != nil || v.Access != api.AccessToken {
			t.Errorf("access mode = %q, %v, want %q", v.Access, err, api.AccessToken)
		}
		opens := func() (model.Secret, error) {
			for _, m := range c.Masters() {
				dir := m.DataDir()
				secret, err := secretIn(dir)
				if err != nil {
					continue
				}
				tok, err := m.Access.Token(t.Context(), model.HashBearer(secret))
				if err == nil && tok.Role == model.RoleOperator {
					info, err := os.Stat(filepath.Join(dir, masterd.FirstTokenFile))
					if err != nil || info.Mode().Perm() != 0o600 {
						return "", fmt.Errorf("token file: %v, %w", info.Mode(), err)
					}
					return secret, nil
				}
			}
			return "", errors.New("no operator token in any data directory")
		}
		var first model.Secret
		c.Until("initial operator token", 5*time.Second, func() (err error) { first, err = opens(); return err })
		call := rpc.CallInfo{RequestID: "revoke-1", Base: leader.View().Index() - 1, Principal: "root"}
		if err := leader.Services.Access.RevokeToken(t.Context(), call, model.HashBearer(first).ID()); err != nil {
			t.Fatal(err)
		}
		if _, err := opens(); err == nil {
			t.Fatal("revoked token is still accepted")
		}
		var second model.Secret
		c.Until("replacement token", firstTokenInterval+5*time.Second, func() (err error) { second, err = opens(); return err })
		if second == first {
			t.Error("the revoked secret was made valid again")
		}
		// A new leader creates no token while a valid one exists.
		n := 0
		leader.View().Tokens(func(*model.Token) bool { n++; return true })
		if err := leader.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		c.Settled(time.Minute)
		time.Sleep(2 * firstTokenInterval)
		got := 0
		c.Master(0).View().Tokens(func(*model.Token) bool { got++; return true })
		if got != n {
			t.Errorf("%d tokens after a change of leader, %d before", got, n)
		}
	})
}

// A standby accepts a token right after its creation and rejects unknown and expired ones.
func TestSimToken_ValidOnStandbysImmediately(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, standbys := startWithTokens(c)
		hash := model.HashBearer("any")
		call := rpc.CallInfo{RequestID: "create-1", Base: leader.View().Index() - 1, Principal: "root"}
		req := api.CreateTokenRequest{Name: "ann", Role: model.RoleViewer, Hash: hash, LifetimeMs: 60_000}
		if err := leader.Services.Access.CreateToken(t.Context(), call, req); err != nil {
			t.Fatal(err)
		}
		for _, m := range standbys {
			began := time.Now()
			if _, err := m.Access.Token(t.Context(), hash); err != nil {
				t.Errorf("%s, %s after creation: %v", m.Host, time.Since(began), err)
			}
			began = time.Now()
			if _, err := m.Access.Token(t.Context(), model.HashBearer("another")); !errors.Is(err, model.ErrNotFound) || time.Since(began) > time.Second/2 {
				t.Errorf("%s: an unknown token: %v after %s", m.Host, err, time.Since(began))
			}
		}
		time.Sleep(time.Minute + 5*time.Second) // the cluster clock also advances while idle
		for _, m := range c.Masters() {
			if _, err := m.Access.Token(t.Context(), hash); !errors.Is(err, model.ErrNotFound) {
				t.Errorf("%s: an expired token: %v", m.Host, err)
			}
		}
	})
}

// After an outage, heartbeats reach a standby seconds before the entries that it has missed.
func TestSimToken_NotRejectedByRestartedStandby(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		leader, standbys := startWithTokens(c)
		m := standbys[0]
		c.StopMaster(m)
		hash := model.HashBearer("any")
		call := rpc.CallInfo{RequestID: "create-1", Base: leader.View().Index() - 1, Principal: "root"}
		req := api.CreateTokenRequest{Name: "ann", Role: model.RoleViewer, Hash: hash}
		if err := leader.Services.Access.CreateToken(t.Context(), call, req); err != nil {
			t.Fatal(err)
		}
		time.Sleep(12 * time.Second) // the leader's replication backs off
		c.RestartMaster(m)
		c.Until("the standby accepts the token", time.Minute, func() error {
			_, err := m.Access.Token(t.Context(), hash)
			if err != nil && !errors.Is(err, model.ErrUnavailable) {
				t.Fatalf("got %v, want the token or %v", err, model.ErrUnavailable)
			}
			return err
		})
	})
}
