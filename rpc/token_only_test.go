package rpc

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestAuthorize_WithoutCertificateOnlyTheTokenCounts(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	master := newPKI(t, "prod").issue(tlsconf.RoleMaster, "m1")
	anonymous := master.Client()
	anonymous.GetClientCertificate = nil
	forwarded := []string{auth.HeaderForwarded, "1", auth.HeaderCallerRole, "client"}
	tokens := map[string]model.Secret{
		"v": bearerFor(t, "viewer"), "s": bearerFor(t, "submitter"), "o": bearerFor(t, "operator"),
		"no token": "", "unknown token": bearerFor(t, "eve"),
		"submission ID": model.SubmissionID("driver-20261130061500-0003", model.Secret(strings.Repeat("1", 39))),
	}
	want := parsePolicy()
	for _, name := range []string{"Cluster/FinishApp", "Cluster/SetTargets", "DriverSessions/Session"} {
		want[name] = []string{"s", "o"} // a viewer's token alone must not reach the Raft log
	}
	// During a rolling restart, a standby can require tokens before the leader does.
	for _, required := range []bool{true, false} {
		cfg := ServerConfig{TLS: tlsconf.Optional(master.Server()), Access: newFakePolicy(t, required)}
		s, _ := serve(t, cfg, allServices(&fakeServices{}))
		for who, token := range tokens {
			direct := dial(t, s.Addr().String(), DialConfig{TLS: anonymous, Token: token})
			standby := dial(t, s.Addr().String(), DialConfig{TLS: master.Client(), Token: token})
			eachMethod(func(name string, m grpc.MethodInfo) {
				// Only drivers serve the method that checks an executor's secret.
				may := slices.Contains(want[strings.TrimPrefix(name, "/hearth.cluster.v1.")], who) || methodTable()[name].rule.ExecutorSecret
				if got := call(t.Context(), t, direct, name, m); got != may {
					t.Errorf("%s called by %s: allowed = %t, want %t", name, who, got, may)
				}
				if got := call(metadata.AppendToOutgoingContext(t.Context(), forwarded...), t, standby, name, m); got != may {
					t.Errorf("%s forwarded for %s: allowed = %t, want %t", name, who, got, may)
				}
			})
			for _, claim := range [][]string{forwarded, {auth.HeaderGateway, "1"}, {auth.HeaderCallerFrom, "192.0.2.1"}} {
				_, err := ClusterClient(direct).Staleness(metadata.AppendToOutgoingContext(t.Context(), claim...))
				if !errors.Is(err, model.ErrRejected) {
					t.Errorf("%s claims %q: got %v, want ErrRejected", who, claim, err)
				}
			}
		}
	}
}

func TestDial_ExplainsMissingTLSOrCertificate(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	master := newPKI(t, "prod").issue(tlsconf.RoleMaster, "m1")
	s, _ := serve(t, ServerConfig{TLS: master.Server()}, allServices(&fakeServices{}))
	anonymous := master.Client()
	anonymous.GetClientCertificate = nil
	for want, cfg := range map[string]DialConfig{"hearth login": {}, "requires a client certificate": {TLS: anonymous}} {
		_, err := ClusterClient(dial(t, s.Addr().String(), cfg)).Staleness(testContext(t))
		if err == nil || !strings.Contains(err.Error(), want) || tlsconf.Misconfigured(err) == nil {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
}
