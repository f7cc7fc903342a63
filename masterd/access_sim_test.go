package masterd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

// startWithTokens starts three masters that require tokens.
func startWithTokens(c *simCluster) (leader *simMaster, standbys []*simMaster) {
	c.t.Helper()
	c.conf = func(conf *Config) { conf.TokensRequired = true }
	for n := range c.dirs {
		c.start(n)
	}
	leader, _ = c.settled(time.Minute)
	for _, m := range c.ms {
		if m != leader {
			standbys = append(standbys, m)
		}
	}
	return leader, standbys
}

// audited counts the denied calls in a master's audit log.
func audited(m *simMaster) (lines int, calls int64) {
	for _, l := range m.fsm.View().Audit(0) {
		if l.Refused() {
			lines, calls = lines+1, calls+max(l.Count, 1)
		}
	}
	return lines, calls
}

// 100,000 denied calls add only a few log entries, yet every master counts them all.
func TestSimAudit_AggregatesDeniedCalls(t *testing.T) {
	const calls, during = 100_000, time.Minute
	simulateSeed(t, 1, func(t *testing.T, c *simCluster) {
		leader, standbys := startWithTokens(c)
		before, _ := leader.StateHash()
		for i := range calls {
			m := c.ms[i%len(c.ms)]
			object := "app-20261130061500-0001"
			if i%2 == 0 {
				object = fmt.Sprintf("app-%d", i)
			}
			m.access.Note(model.AuditLine{Principal: "eve", From: "192.0.2.7", Action: "kill app", Object: object, Outcome: model.AuditRefused, Reason: "no token", Count: 1})
			if i%1000 == 0 {
				time.Sleep(during / (calls / 1000))
			}
		}
		c.until("each call is counted on each master", 5*time.Minute, func() error {
			for _, m := range c.ms {
				if _, n := audited(m); n != calls {
					return fmt.Errorf("%s counts %d", m.host, n)
				}
			}
			return nil
		})
		c.agree()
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
	simulate(t, func(t *testing.T, c *simCluster) {
		_, standbys := startWithTokens(c)
		cl := c.client(standbys[0])
		defer func() { _ = cl.Close() }()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := cl.KillApp(ctx, "app-20261130061500-0001", ""); !errors.Is(err, model.ErrUnauthenticated) {
			t.Fatalf("a call without a token: %v", err)
		}
		c.until("denial replicated to all masters", 2*time.Second, func() error {
			for _, m := range c.ms {
				if lines, _ := audited(m); lines != 1 {
					return fmt.Errorf("%s has %d lines", m.host, lines)
				}
			}
			return nil
		})
		l := c.ms[0].fsm.View().Audit(1)[0]
		if l.Action != "kill app" || l.Object != "app-20261130061500-0001" || l.From == "" || !strings.Contains(l.Reason, "token") {
			t.Errorf("unexpected audit event %+v", l)
		}
	})
}

// secretIn reads the initial operator token from a data directory.
func secretIn(dir string) (model.Secret, error) {
	text, err := os.ReadFile(filepath.Join(dir, FirstTokenFile))
	if err != nil {
		return "", err
	}
	return model.ParseBearer(strings.TrimSpace(string(text)))
}

// An operator token exists after the first start and is recreated when the last one is revoked.
func TestSimFirstToken_RecreatedAfterRevocation(t *testing.T) {
	simulateSeed(t, 1, func(t *testing.T, c *simCluster) {
		leader, _ := startWithTokens(c)
		if v, err := leader.views.Cluster(model.Reader{Role: model.RoleOperator}); err != nil || v.Access != model.AccessToken {
			t.Errorf("access mode = %q, %v, want %q", v.Access, err, model.AccessToken)
		}
		opens := func() (model.Secret, error) {
			for n, dir := range c.dirs {
				secret, err := secretIn(dir)
				if err != nil {
					continue
				}
				tok, err := c.ms[n].access.Token(t.Context(), model.HashBearer(secret))
				if err == nil && tok.Role == model.RoleOperator {
					info, err := os.Stat(filepath.Join(dir, FirstTokenFile))
					if err != nil || info.Mode().Perm() != 0o600 {
						return "", fmt.Errorf("token file: %v, %w", info.Mode(), err)
					}
					return secret, nil
				}
			}
			return "", errors.New("no operator token in any data directory")
		}
		var first model.Secret
		c.until("initial operator token", 5*time.Second, func() (err error) { first, err = opens(); return err })
		call := rpc.CallInfo{RequestID: "revoke-1", Base: leader.fsm.View().Index() - 1, Principal: "root"}
		if err := leader.services.Access.RevokeToken(t.Context(), call, model.HashBearer(first).ID()); err != nil {
			t.Fatal(err)
		}
		if _, err := opens(); err == nil {
			t.Fatal("revoked token is still accepted")
		}
		var second model.Secret
		c.until("replacement token", firstTokenInterval+5*time.Second, func() (err error) { second, err = opens(); return err })
		if second == first {
			t.Error("the revoked secret was made valid again")
		}
		// A new leader creates no token while a valid one exists.
		n := 0
		leader.fsm.View().Tokens(func(*model.Token) bool { n++; return true })
		if err := leader.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		c.settled(time.Minute)
		time.Sleep(2 * firstTokenInterval)
		got := 0
		c.ms[0].fsm.View().Tokens(func(*model.Token) bool { got++; return true })
		if got != n {
			t.Errorf("%d tokens after a change of leader, %d before", got, n)
		}
	})
}

// A standby accepts a token right after its creation and rejects unknown and expired ones.
func TestSimToken_ValidOnStandbysImmediately(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		leader, standbys := startWithTokens(c)
		hash := model.HashBearer("any")
		call := rpc.CallInfo{RequestID: "create-1", Base: leader.fsm.View().Index() - 1, Principal: "root"}
		req := model.CreateTokenRequest{Name: "ann", Role: model.RoleViewer, Hash: hash, LifetimeMs: 60_000}
		if err := leader.services.Access.CreateToken(t.Context(), call, req); err != nil {
			t.Fatal(err)
		}
		for _, m := range standbys {
			began := time.Now()
			if _, err := m.access.Token(t.Context(), hash); err != nil {
				t.Errorf("%s, %s after creation: %v", m.host, time.Since(began), err)
			}
			began = time.Now()
			if _, err := m.access.Token(t.Context(), model.HashBearer("another")); !errors.Is(err, model.ErrNotFound) || time.Since(began) > time.Second/2 {
				t.Errorf("%s: an unknown token: %v after %s", m.host, err, time.Since(began))
			}
		}
		time.Sleep(time.Minute + 5*time.Second) // the cluster clock also advances while idle
		for _, m := range c.ms {
			if _, err := m.access.Token(t.Context(), hash); !errors.Is(err, model.ErrNotFound) {
				t.Errorf("%s: an expired token: %v", m.host, err)
			}
		}
	})
}

// After an outage, heartbeats reach a standby seconds before the entries that it has missed.
func TestSimToken_NotRejectedByRestartedStandby(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		leader, standbys := startWithTokens(c)
		n := slices.Index(c.ms, standbys[0])
		c.halt(standbys[0])
		hash := model.HashBearer("any")
		call := rpc.CallInfo{RequestID: "create-1", Base: leader.fsm.View().Index() - 1, Principal: "root"}
		req := model.CreateTokenRequest{Name: "ann", Role: model.RoleViewer, Hash: hash}
		if err := leader.services.Access.CreateToken(t.Context(), call, req); err != nil {
			t.Fatal(err)
		}
		time.Sleep(12 * time.Second) // the leader's replication backs off
		m := c.start(n)
		c.until("the standby accepts the token", time.Minute, func() error {
			_, err := m.access.Token(t.Context(), hash)
			if err != nil && !errors.Is(err, model.ErrUnavailable) {
				t.Fatalf("got %v, want the token or %v", err, model.ErrUnavailable)
			}
			return err
		})
	})
}
