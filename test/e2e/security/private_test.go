//go:build e2e

package security

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/sparktest"
)

const (
	// canary marks private data that the deny-list does not recognize.
	canary = "canary"
	// password is only ever passed in ways that the deny-list recognizes.
	password = "hunter2"
	// unprinted marks data that no process prints, and that Hearth shows only in the submission, never to a group.
	unprinted = canary + "-unprinted"
)

// One user submits work full of canaries. Others then call every RPC and HTTP route. Both lists are
// discovered, so the test also covers endpoints that are added later.
func TestPrivateData_OnlyForOwnerAndOperators(t *testing.T) {
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewCluster(t, e2e.Size{Workers: 1, Cores: 8})
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("correct-horse-battery-staple"), 0o600); err != nil {
		t.Fatal(err)
	}
	standby := c.RestartWith(t, c.Standbys(t)[0],
		"--spark-secret-file", secret, "--spark-rest-port", "0")
	ann, olga := c.CreateToken(t, model.RoleSubmitter, "ann"), c.CreateToken(t, model.RoleOperator, "olga")
	others := map[string]string{"vera": c.CreateToken(t, model.RoleViewer, "vera"), "bob": c.CreateToken(t, model.RoleSubmitter, "bob")}
	gina := c.CreateToken(t, model.RoleViewer, "gina")
	if err := c.Client.SetSettings(t.Context(), map[string]string{
		"group.oncall.member.gina": "true", "group.oncall.queue.default": "read",
		"group.team.member.ann": "true", "group.team.member.bob": "true", "group.team.user.vera": "kill",
	}); err != nil {
		t.Fatal(err)
	}
	ids := submitCanaries(t, c, standby, ann)
	failedApp, failedDriver := ids[0], ids[1]

	for name, token := range others {
		for _, id := range []string{failedApp, failedDriver} {
			c.As(t, token, "logs", id).WantCode(t, e2e.RefusedCode).WantStderr(t, `only the owner ("ann"), operators and groups with a grant`)
		}
		if out := c.As(t, token, "job", "show", failedDriver, "-o", "wide").WantCode(t, 0).Stdout; !strings.Contains(out, "command     "+api.Hidden) {
			t.Errorf("job show does not tell %s that the command is hidden:\n%s", name, out)
		}
	}
	// An application inherits the reason of its driver.
	_, err := clientAs(t, c, others["bob"]).SubmitJob(t.Context(), model.JobSpec{
		Name: "spy", Kind: model.KindTasks, DriverAddr: "127.0.0.1:9", Profile: model.Profile{MemoryMiB: 64},
		Driver: model.JobID(failedDriver), Attempt: 1,
	})
	if !errors.Is(err, model.ErrRejected) || strings.Contains(err.Error(), canary) {
		t.Errorf("bob registers an application under ann's driver: got %v, want a denial", err)
	}
	for _, token := range []string{ann, olga} {
		c.As(t, token, "logs", failedApp).WantCode(t, 0).WantStderr(t, canary+"-argv", canary+"-env")
		if out := c.As(t, token, "job", "show", failedDriver, "-o", "wide").WantCode(t, 0).Stdout; !strings.Contains(out, canary+"-argv") {
			t.Errorf("job show lacks the command:\n%s", out)
		}
	}
	e2e.Eventually(t, e2e.SettleWithin, "the denial is audited", func() string {
		return e2e.MissingAudit(c.AuditLog(t, standby), []string{"vera: read logs " + failedApp + ": refused"})
	})

	// The walks of the owner and a group's member show that the requests are good enough to return private data.
	for name, token := range map[string]string{"ann": ann, "gina": gina} {
		e2e.Eventually(t, e2e.SettleWithin, name+" sees the canaries", func() string {
			seen := walkRoutes(t, c, standby, token, ids, false)
			for _, endpoint := range []string{
				"Cluster/Job", "Cluster/Jobs", "Cluster/WaitJob", "Cluster/ReadLog", "Explain/Why",
				"/", "/jobs", "/jobs/{id}", "/json", "/v1/jobs", "/v1/jobs/{id}/why", "/v1/logs/{job}/{executor}/{stream}", restStatus,
				"/jobs/{id}/search", "/logs/{job}/{executor}/{stream}/search",
			} {
				if !strings.Contains(seen[endpoint], canary) {
					return fmt.Sprintf("none in %s: %s", endpoint, e2e.Clip(seen[endpoint]))
				}
			}
			wantAbsent(t, name, seen, password)
			if token == ann {
				for _, endpoint := range []string{"/v1/jobs/{id}/submission", "/jobs/{id}", "/app/{$}"} {
					if !strings.Contains(seen[endpoint], unprinted) {
						return fmt.Sprintf("no submission in %s: %s", endpoint, e2e.Clip(seen[endpoint]))
					}
					delete(seen, endpoint)
				}
			}
			wantAbsent(t, name, seen, unprinted)
			return ""
		})
	}
	for name, token := range others {
		wantAbsent(t, name, walkRoutes(t, c, standby, token, ids, true), canary)
	}
	for _, path := range e2e.Glob(t, c.Dir, "*.log") {
		wantAbsent(t, "a daemon", map[string]string{path: e2e.ReadText(t, path)}, password)
	}
	if err := c.Client.KillDrivers(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
}

func wantAbsent(t *testing.T, who string, seen map[string]string, secret string) {
	t.Helper()
	for endpoint, text := range seen {
		if i := strings.Index(text, secret); i >= 0 {
			t.Errorf("%s got from %s: %q", who, endpoint, text[max(0, i-80):min(len(text), i+40)])
		}
	}
}

func clientAs(t *testing.T, c *e2e.Cluster, tokenFile string) *client.Client {
	t.Helper()
	cl, err := e2e.Access{TLS: c.Access.TLS, Token: e2e.ReadToken(t, tokenFile)}.Client("", strings.Split(c.MasterList, ",")...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}

// submitCanaries submits work in every state that has private data. It returns all IDs, beginning
// with those of an application and a driver that have failed.
func submitCanaries(t *testing.T, c *e2e.Cluster, proxy *e2e.Node, token string) []string {
	t.Helper()
	cl := clientAs(t, c, token)
	page := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, canary) })
	files, ui := httptest.NewServer(page), httptest.NewServer(sparktest.GuardedUI(sparkSecretOf(t, c, proxy, token), page))
	t.Cleanup(files.Close)
	t.Cleanup(ui.Close)
	shell := func(then string) model.Command {
		return model.Command{
			Argv: []string{"sh", "-c", `echo "$V"; echo "$V $1" >&2; ` + then, "sh", canary + "-argv", "--db-pass", password},
			Env:  []string{"V=" + canary + "-env", "U=" + unprinted},
		}
	}
	fails, runs, absent := shell("exit 3"), shell("exec sleep 600"), model.Command{Argv: []string{canary + " DB_PASS=" + password}}
	artifact := model.Artifact{Name: "a", URL: files.URL + "/" + canary + "?sig=" + password, SHA256: strings.Repeat("0", 64)}
	var apps, drivers []string
	for _, spec := range []model.JobSpec{
		{ProcessSpec: model.ProcessSpec{Command: fails}},
		{Supervise: true, ProcessSpec: model.ProcessSpec{Command: fails}},
		{ProcessSpec: model.ProcessSpec{Command: runs}},
		{ProcessSpec: model.ProcessSpec{Command: absent}},
		{ProcessSpec: model.ProcessSpec{Command: runs, Artifacts: []model.Artifact{artifact}}},
	} {
		spec.Name, spec.Kind, spec.Profile = "job", model.KindDriver, model.Profile{Cores: 1, MemoryMiB: 64}
		spec.User = "bob" // the token overrides this claim
		spec.Files = []model.File{{Name: "f", Mode: 0o600, Data: []byte(unprinted)}}
		resp, err := cl.SubmitJob(t.Context(), spec)
		if err != nil {
			t.Fatal(err)
		}
		drivers = append(drivers, string(resp.Job))
	}
	for _, spec := range []model.JobSpec{
		{Kind: model.KindBatch, Completions: 1, ProcessSpec: model.ProcessSpec{Command: fails}},
		{Kind: model.KindService, ProcessSpec: model.ProcessSpec{Command: fails}},
		{Kind: model.KindBatch, Completions: 1, ProcessSpec: model.ProcessSpec{Command: runs}},
		{Kind: model.KindBatch, Completions: 1, ProcessSpec: model.ProcessSpec{Command: absent}},
		{Kind: model.KindSpark, DriverAddr: ui.Listener.Addr().String(), Spark: &model.SparkSpec{
			MainClass: "Main", Identity: "a", UIURL: ui.URL, JavaOpts: []string{"-Dspark.x=" + unprinted},
		}},
	} {
		spec.Name, spec.Executors, spec.Profile = "job", 1, model.Profile{Cores: 1, MemoryMiB: 64}
		spec.User = "bob"
		resp, err := cl.SubmitJob(t.Context(), spec)
		if err != nil {
			t.Fatal(err)
		}
		if spec.Kind.HasDriver() {
			t.Cleanup(e2e.HoldDriverSession(t, cl, resp))
		}
		apps = append(apps, string(resp.Job))
	}
	resp, err := cl.SubmitJob(t.Context(), model.JobSpec{
		Name: "job", Kind: model.KindTasks,
		DriverAddr: "127.0.0.1:9", Profile: model.Profile{Cores: 1, MemoryMiB: 64},
	})
	if err == nil {
		err = cl.FinishApp(t.Context(), api.FinishAppRequest{
			App: resp.Job, Token: resp.Token, State: model.JobFailed,
			Reason: canary + " DB_PASS=" + password,
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	apps = append(apps, string(resp.Job))
	c.AwaitEnded(t, model.JobID(apps[0]), e2e.SettleWithin)
	e2e.Eventually(t, e2e.SettleWithin, "the driver has failed", func() string {
		if v := c.Driver(t, drivers[0]); !v.Terminal {
			return string(v.State)
		}
		return ""
	})
	return slices.Concat(apps[:1], drivers, apps[1:])
}

// sparkSecretOf returns the Spark secret that a master derives for a token.
func sparkSecretOf(t *testing.T, c *e2e.Cluster, master *e2e.Node, tokenFile string) model.Secret {
	t.Helper()
	access := c.Access
	access.Token = e2e.ReadToken(t, tokenFile)
	cl, err := access.Client("", master.GRPC)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	resp, err := cl.SparkSecret(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return resp.Secret
}

// walkRoutes calls every RPC and HTTP route of a master and a worker with every ID, and returns all
// responses and errors by endpoint. Unless mutate is set, it sends no requests that a master would
// accept as changes.
func walkRoutes(t *testing.T, c *e2e.Cluster, master *e2e.Node, tokenFile string, ids []string, mutate bool) map[string]string {
	t.Helper()
	w := walker{t: t, bearer: "Bearer " + e2e.ReadToken(t, tokenFile).Reveal(), mutate: mutate, seen: map[string]string{}, sent: map[string]bool{}}
	w.query = fmt.Sprintf("?all=1&terminate=true&appId=%s&id=%s", ids[0], ids[1])
	conf := tlsconf.ForHost(c.Access.TLS, "127.0.0.1")
	transport := &http.Transport{TLSClientConfig: conf}
	defer transport.CloseIdleConnections()
	methods, routes := rpcMethods(), httpRoutes(t)
	for _, n := range []*e2e.Node{master, c.Workers[0]} {
		conn, err := grpc.NewClient(n.GRPC, grpc.WithTransportCredentials(credentials.NewTLS(conf)))
		if err != nil {
			t.Fatal(err)
		}
		for _, id := range append(slices.Clone(ids), c.Workers[0].ID) {
			for _, m := range methods {
				for _, flag := range flagChoices() {
					w.call(conn, m, "", flag) // an ID in a filter matches nothing
					w.call(conn, m, id, flag)
				}
			}
			for _, route := range routes {
				w.fetch(transport, n.HTTP, route, id)
			}
			w.fetch(transport, master.SparkREST, restStatus, id)
			w.fetch(transport, master.SparkREST, "/v1/submissions/kill/{id}", id)
		}
		_ = conn.Close()
	}
	return w.seen
}

const restStatus = "/v1/submissions/status/{id}"

// rpcMethods lists the methods of all services. Servers refuse to start unless rpc/methods.go has a
// row for each.
func rpcMethods() (out []protoreflect.MethodDescriptor) {
	pkg := (&pb.Empty{}).ProtoReflect().Descriptor().ParentFile().Package()
	protoregistry.GlobalFiles.RangeFilesByPackage(pkg, func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			methods := f.Services().Get(i).Methods()
			for j := range methods.Len() {
				out = append(out, methods.Get(j))
			}
		}
		return true
	})
	return out
}

// httpRoutes returns all path literals in the packages that serve HTTP, because a ServeMux cannot
// list its patterns.
func httpRoutes(t *testing.T) (out []string) {
	t.Helper()
	literal := regexp.MustCompile(`"(?:[A-Z]+ )?(/[\w/{}$.-]*)"`)
	for _, dir := range []string{"web", "masterd", "workerd/admin"} {
		for _, file := range e2e.Glob(t, e2e.RepoPath(dir), "*.go") {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			for _, m := range literal.FindAllStringSubmatch(e2e.ReadText(t, file), -1) {
				out = append(out, m[1])
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// walker sends each distinct request once, as one user.
type walker struct {
	t      *testing.T
	bearer string
	query  string // of every HTTP request
	mutate bool
	seen   map[string]string
	sent   map[string]bool
}

func (w *walker) first(request ...any) bool {
	key := fmt.Sprintln(request...)
	defer func() { w.sent[key] = true }()
	return !w.sent[key]
}

// firstProcess returns the number of an application's first executor or a driver's first attempt.
func firstProcess(id string) int {
	if model.IsDriver(model.JobID(id)) {
		return 1
	}
	return 0
}

// flagChoice returns the value of a request's Boolean field.
type flagChoice func(protoreflect.Name) bool

// flagChoices sets no Boolean, all of them, and all but the one that selects the view of a single record.
func flagChoices() []flagChoice {
	return []flagChoice{
		func(protoreflect.Name) bool { return false },
		func(protoreflect.Name) bool { return true },
		func(name protoreflect.Name) bool { return name != "record_only" },
	}
}

// fill makes a request refer to id, and sets its Booleans as flag says, except that it never follows
// a log.
func fill(m protoreflect.Message, id string, flag flagChoice) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case f.IsList() || f.IsMap() || f.Name() == "follow":
		case f.Kind() == protoreflect.MessageKind:
			fill(m.Mutable(f).Message(), id, flag)
		case f.Kind() == protoreflect.BoolKind:
			m.Set(f, protoreflect.ValueOfBool(flag(f.Name())))
		case f.Kind() == protoreflect.Int64Kind && f.Name() == "executor":
			m.Set(f, protoreflect.ValueOfInt64(int64(firstProcess(id))))
		case f.Kind() == protoreflect.StringKind && f.Name() == "stream":
			m.Set(f, protoreflect.ValueOfString(string(api.LogStderr)))
		case f.Kind() == protoreflect.StringKind:
			m.Set(f, protoreflect.ValueOfString(id))
		}
	}
}

func (w *walker) call(conn *grpc.ClientConn, m protoreflect.MethodDescriptor, id string, flag flagChoice) {
	req := dynamicpb.NewMessage(m.Input())
	fill(req, id, flag)
	if !w.first(conn.Target(), m.FullName(), req) {
		return
	}
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(w.t.Context(), "authorization", w.bearer), e2e.SettleWithin)
	defer cancel()
	if w.mutate {
		ctx = metadata.AppendToOutgoingContext(ctx, "hearth-request-id", "walk-"+strconv.Itoa(len(w.sent)))
	}
	endpoint := fmt.Sprintf("%s/%s", m.Parent().Name(), m.Name())
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()))
	if err == nil {
		_ = stream.SendMsg(req) // RecvMsg returns the error
	}
	for err == nil {
		resp := dynamicpb.NewMessage(m.Output())
		err = stream.RecvMsg(resp)
		w.seen[endpoint] += fmt.Sprintln(resp, err)
	}
}

var wildcard = regexp.MustCompile(`\{.*?\}`)

func (w *walker) fetch(transport *http.Transport, addr, route, id string) {
	path := strings.NewReplacer("{$}", "", "{path...}", "", "{executor}", strconv.Itoa(firstProcess(id)),
		"{stream}", "stderr", "{field}", "completeddrivers").Replace(route)
	url := "https://" + addr + wildcard.ReplaceAllString(path, id)
	if !strings.HasPrefix(route, "/v1/logs/") && route != "/v1/jobs/{id}/kill" { // these reject unknown parameters
		url += w.query
	}
	if route == "/jobs" {
		url += "&state=all" // this page has no parameter all
	}
	if strings.HasSuffix(route, "/search") {
		url += "&q=-env" // finds a canary, but the page's echo of the query is none
	}
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		if method == http.MethodPost && !w.mutate || !w.first(method, url) {
			continue
		}
		req, err := http.NewRequestWithContext(w.t.Context(), method, url, nil)
		if err != nil {
			w.t.Fatal(err)
		}
		req.Header.Set("Authorization", w.bearer)
		resp, err := transport.RoundTrip(req)
		if err != nil {
			w.t.Fatal(err)
		}
		body := io.Reader(resp.Body)
		if resp.Header.Get("Content-Type") == "text/event-stream" { // it never ends
			body = io.LimitReader(body, int64(len("retry: 2000\n\nevent: change\ndata: 1\n\n")))
		}
		text, _ := io.ReadAll(body) // a partial body is searched too
		_ = resp.Body.Close()
		w.seen[route] += string(text)
	}
}
