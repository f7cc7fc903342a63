package rpc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/support/testtier"
)

// eachMethod visits every registered method.
func eachMethod(visit func(name string, m grpc.MethodInfo)) {
	s := NewServer(ServerConfig{}, allServices(&fakeServices{}))
	defer s.grpc.Stop()
	for service, info := range s.grpc.GetServiceInfo() {
		for _, m := range info.Methods {
			visit("/"+service+"/"+m.Name, m)
		}
	}
}

// call sends an empty request and reports whether it was authorized.
func call(ctx context.Context, t testing.TB, c *Conn, name string, m grpc.MethodInfo) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	var err error
	if m.IsClientStream || m.IsServerStream {
		var st grpc.ClientStream
		st, err = c.cc.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: m.IsClientStream}, name)
		if err == nil {
			_ = st.SendMsg(&pb.Empty{}) // RecvMsg reports the error
			if m.IsClientStream {
				_ = st.CloseSend()
			}
			err = st.RecvMsg(&pb.Empty{})
		}
	} else {
		err = c.cc.Invoke(ctx, name, &pb.Empty{}, &pb.Empty{})
	}
	err = fromStatus(err)
	if errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%s timed out: %v", name, err)
	}
	return !errors.Is(err, model.ErrUnauthenticated) && !errors.Is(err, model.ErrRejected) && !errors.Is(err, model.ErrUnavailable)
}

// policy lists the callers allowed for each method, independently of the method table:
//
//   - m, w, c: master, worker or client certificate without a token
//   - v, s, o: client with a viewer, submitter or operator token
//   - C: client without a token, on a server where tokens are optional
//   - d: current attempt of a cluster-mode driver
const policy = `
Cluster/Staleness            m w c v s o C  d
Cluster/AwaitLeader          m w c v s o C  d
Cluster/Status               m w   v s o C  d
Cluster/Jobs                 m     v s o C  d
Cluster/Job                  m     v s o C  d
Cluster/WaitJob              m     v s o C  d
Cluster/Workers              m     v s o C  d
Cluster/Settings             m     v s o C  d
Cluster/RaftServers          m     v s o C
Cluster/GossipMembers        m     v s o C
Cluster/GossipKeys           m     v s o C
Cluster/ChangeGossipKeys     m         o C
Cluster/ReadLog              m     v s o C  d
Cluster/SubmitJob            m       s o C  d
Cluster/KillJob              m       s o C  d
Cluster/KillDrivers          m         o C
Cluster/KillExecutors        m       s o C  d
Cluster/KillJobs             m       s o C  d
Cluster/FinishApp            m   c v s o C  d
Cluster/SetTargets           m   c v s o C  d
Cluster/DrainWorkers         m         o C
Cluster/UndrainWorkers       m         o C
Cluster/SetSettings          m         o C
Cluster/RemoveMaster         m         o C
Cluster/FinalizeUpgrade      m         o C
Cluster/TransferLeadership   m         o C
Access/CreateToken           m         o C
Access/RevokeToken           m         o C
Access/EndSessions           m     v s o C
Access/Tokens                m         o C
Access/RemoveUser            m         o C
Access/UnpurgedWorkers       m         o C
Access/SparkSecret           m       s o C
Access/Audit                 m         o C
Access/RecordAudit           m
Access/SignIn                m
Access/LinkUser              m         o C
Access/SetSecret             m       s o C
Access/DeleteSecrets         m       s o C
Access/Secrets               m       s o C
Access/RekeySecrets          m         o C
Access/ProcessSecrets          w
Schedules/SetSchedule        m       s o C
Schedules/ChangeSchedule     m       s o C
Schedules/RunSchedule        m       s o C
Schedules/RunScheduleFor     m       s o C
Schedules/PlanScheduleRun    m       s o C
Schedules/Schedules          m     v s o C
Schedules/Schedule           m     v s o C
Submissions/Rerun            m       s o C
Submissions/ReadSubmission   m     v s o C
Webhooks/SetWebhook          m         o C
Webhooks/DeleteWebhook       m         o C
Webhooks/TestWebhook         m         o C
Webhooks/Webhooks            m     v s o C
Explain/Why                  m     v s o C  d
Explain/Queues               m     v s o C  d
Explain/Usage                m     v s o C  d
Snapshots/SaveSnapshot       m         o C
Snapshots/RestoreSnapshot    m         o C
Uploads/Upload               m       s o C  d
Uploads/CommitUpload         m       s o C  d
Uploads/Download               w
Uploads/ReplicateUpload      m
Uploads/ReadUpload           m
Archive/ArchiveLogs            w
Archive/PutObjects           m
Archive/GetObject            m
Archive/ListObjects          m
Archive/ListChanges          m
UserServers/StartConnectServer m       s o C
UserServers/ConnectServers     m     v s o C
UserServers/StartHistoryServer m
UserServers/ReadEventLog         w
WorkerSessions/Session         w
DriverSessions/Session       m   c v s o C  d
Peer/Promise                 m
Peer/PeerStats               m
Peer/ReportHash              m
Peer/SignHash                m
Peer/LeaderGone              m
Peer/Authenticate            m
Peer/RequireFeatureLevel     m
Peer/Samples                 m
Peer/Series                  m
Worker/CheckDirectory        m
Worker/Identify              m
Worker/ReadLog               m
Executors/Session            m w c v s o C  d

/grpc.health.v1.Health/Check                                     m w v s o C d
/grpc.health.v1.Health/List                                      m w v s o C d
/grpc.health.v1.Health/Watch                                     m w v s o C d
/grpc.reflection.v1.ServerReflection/ServerReflectionInfo        m w v s o C d
/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo   m w v s o C d
`

// parsePolicy returns the allowed callers by method.
func parsePolicy() map[string][]string {
	out := map[string][]string{}
	for line := range strings.Lines(policy) {
		if f := strings.Fields(line); len(f) > 0 {
			out[f[0]] = f[1:]
		}
	}
	return out
}

func TestAuthorize_EveryCallerAndMethod(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	p, stranger := newPKI(t, "prod"), newPKI(t, "staging")
	server := p.issue(tlsconf.RoleMaster, "m1")
	required, optional := newFakePolicy(t, true), newFakePolicy(t, false)
	attempt, over := "driver-20261130061500-0003.2", "driver-20261130061500-0003.1"
	required.drivers = map[string]string{attempt: "ann"}
	strict, _ := serve(t, ServerConfig{TLS: tlsconf.Drivers(server.Server(), attempts), Access: required}, allServices(&fakeServices{}))
	open, _ := serve(t, ServerConfig{TLS: server.Server(), Access: optional}, allServices(&fakeServices{}))
	client := p.issue(tlsconf.RoleClient, "ann")
	to := func(s *Server, src *tlsconf.Source, token model.Secret) *Conn {
		return dial(t, s.Addr().String(), DialConfig{TLS: src.Client(), Token: token})
	}
	gateway := DialConfig{TLS: server.Client(), Gateway: true}
	callers := map[string]*Conn{
		"m": to(strict, p.issue(tlsconf.RoleMaster, "m2"), ""),
		"w": to(strict, p.issue(tlsconf.RoleWorker, "w1"), ""),
		"c": to(strict, client, ""),
		"v": to(strict, client, bearerFor(t, "viewer")),
		"s": to(strict, client, bearerFor(t, "submitter")),
		"o": to(strict, client, bearerFor(t, "operator")),
		"C": to(open, client, ""),
		"d": to(strict, p.driver(attempt, attempt), ""),
		// A Spark client without a token gets nothing from the certificate of the gateway's master.
		"gateway, tokens required": dial(t, strict.Addr().String(), gateway),
		"gateway, tokens optional": dial(t, open.Addr().String(), gateway),
		// Invalid credentials.
		"attempt that is over":         to(strict, p.driver(over, over), ""),
		"attempt with another secret":  to(strict, p.driver(attempt, over), ""),
		"driver where none are let in": to(open, p.driver(attempt, attempt), ""),
		"other cluster":                to(open, stranger.issue(tlsconf.RoleMaster, "m1"), ""),
		"unknown token":                to(strict, client, bearerFor(t, "eve")),
		"wrong name":                   dial(t, strings.Replace(open.Addr().String(), "127.0.0.1", "localhost", 1), DialConfig{TLS: client.Client()}),
		"plain":                        dial(t, open.Addr().String(), DialConfig{}),
	}
	want, seen := parsePolicy(), map[string]bool{}
	eachMethod(func(name string, m grpc.MethodInfo) {
		short := strings.TrimPrefix(name, "/hearth.cluster.v1.")
		seen[short] = true
		allowed, ok := want[short]
		if !ok {
			t.Errorf("%s is missing from the expected policy", short)
		}
		for who, conn := range callers {
			may := slices.Contains(allowed, who)
			if who == "unknown token" { // methods that need no token ignore it
				may = slices.Contains(allowed, "c")
			}
			if tokens, ok := strings.CutPrefix(who, "gateway, tokens "); ok {
				may = slices.Contains(allowed, map[string]string{"required": "c", "optional": "s"}[tokens])
			}
			if who == "attempt that is over" { // passes the handshake to get a clear error; see tlsconf.Drivers
				may = methodTable()[name].rule.ExecutorSecret
			}
			if got := call(t.Context(), t, conn, name, m); got != may {
				t.Errorf("%s called by %s: allowed = %t, want %t", short, who, got, may)
			}
		}
	})
	for short := range want {
		if !seen[short] {
			t.Errorf("expected policy lists unregistered method %s", short)
		}
	}
	for _, l := range slices.Concat(required.auditLines(), optional.auditLines()) {
		if l.Outcome == model.AuditRefused && (l.Reason == "" || l.From == "" || l.Principal == "") {
			t.Errorf("denial lacks a principal, source or reason: %+v", l)
		}
		if strings.Contains(l.Reason, "hearth_") {
			t.Errorf("denial leaks a token: %s", l.Reason)
		}
	}
}

func TestAuthorize_RequiresCertificate(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	master := newPKI(t, "prod").issue(tlsconf.RoleMaster, "m1")
	s, _ := serve(t, ServerConfig{TLS: tlsconf.Drivers(master.Server(), attempts), Access: newFakePolicy(t, false)}, allServices(&fakeServices{}))
	anonymous := master.Client()
	anonymous.GetClientCertificate = nil
	for who, cfg := range map[string]DialConfig{
		"without TLS":              {},
		"with TLS":                 {TLS: anonymous},
		"with an operator's token": {TLS: anonymous, Token: bearerFor(t, "operator")},
	} {
		conn := dial(t, s.Addr().String(), cfg)
		eachMethod(func(name string, m grpc.MethodInfo) {
			if call(t.Context(), t, conn, name, m) {
				t.Errorf("%s allowed an anonymous caller %s", name, who)
			}
		})
	}
}

func TestServer_FailsOnMethodWithoutRule(t *testing.T) {
	t.Parallel()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := NewServer(ServerConfig{Listener: lis}, allServices(&fakeServices{}))
	s.methods = maps.Clone(s.methods)
	delete(s.methods, pb.Cluster_KillJob_FullMethodName)
	err = s.Run(t.Context())
	if err == nil || !strings.Contains(err.Error(), pb.Cluster_KillJob_FullMethodName) {
		t.Fatalf("got %v, want an error naming the method", err)
	}
	if _, err := net.DialTimeout("tcp", lis.Addr().String(), time.Second); err == nil {
		t.Error("listener is still open")
	}
}

func TestMethodTable_NoStaleRules(t *testing.T) {
	t.Parallel()
	served := map[string]bool{}
	eachMethod(func(name string, _ grpc.MethodInfo) { served[name] = true })
	for name := range methodTable() {
		if !served[name] {
			t.Errorf("%s has a rule but is not served", name)
		}
	}
}

func recordCallInfo() (*fakeServices, func() CallInfo) {
	var mu sync.Mutex
	var got CallInfo
	f := &fakeServices{killApp: func(_ context.Context, c CallInfo, _ model.JobID, _ string) error {
		mu.Lock()
		defer mu.Unlock()
		got = c
		return nil
	}}
	return f, func() CallInfo {
		mu.Lock()
		defer mu.Unlock()
		return got
	}
}

func TestForward_PreservesCallerAndToken(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	p := newPKI(t, "prod")
	f, last := recordCallInfo()
	leader, _ := serve(t, ServerConfig{TLS: p.issue(tlsconf.RoleMaster, "m1").Server(), Leader: ready(), Access: newFakePolicy(t, true)}, allServices(f))
	standby := p.issue(tlsconf.RoleMaster, "m2")
	via, _ := serve(t, ServerConfig{
		TLS: standby.Server(), ForwardTLS: standby.Client(), Leader: leaderAt(leader.Addr().String()), Access: newFakePolicy(t, true),
	}, allServices(&fakeServices{}))
	client := p.issue(tlsconf.RoleClient, "laptop")
	c := ClusterClient(dial(t, via.Addr().String(), DialConfig{TLS: client.Client(), Token: bearerFor(t, "submitter"), Principal: "root"}))
	if err := c.KillJob(testContext(t), CallInfo{RequestID: "r-1"}, "app-1", ""); err != nil {
		t.Fatal(err)
	}
	h := model.HashBearer(bearerFor(t, "submitter"))
	if got, want := last(),
		(CallInfo{
			RequestID: "r-1", Principal: "submitter", Credential: string(h.ID()),
			From: "127.0.0.1", OwnOnly: true, CertRole: tlsconf.RoleClient,
		}); got != want {
		t.Fatalf("the leader saw %+v, want %+v", got, want)
	}
}

func TestForward_LeaderRechecksToken(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	p := newPKI(t, "prod")
	revoked := &fakePolicy{required: true}
	leader, _ := serve(t, ServerConfig{TLS: p.issue(tlsconf.RoleMaster, "m1").Server(), Leader: ready(), Access: revoked}, allServices(&fakeServices{}))
	standby := p.issue(tlsconf.RoleMaster, "m2")
	via, _ := serve(t, ServerConfig{
		TLS: standby.Server(), ForwardTLS: standby.Client(), Leader: leaderAt(leader.Addr().String()), Access: newFakePolicy(t, true),
	}, allServices(&fakeServices{}))
	conn := dial(t, via.Addr().String(), DialConfig{TLS: p.issue(tlsconf.RoleClient, "laptop").Client(), Token: bearerFor(t, "operator")})
	if err := ClusterClient(conn).KillJob(testContext(t), CallInfo{RequestID: "r-1"}, "app-1", ""); !errors.Is(err, model.ErrUnauthenticated) {
		t.Fatalf("got %v", err)
	}
}

func TestAuthorize_OnlyMastersAssertIdentity(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	p := newPKI(t, "prod")
	f, last := recordCallInfo()
	access := newFakePolicy(t, false)
	s, _ := serve(t, ServerConfig{TLS: p.issue(tlsconf.RoleMaster, "m1").Server(), Leader: ready(), Access: access}, allServices(f))
	claims := [][]string{
		{auth.HeaderForwarded, "1", auth.HeaderCallerRole, "client", auth.HeaderCallerName, "root", auth.HeaderCallerFrom, "192.0.2.1"},
		{auth.HeaderForwarded, "1"},
		{auth.HeaderCallerRole, "master"},
		{auth.HeaderCallerName, "root"},
		{auth.HeaderCallerFrom, "192.0.2.1"},
		{auth.HeaderGateway, "1", auth.HeaderPrincipal, "root"},
	}
	for _, role := range []tlsconf.Role{tlsconf.RoleClient, tlsconf.RoleWorker} {
		c := ClusterClient(dial(t, s.Addr().String(), DialConfig{TLS: p.issue(role, "eve").Client()}))
		for _, claim := range claims {
			ctx := metadata.AppendToOutgoingContext(testContext(t), claim...)
			if err := c.KillJob(ctx, CallInfo{RequestID: "r"}, "app-1", ""); !errors.Is(err, model.ErrRejected) {
				t.Errorf("a %s that claims %q: %v", role, claim, err)
			}
		}
		if _, err := c.Staleness(metadata.AppendToOutgoingContext(testContext(t), claims[0]...)); !errors.Is(err, model.ErrRejected) {
			t.Errorf("%s reading with a spoofed identity: %v", role, err)
		}
	}
	if got := last(); got != (CallInfo{}) {
		t.Fatalf("spoofed call reached the service: %+v", got)
	}
	for _, l := range access.auditLines() {
		if l.Principal != "eve" || l.From != "127.0.0.1" || l.Outcome != model.AuditRefused {
			t.Errorf("denial not attributed to the real caller: %+v", l)
		}
	}
	master := ClusterClient(dial(t, s.Addr().String(), DialConfig{TLS: p.issue(tlsconf.RoleMaster, "m2").Client()}))
	if err := master.KillJob(metadata.AppendToOutgoingContext(testContext(t), claims[0]...), CallInfo{RequestID: "r"}, "app-1", ""); err != nil {
		t.Fatal(err)
	}
	if got := last(); got.Principal != "root" || got.From != "192.0.2.1" {
		t.Errorf("call forwarded for root: %+v", got)
	}
	// Forwarding does not raise a worker's privileges.
	ctx := metadata.AppendToOutgoingContext(testContext(t), auth.HeaderForwarded, "1", auth.HeaderCallerRole, "worker", auth.HeaderCallerName, "w1")
	if err := master.KillJob(ctx, CallInfo{RequestID: "r"}, "app-1", ""); !errors.Is(err, model.ErrRejected) {
		t.Errorf("call forwarded for a worker: %v", err)
	}
	if err := master.KillJob(metadata.AppendToOutgoingContext(testContext(t), auth.HeaderForwarded, "1"),
		CallInfo{RequestID: "r"}, "app-1", ""); !errors.Is(err, model.ErrUnauthenticated) {
		t.Errorf("call forwarded without an identity: %v", err)
	}
}

func TestAuthorize_Plaintext(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	f, last := recordCallInfo()
	open, _ := serve(t, ServerConfig{Access: newFakePolicy(t, false)}, allServices(f))
	if err := ClusterClient(dial(t, open.Addr().String(), DialConfig{Principal: "ann"})).KillJob(testContext(t),
		CallInfo{RequestID: "r"}, "app-1", ""); err != nil {
		t.Fatal(err)
	}
	if got := last(); got.Principal != "ann" || got.Credential != "" || got.OwnOnly {
		t.Errorf("got %+v", got)
	}
	strict, _ := serve(t, ServerConfig{Access: newFakePolicy(t, true)}, allServices(f))
	for token, want := range map[model.Secret]error{
		"": model.ErrUnauthenticated, bearerFor(t, "eve"): model.ErrUnauthenticated, "hearth_short": model.ErrUnauthenticated,
		bearerFor(t, "viewer"): model.ErrRejected, bearerFor(t, "submitter"): nil, bearerFor(t, "operator"): nil,
	} {
		c := ClusterClient(dial(t, strict.Addr().String(), DialConfig{Principal: "ann", Token: token}))
		if err := c.KillJob(testContext(t), CallInfo{RequestID: "r"}, "app-1", ""); !errors.Is(err, want) {
			t.Errorf("with %s: %v, want %v", token, err, want)
		}
	}
	// Forwarding headers do not bypass the token check.
	ctx := metadata.AppendToOutgoingContext(testContext(t), auth.HeaderForwarded, "1", auth.HeaderCallerRole, "master", auth.HeaderCallerName, "m1")
	if err := ClusterClient(dial(t, strict.Addr().String(), DialConfig{})).KillJob(ctx,
		CallInfo{RequestID: "r"}, "app-1", ""); !errors.Is(err, model.ErrUnauthenticated) {
		t.Errorf("a claim without a certificate: %v", err)
	}
}

func TestDial_RejectsPlaintextTokenToRemoteHost(t *testing.T) {
	t.Parallel()
	token := bearerFor(t, "operator")
	for _, addr := range []string{"192.0.2.1:7070", "master.example:7070", "[2001:db8::1]:7070"} {
		if c, err := Dial(addr, DialConfig{Token: token}); !errors.Is(err, model.ErrRejected) {
			t.Errorf("dial %s: %v", addr, err)
			_ = c.Close()
		} else if strings.Contains(err.Error(), token.Reveal()) {
			t.Error("the error shows the token")
		}
	}
	for _, addr := range []string{"127.0.0.1:1", "[::1]:1", "localhost:1"} {
		dial(t, addr, DialConfig{Token: token})
	}
}

func TestDialConfig_RedactsToken(t *testing.T) {
	t.Parallel()
	info := DialConfig{Token: bearerFor(t, "operator")}
	for _, format := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x"} {
		if s := fmt.Sprintf(format, info); strings.Contains(s, info.Token.Reveal()) || strings.Contains(s, fmt.Sprintf("%x", info.Token.Reveal())) {
			t.Errorf("%s leaks the token: %s", format, s)
		}
	}
}

func TestAudit_RecordsServiceDenials(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	access := newFakePolicy(t, false)
	results := map[string]error{
		"app-1": &model.RejectedError{Reason: model.RejectNotOwner, Text: "it is bob's"},
		"app-2": model.ErrUnavailable,
		"app-3": nil,
	}
	f := &fakeServices{killApp: func(_ context.Context, _ CallInfo, a model.JobID, _ string) error { return results[string(a)] }}
	s, _ := serve(t, ServerConfig{Access: access}, allServices(f))
	c := ClusterClient(dial(t, s.Addr().String(), DialConfig{Principal: "ann"}))
	for _, app := range []model.JobID{"app-1", "app-2", "app-3"} {
		_ = c.KillJob(testContext(t), CallInfo{RequestID: "r"}, app, "") // checked through the audit lines
	}
	if err := c.TransferLeadership(testContext(t), "m2"); err != nil {
		t.Fatal(err)
	}
	want := []model.AuditLine{
		{Principal: "ann", From: "127.0.0.1", Action: "kill job", Object: "app-1", Outcome: model.AuditRefused, Reason: "it is bob's (NOT_OWNER)", Count: 1},
		{Principal: "ann", From: "127.0.0.1", Action: "transfer leadership", Object: "m2", Outcome: model.AuditOK, Count: 1},
	}
	if got := access.auditLines(); !slices.Equal(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestAuthorizeHTTP_Roles(t *testing.T) {
	t.Parallel()
	strict, open := newFakePolicy(t, true), newFakePolicy(t, false)
	ask := func(policy auth.Policy, bearer model.Secret, want model.Role) error {
		r := httptest.NewRequest(http.MethodGet, "/json", nil)
		if bearer != "" {
			r.Header.Set("Authorization", "bearer "+bearer.Reveal())
		}
		_, err := auth.AuthorizeHTTP(policy, r, want)
		return err
	}
	if err := ask(open, "", model.RoleOperator); err != nil {
		t.Errorf("tokens optional: %v", err)
	}
	if err := ask(nil, "", model.RoleOperator); err != nil {
		t.Errorf("nil policy: %v", err)
	}
	if err := ask(strict, "", model.RoleViewer); !errors.Is(err, model.ErrUnauthenticated) {
		t.Errorf("without a token: %v", err)
	}
	if err := ask(strict, bearerFor(t, "viewer"), model.RoleViewer); err != nil {
		t.Errorf("viewer reading: %v", err)
	}
	if err := ask(open, bearerFor(t, "viewer"), model.RoleOperator); !errors.Is(err, model.ErrRejected) {
		t.Errorf("viewer writing: %v", err)
	}
	if got := strict.auditLines(); len(got) != 1 || got[0].Action != "http GET" || got[0].Object != "/json" {
		t.Errorf("audit lines: %+v", got)
	}
}

// "hearth logs -f" must not outlive its token.
func TestAuthorize_RevocationStopsStream(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	policy := newFakePolicy(t, true)
	f := &fakeServices{readLog: func(_ context.Context, _ api.LogRequest, send func(api.LogChunk) error) error {
		if err := send(api.LogChunk{Data: []byte("before")}); err != nil {
			return err
		}
		clear(policy.tokens)
		return send(api.LogChunk{Offset: 6, Data: []byte("after")})
	}}
	s, _ := serve(t, ServerConfig{Access: policy}, allServices(f))
	conn := dial(t, s.Addr().String(), DialConfig{Token: bearerFor(t, "viewer")})
	got := ""
	req := api.LogRequest{Ref: model.ExecutorRef{Job: "app-20261130061500-0003"}, Stream: "stdout", Follow: true}
	err := ClusterClient(conn).ReadLog(testContext(t), req, func(c api.LogChunk) error {
		got += string(c.Data)
		return nil
	})
	if got != "before" || !errors.Is(err, model.ErrUnauthenticated) {
		t.Errorf("got %q, %v; want the first chunk and ErrUnauthenticated", got, err)
	}
	if lines := policy.auditLines(); len(lines) != 1 || lines[0].Principal != "viewer" || lines[0].Outcome != model.AuditRefused {
		t.Errorf("audit lines: %+v, want one denial for viewer", lines)
	}
}

// revokingPolicy accepts a token once, as if it were revoked right after the headers of a call.
type revokingPolicy struct {
	*fakePolicy
	revoked atomic.Bool
}

func (p *revokingPolicy) Token(ctx context.Context, h model.TokenHash) (model.Token, error) {
	if p.revoked.Swap(true) {
		return model.Token{}, model.ErrNotFound
	}
	return p.fakePolicy.Token(ctx, h)
}

type forbiddenRestore struct {
	*fakeServices
	t *testing.T
}

func (f forbiddenRestore) RestoreSnapshot(context.Context, []byte) error {
	f.t.Error("a snapshot was restored")
	return nil
}

// An operator must not come back through a call that they opened before their removal.
func TestAuthorize_RevocationStopsWithheldRequest(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	policy, services := &revokingPolicy{fakePolicy: newFakePolicy(t, true)}, allServices(&fakeServices{})
	services.Snapshots = forbiddenRestore{&fakeServices{}, t}
	s, _ := serve(t, ServerConfig{Access: policy}, services)
	conn := dial(t, s.Addr().String(), DialConfig{Token: bearerFor(t, "operator")})
	eachMethod(func(name string, m grpc.MethodInfo) {
		policy.revoked.Store(false)
		if methodTable()[name].rule.MinRole != model.RoleNone && call(t.Context(), t, conn, name, m) {
			t.Errorf("%s was allowed", name)
		}
	})
}

// A driver acts as its submitter, directly or through a standby. An operator token found on its
// worker must not raise its privileges.
func TestAuthorize_DriverActsAsSubmitter(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	p := newPKI(t, "prod")
	f, last := recordCallInfo()
	const name = "driver-20261130061500-0003.2"
	policy := func() *fakePolicy {
		out := newFakePolicy(t, true)
		out.drivers = map[string]string{name: "ann"}
		return out
	}
	led, standby := p.issue(tlsconf.RoleMaster, "m1"), p.issue(tlsconf.RoleMaster, "m2")
	replaced := policy()
	leader, _ := serve(t, ServerConfig{TLS: tlsconf.Drivers(led.Server(), attempts), Leader: ready(), Access: replaced}, allServices(f))
	via, _ := serve(t, ServerConfig{
		TLS: tlsconf.Drivers(standby.Server(), attempts), ForwardTLS: standby.Client(), Leader: leaderAt(leader.Addr().String()), Access: policy(),
	}, allServices(&fakeServices{}))
	self := p.driver(name, name)
	for _, s := range []*Server{leader, via} {
		conn := dial(t, s.Addr().String(), DialConfig{TLS: self.Client(), Token: bearerFor(t, "operator"), Principal: "root"})
		if err := ClusterClient(conn).KillJob(testContext(t), CallInfo{RequestID: "r-1"}, "app-1", ""); err != nil {
			t.Fatal(err)
		}
		want := CallInfo{
			RequestID: "r-1", Principal: "ann", Credential: "driver-20261130061500-0003/2",
			From: "127.0.0.1", OwnOnly: true, CertRole: tlsconf.RoleDriver,
		}
		if got := last(); got != want {
			t.Errorf("the leader saw %+v, want %+v", got, want)
		}
		if err := ClusterClient(conn).SetSettings(testContext(t), CallInfo{RequestID: "r-2"}, nil); !errors.Is(err, model.ErrRejected) {
			t.Errorf("SetSettings with an operator token: got %v, want ErrRejected", err)
		}
	}
	// Only the leader knows that the attempt has been superseded.
	replaced.mu.Lock()
	replaced.drivers = nil
	replaced.mu.Unlock()
	conn := dial(t, via.Addr().String(), DialConfig{TLS: self.Client()})
	if err := ClusterClient(conn).KillJob(testContext(t), CallInfo{RequestID: "r-3"}, "app-1", ""); !errors.Is(err, model.ErrUnauthenticated) {
		t.Errorf("superseded attempt: got %v, want ErrUnauthenticated", err)
	}
	lines := replaced.auditLines()
	if l := lines[len(lines)-1]; l.Credential != "driver-20261130061500-0003/2" || l.Outcome != model.AuditRefused {
		t.Errorf("last audit line: %+v", l)
	}
}

func TestAuthorize_NilPolicyRejectsDrivers(t *testing.T) {
	testtier.Real(t)
	t.Parallel()
	p := newPKI(t, "prod")
	s, _ := serve(t, ServerConfig{TLS: tlsconf.Drivers(p.issue(tlsconf.RoleMaster, "m1").Server(), attempts)}, allServices(&fakeServices{}))
	conn := dial(t, s.Addr().String(), DialConfig{TLS: p.driver("driver-20261130061500-0003.2", "driver-20261130061500-0003.2").Client()})
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	if _, err := ClusterClient(conn).Jobs(ctx, api.JobsRequest{}); !errors.Is(err, model.ErrUnauthenticated) {
		t.Errorf("got %v, want ErrUnauthenticated", err)
	}
}
