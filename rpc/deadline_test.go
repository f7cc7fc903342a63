package rpc

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"math/rand"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/simnet"
)

// A server with hung handlers still acks keepalive pings, so only a deadline can fail the call.
func TestDeadline_HungServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := simnet.New(rand.New(rand.NewSource(1)))
		lis, err := network.Host("stuck").Listen(":7070")
		if err != nil {
			t.Fatal(err)
		}
		stuck := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
			<-s.Context().Done()
			return s.Context().Err()
		}))
		served := make(chan error, 1)
		go func() { served <- stuck.Serve(lis) }()
		conn, err := Dial("stuck:7070", DialConfig{Dial: network.Host("caller").Dial})
		if err != nil {
			t.Fatal(err)
		}
		type outcome struct {
			name string
			took time.Duration
			err  error
		}
		outcomes := make(chan outcome)
		calls := 0
		for service, client := range map[string]any{"Cluster": ClusterClient(conn), "Peer": PeerClient(conn), "Worker": WorkerClient(conn)} {
			v := reflect.ValueOf(client)
			for i := range v.NumMethod() {
				calls++
				go func() {
					began := time.Now()
					err := callWithZeros(v.Method(i))
					outcomes <- outcome{service + "." + v.Type().Method(i).Name, time.Since(began), err}
				}()
			}
		}
		for range calls {
			o := <-outcomes
			if o.took > UnaryTimeout+time.Second || o.err == nil {
				t.Errorf("%s: %v after %s, want an error within %s", o.name, o.err, o.took, UnaryTimeout)
			}
		}
		if calls < 20 {
			t.Errorf("%d calls: some were not found", calls)
		}
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
		stuck.Stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
}

// callWithZeros calls a method without a deadline in its context.
func callWithZeros(m reflect.Value) error {
	var in []reflect.Value
	for arg := range m.Type().Ins() {
		switch arg {
		case reflect.TypeFor[context.Context]():
			in = append(in, reflect.ValueOf(context.Background()))
		case reflect.TypeFor[func(api.LogChunk) error]():
			in = append(in, reflect.ValueOf(func(api.LogChunk) error { return nil }))
		default:
			in = append(in, reflect.Zero(arg))
		}
	}
	out := m.Call(in)
	err, _ := reflect.TypeAssert[error](out[len(out)-1])
	return err
}

func TestReadLog_SlowStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := simnet.New(rand.New(rand.NewSource(1)))
		lis, err := network.Host("master").Listen(":7070")
		if err != nil {
			t.Fatal(err)
		}
		const pieces = 5
		s := NewServer(ServerConfig{Listener: lis}, allServices(&fakeServices{
			readLog: func(ctx context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
				pause := UnaryTimeout * 9 / 10
				if req.Follow {
					pause = 10 * UnaryTimeout
				}
				for range pieces {
					time.Sleep(pause) // virtual
					if err := errors.Join(ctx.Err(), send(api.LogChunk{Data: []byte("x")})); err != nil {
						return err
					}
				}
				return nil
			},
		}))
		ctx, stop := context.WithCancel(context.Background())
		ran := make(chan error, 1)
		go func() { ran <- s.Run(ctx) }()
		conn, err := Dial("master:7070", DialConfig{Dial: network.Host("caller").Dial})
		if err != nil {
			t.Fatal(err)
		}
		for _, follow := range []bool{false, true} {
			got := 0
			req := api.LogRequest{Ref: model.ExecutorRef{Job: "app-20261130061500-0001"}, Stream: api.LogStdout, Follow: follow}
			err := ClusterClient(conn).ReadLog(context.Background(), req, func(api.LogChunk) error { got++; return nil })
			if err != nil || got != pieces {
				t.Errorf("followed %v: %d of %d pieces, %v", follow, got, pieces, err)
			}
		}
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
		stop()
		if err := <-ran; err != nil {
			t.Error(err)
		}
	})
}

// guards maps each function that may call a generated client to the function it must call to
// enforce a timeout.
var guards = map[string]string{
	"callRead":   "withDeadline",
	"callWrite":  "withDeadline",
	"receiveLog": "AfterFunc",
	"openStream": "", // relies on keepalive; see TestKeepalive_DetectsPartition

	"receiveSnapshot": "withDeadline",
	"receiveListing":  "withDeadline",
	"receiveEventLog": "receiveLog",
	"sendSnapshot":    "withDeadline",
	"openFile":        "within",
}

// Checking this package is sufficient: archtest keeps the generated clients inside rpc.
func TestDeadline_EveryCallSite(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("no sources: %v", err)
	}
	found := map[string]bool{}
	calls := 0
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		set := token.NewFileSet()
		tree, err := parser.ParseFile(set, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range tree.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok {
				continue
			}
			within := calledIn(fn)
			if bound, ok := guards[fn.Name.Name]; ok {
				found[fn.Name.Name] = true
				if bound != "" && !within[bound] {
					t.Errorf("%s: %s has no timeout: it does not call %s", set.Position(fn.Pos()), fn.Name.Name, bound)
				}
			}
			if within["Invoke"] && !within["withDeadline"] {
				t.Errorf("%s: %s invokes a method and does not call withDeadline", set.Position(fn.Pos()), fn.Name.Name)
			}
			for _, use := range clientUses(fn) {
				calls++
				if !use.guarded {
					t.Errorf("%s: generated client called without a guard, so the call has no deadline", set.Position(use.at))
				}
			}
		}
	}
	for name := range guards {
		if !found[name] {
			t.Errorf("%s no longer exists: update guards", name)
		}
	}
	if calls < 20 {
		t.Errorf("found only %d uses of generated clients: update clientUses", calls)
	}
}

// calledIn returns the names of the functions and methods that fn calls.
func calledIn(fn *ast.FuncDecl) map[string]bool {
	names := map[string]bool{}
	ast.Inspect(fn, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		switch f := call.Fun.(type) {
		case *ast.Ident:
			names[f.Name] = true
		case *ast.SelectorExpr:
			names[f.Sel.Name] = true
		}
		return true
	})
	return names
}

type clientUse struct {
	at      token.Pos
	guarded bool
}

// clientUses finds methods of generated clients: x.pb.Method and
// pb.NewServiceClient(...).Method.
func clientUses(fn *ast.FuncDecl) []clientUse {
	guarded := map[ast.Expr]bool{}
	var uses []clientUse
	ast.Inspect(fn, func(n ast.Node) bool {
		switch e := n.(type) {
		case *ast.CallExpr:
			if f, ok := e.Fun.(*ast.Ident); ok {
				if _, ok := guards[f.Name]; ok {
					for _, arg := range e.Args {
						guarded[arg] = true
					}
				}
			}
		case *ast.SelectorExpr:
			if isClient(e.X) {
				uses = append(uses, clientUse{e.Pos(), guarded[e]})
			}
		}
		return true
	})
	return uses
}

func isClient(x ast.Expr) bool {
	switch e := x.(type) {
	case *ast.SelectorExpr: // c.pb
		return e.Sel.Name == "pb"
	case *ast.CallExpr: // pb.NewClusterClient(conn)
		f, ok := e.Fun.(*ast.SelectorExpr)
		return ok && strings.HasPrefix(f.Sel.Name, "New") && strings.HasSuffix(f.Sel.Name, "Client")
	}
	return false
}
