package rpc

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc/convert"
	"github.com/hearthd/hearth/wire"
)

// fill recursively sets v to random non-zero values, which exposes any field a converter drops.
func fill(rnd *rand.Rand, v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(fmt.Sprintf("text-%d-ü", rnd.Uint32()))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int32, reflect.Int64:
		n := 1 + rnd.Int64N(1<<40)
		if rnd.IntN(2) == 0 {
			n = -n
		}
		v.SetInt(n)
	case reflect.Uint8:
		v.SetUint(1 + rnd.Uint64N(255))
	case reflect.Uint32:
		v.SetUint(1 + rnd.Uint64N(1<<31))
	case reflect.Uint64:
		v.SetUint(1 + rnd.Uint64N(1<<63))
	case reflect.Float64:
		v.SetFloat(1 + rnd.Float64())
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(rnd, v.Elem())
	case reflect.Struct:
		for _, field := range v.Fields() {
			fill(rnd, field)
		}
	case reflect.Slice:
		n := 1 + rnd.IntN(3)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			fill(rnd, v.Index(i))
		}
	case reflect.Array:
		for i := range v.Len() {
			fill(rnd, v.Index(i))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range 1 + rnd.IntN(3) {
			k, e := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			fill(rnd, k)
			fill(rnd, e)
			v.SetMapIndex(k, e)
		}
	default:
		panic("fill: no rule for " + v.Type().String())
	}
}

// overWire passes w through the gRPC codec.
func overWire[W proto.Message](t *rapid.T, w W) W {
	c := newCodec()
	data, err := c.Marshal(w)
	if err != nil {
		t.Fatalf("encode %T: %v", w, err)
	}
	out, ok := w.ProtoReflect().New().Interface().(W)
	if !ok {
		t.Fatalf("no new %T", w)
	}
	if err := c.Unmarshal(data, out); err != nil {
		t.Fatalf("decode %T: %v", w, err)
	}
	return out
}

// roundTrip checks that random and zero values are unchanged by conversion and encoding.
func roundTrip[M any, W proto.Message](toWire func(M) W, fromWire func(W) M) func(*testing.T) {
	return func(t *testing.T) {
		t.Parallel()
		rapid.Check(t, func(t *rapid.T) {
			rnd := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
			var want M
			fill(rnd, reflect.ValueOf(&want).Elem())
			if got := fromWire(overWire(t, toWire(want))); !cmp.Equal(want, got) {
				t.Fatalf("changed on the wire (-sent +got):\n%s", cmp.Diff(want, got))
			}
			var zero M
			if got := fromWire(overWire(t, toWire(zero))); !cmp.Equal(zero, got, cmpopts.EquateEmpty()) {
				t.Fatalf("the zero value changed on the wire (-sent +got):\n%s", cmp.Diff(zero, got))
			}
		})
	}
}

// roundTripOneof is roundTrip for each variant of a oneof message.
func roundTripOneof[M any, W proto.Message](toWire func(M) W, fromWire func(W) (M, bool)) func(*testing.T) {
	return func(t *testing.T) {
		t.Parallel()
		rapid.Check(t, func(t *rapid.T) {
			rnd := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1))
			var probe M
			for i := range reflect.ValueOf(probe).NumField() {
				var want M
				fill(rnd, reflect.ValueOf(&want).Elem().Field(i))
				got, known := fromWire(overWire(t, toWire(want)))
				if !known || !cmp.Equal(want, got) {
					t.Fatalf("changed on the wire (known %t, -sent +got):\n%s", known, cmp.Diff(want, got))
				}
			}
			if _, known := fromWire(overWire(t, toWire(probe))); known {
				t.Fatalf("an empty %T came back as a known kind", probe)
			}
		})
	}
}

func TestConvert_RoundTrip(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]func(*testing.T){
		"start Connect server":   roundTrip(convert.StartConnectServerRequestToProto, convert.StartConnectServerRequestFromProto),
		"Connect servers":        roundTrip(convert.ConnectServersViewToProto, convert.ConnectServersViewFromProto),
		"job spec":               roundTrip(convert.JobSpecToProto, convert.JobSpecFromProto),
		"cluster identity":       roundTrip(convert.ClusterIdentityToProto, convert.ClusterIdentityFromProto),
		"log request":            roundTrip(convert.LogRequestToProto, convert.LogRequestFromProto),
		"log chunk":              roundTrip(convert.LogChunkToProto, convert.LogChunkFromProto),
		"log batch":              roundTrip(convert.LogBatchToProto, convert.LogBatchFromProto),
		"archive limits":         roundTrip(convert.ArchiveLimitsToProto, convert.ArchiveLimitsFromProto),
		"submit response":        roundTrip(convert.SubmitJobResponseToProto, convert.SubmitJobResponseFromProto),
		"finish request":         roundTrip(convert.FinishAppRequestToProto, convert.FinishAppRequestFromProto),
		"kill jobs request":      roundTrip(convert.KillJobsRequestToProto, convert.KillJobsRequestFromProto),
		"kill jobs response":     roundTrip(convert.KillJobsResponseToProto, convert.KillJobsResponseFromProto),
		"kill executors request": roundTrip(convert.KillExecutorsRequestToProto, convert.KillExecutorsRequestFromProto),
		"set targets request":    roundTrip(convert.SetTargetsRequestToProto, convert.SetTargetsRequestFromProto),
		"jobs response":          roundTrip(convert.JobsResponseToProto, convert.JobsResponseFromProto),
		"workers response":       roundTrip(convert.WorkersResponseToProto, convert.WorkersResponseFromProto),
		"jobs request":           roundTrip(convert.JobsRequestToProto, convert.JobsRequestFromProto),
		"job request":            roundTrip(convert.JobRequestToProto, convert.JobRequestFromProto),
		"wait request":           roundTrip(convert.WaitJobRequestToProto, convert.WaitJobRequestFromProto),
		"set schedule request":   roundTrip(convert.SetScheduleRequestToProto, convert.SetScheduleRequestFromProto),
		"drain request":          roundTrip(convert.DrainRequestToProto, convert.DrainRequestFromProto),
		"drain response":         roundTrip(convert.DrainResponseToProto, convert.DrainResponseFromProto),
		"drain terms":            roundTrip(convert.DrainTermsToProto, convert.DrainTermsFromProto),
		"audit request":          roundTrip(convert.AuditRequestToProto, convert.AuditRequestFromProto),
		"audit response":         roundTrip(convert.AuditResponseToProto, convert.AuditResponseFromProto),
		"token view":             roundTrip(convert.TokenViewToProto, convert.TokenViewFromProto),
		"secrets":                roundTrip(convert.SecretsResponseToProto, convert.SecretsResponseFromProto),
		"settings":               roundTrip(convert.SettingsToProto, convert.SettingsFromProto),
		"cluster view":           roundTrip(convert.ClusterViewToProto, convert.ClusterViewFromProto),
		"gossip member":          roundTrip(convert.GossipMemberViewToProto, convert.GossipMemberViewFromProto),
		"gossip keys":            roundTrip(convert.GossipKeysViewToProto, convert.GossipKeysViewFromProto),
		"gossip key change":      roundTrip(convert.GossipKeyChangeToProto, convert.GossipKeyChangeFromProto),
		"why":                    roundTrip(convert.WhyToProto, convert.WhyFromProto),
		"worker identity":        roundTrip(convert.WorkerIdentityToProto, convert.WorkerIdentityFromProto),
		"promise request":        roundTrip(convert.PromiseRequestToProto, convert.PromiseRequestFromProto),
		"promise response":       roundTrip(convert.PromiseResponseToProto, convert.PromiseResponseFromProto),
		"peer stats":             roundTrip(convert.PeerStatsResponseToProto, convert.PeerStatsResponseFromProto),
		"leader gone":            roundTrip(convert.LeaderGoneRequestToProto, convert.LeaderGoneRequestFromProto),
		"leader gone response":   roundTrip(convert.LeaderGoneResponseToProto, convert.LeaderGoneResponseFromProto),
		"hash comparison":        roundTrip(convert.HashComparisonToProto, convert.HashComparisonFromProto),
		"worker hello":           roundTrip(convert.WorkerHelloToProto, convert.WorkerHelloFromProto),
		"launch request":         roundTrip(convert.LaunchRequestToProto, convert.LaunchRequestFromProto),
		"executor to driver":     roundTrip(convert.ExecutorUpToProto, convert.ExecutorUpFromProto),
		"driver to executor":     roundTrip(convert.ExecutorDownToProto, convert.ExecutorDownFromProto),
		"worker to leader":       roundTripOneof(convert.WorkerUpToProto, convert.WorkerUpFromProto),
		"leader to worker":       roundTripOneof(convert.WorkerDownToProto, convert.WorkerDownFromProto),
		"driver to leader":       roundTripOneof(convert.DriverUpToProto, convert.DriverUpFromProto),
		"leader to driver":       roundTripOneof(convert.DriverDownToProto, convert.DriverDownFromProto),
	} {
		t.Run(name, run)
	}
}

func TestConvert_HashReportLength(t *testing.T) {
	t.Parallel()
	want := wire.HashReport{From: "m1", Index: 7, Hash: [16]byte{1, 2, 3, 15: 9}}
	got, err := convert.HashReportFromProto(convert.HashReportToProto(want))
	if err != nil || got != want {
		t.Fatalf("got %v, %v; want %v", got, err, want)
	}
	short := convert.HashReportToProto(want)
	short.Hash = short.Hash[:15]
	if _, err := convert.HashReportFromProto(short); err == nil {
		t.Fatal("15 bytes were accepted as a hash")
	}
}

func TestConvert_BinaryArguments(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		raw := func(label string) string { return string(rapid.SliceOf(rapid.Byte()).Draw(t, label)) }
		want := wire.ExecTask{ID: 1, Argv: []string{raw("arg"), raw("arg")}, Env: []string{raw("env")}, Dir: raw("dir")}
		got := convert.ExecTaskFromProto(overWire(t, convert.ExecTaskToProto(want)))
		if !cmp.Equal(want, got) {
			t.Fatalf("changed on the wire:\n%s", cmp.Diff(want, got))
		}
	})
}

func TestCodec_RepairsInvalidUTF8(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		sent := wire.WorkerUp{Hello: &wire.WorkerHello{
			BootID:    "a\xffb",
			Offer:     model.Offer{Labels: map[string]string{"k\xfe": "v\xfd"}, Resources: model.Resources{"gpu": {"\xff"}}},
			Inventory: []model.ExecutorReport{{Reason: "died: \xc3("}},
			Apps:      []model.JobID{"\xff"},
		}}
		got, _ := convert.WorkerUpFromProto(overWire(t, convert.WorkerUpToProto(sent)))
		want := wire.WorkerUp{Hello: &wire.WorkerHello{
			BootID:    "a\uFFFDb",
			Offer:     model.Offer{Labels: map[string]string{"k\uFFFD": "v\uFFFD"}, Resources: model.Resources{"gpu": {"\uFFFD"}}},
			Inventory: []model.ExecutorReport{{Reason: "died: \uFFFD("}},
			Apps:      []model.JobID{"\uFFFD"},
		}}
		if !cmp.Equal(want, got) {
			t.Fatalf("unexpected repair:\n%s", cmp.Diff(want, got))
		}
		if sent.Hello.Offer.Labels["k\xfe"] != "v\xfd" {
			t.Fatal("codec modified the caller's map")
		}
	})
}

func TestBatchLen_BoundsSizeAndKeepsOrder(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		sizes := rapid.SliceOfN(rapid.IntRange(0, batchBytes+batchBytes/2), 0, 12).Draw(t, "sizes")
		var got []int
		for rest := sizes; len(rest) > 0; {
			n := batchLen(rest, func(n *int) int { return *n })
			part := rest[:n]
			rest = rest[n:]
			sum := 0
			for _, n := range part {
				sum += n
			}
			if len(part) > 1 && sum > batchBytes {
				t.Fatalf("a part of %d entries has %d bytes", len(part), sum)
			}
			got = append(got, part...)
		}
		if !cmp.Equal(sizes, got, cmpopts.EquateEmpty()) {
			t.Fatalf("order or entries changed: %v -> %v", sizes, got)
		}
	})
}

// JSON output must show {} and [] rather than null.
func TestConvert_ViewCollectionsAreNotNil(t *testing.T) {
	t.Parallel()
	worker := convert.WorkerViewFromProto(convert.WorkerViewToProto(api.WorkerView{}))
	app := convert.JobViewFromProto(convert.JobViewToProto(api.JobView{Executors: []api.ExecutorView{{}}}))
	reason := convert.WhyReasonFromProto(convert.WhyReasonToProto(api.WhyReason{}))
	for i, v := range []any{
		worker.Labels, worker.Resources, worker.ResourcesAllocated,
		app.Require, app.Prefer, app.Executors[0].Resources,
		reason.Holders, reason.WorkerIDs,
		convert.JobViewFromProto(convert.JobViewToProto(api.JobView{Driver: &api.DriverProcess{}})).Driver.Resources,
		convert.WhyFromProto(convert.WhyToProto(api.Why{})).Reasons,
		convert.JobsResponseFromProto(convert.JobsResponseToProto(api.JobsResponse{})).Jobs,
	} {
		if reflect.ValueOf(v).IsNil() {
			t.Errorf("collection %d (%T) is nil", i, v)
		}
	}
}
