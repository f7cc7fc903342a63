package fsm

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/support/enumtest"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/testing/protocmp"
)

// fill sets every field to a distinct value, so that a round trip exposes dropped fields.
func fill(m protoreflect.Message, n *int) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		fd := fields.Get(i)
		switch {
		case fd.IsList():
			list := m.Mutable(fd).List()
			for range 2 {
				if fd.Message() != nil {
					fill(list.AppendMutable().Message(), n)
				} else {
					list.Append(scalar(fd, n))
				}
			}
		case fd.Message() != nil:
			fill(m.Mutable(fd).Message(), n)
		default:
			m.Set(fd, scalar(fd, n))
		}
	}
}

func scalar(fd protoreflect.FieldDescriptor, n *int) protoreflect.Value {
	*n++
	switch fd.Kind() {
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(true)
	case protoreflect.Int32Kind, protoreflect.Sint32Kind:
		return protoreflect.ValueOfInt32(int32(*n))
	case protoreflect.Int64Kind, protoreflect.Sint64Kind:
		return protoreflect.ValueOfInt64(int64(*n))
	case protoreflect.Uint32Kind:
		return protoreflect.ValueOfUint32(uint32(*n))
	case protoreflect.Uint64Kind:
		return protoreflect.ValueOfUint64(uint64(*n))
	case protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte{byte(*n)})
	default:
		return protoreflect.ValueOfString("text-" + string(rune('A'+*n/26%26)) + string(rune('a'+*n%26)))
	}
}

func filled[M proto.Message](m M) M {
	n := 0
	fill(m.ProtoReflect(), &n)
	return m
}

func TestConvert_RoundTrip(t *testing.T) {
	t.Parallel()
	app := filled(&replogv1.Job{})
	app.Finished = nil // stored as separate snapshot records
	for _, tc := range []struct {
		name      string
		want, got proto.Message
	}{
		{"cluster", filled(&replogv1.ClusterIdentity{}), codec.ClusterToProto(codec.ClusterFromProto(filled(&replogv1.ClusterIdentity{})))},
		{"settings", filled(&replogv1.Settings{}), codec.SettingsToProto(codec.SettingsFromProto(filled(&replogv1.Settings{})))},
		{"offer", filled(&replogv1.Offer{}), codec.OfferToProto(codec.OfferFromProto(filled(&replogv1.Offer{})))},
		{"master", filled(&replogv1.Master{}), codec.MasterToProto(codec.MasterFromProto(filled(&replogv1.Master{})))},
		{"worker", filled(&replogv1.Worker{}), workerToProto(codec.WorkerFromProto(filled(&replogv1.Worker{})))},
		{"profile", filled(&replogv1.Profile{}), codec.ProfileToProto(codec.ProfileFromProto(filled(&replogv1.Profile{})))},
		{"specification", filled(&replogv1.JobSpec{}), codec.SpecToProto(codec.SpecFromProto(filled(&replogv1.JobSpec{})))},
		{"job", app, jobToProto(codec.JobFromProto(app))},
		{"executor", filled(&replogv1.Executor{}), codec.ExecutorToProto(codec.ExecutorFromProto(filled(&replogv1.Executor{})))},
		{"history record", filled(&replogv1.HistoryRecord{}), codec.HistoryRecordToProto(codec.HistoryRecordFromProto(filled(&replogv1.HistoryRecord{})))},
		{"named job", filled(&replogv1.NamedJob{}), codec.NamedJobToProto(codec.NamedJobFromProto(filled(&replogv1.NamedJob{})))},
		{"usage", filled(&replogv1.UsageRecord{}), codec.UsageRecordToProto(codec.UsageRecordFromProto(filled(&replogv1.UsageRecord{})))},
		{"placement", filled(&replogv1.Placement{}), codec.PlacementToProto(codec.PlacementFromProto(filled(&replogv1.Placement{})))},
		{"report", filled(&replogv1.ExecutorReport{}), codec.ReportToProto(codec.ReportFromProto(filled(&replogv1.ExecutorReport{})))},
		{"audit line", filled(&replogv1.AuditLine{}), codec.AuditToProto(codec.AuditFromProto(filled(&replogv1.AuditLine{})))},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			if diff := cmp.Diff(tc.want, tc.got, protocmp.Transform(), sortedLists()); diff != "" {
				t.Errorf("round trip (-want +got):\n%s", diff)
			}
		})
	}
}

func TestConvert_ClaimKeepsItsKind(t *testing.T) {
	t.Parallel()
	for _, kind := range append(enumtest.Values[model.ClaimKind](t, "../model"), model.ClaimOrdinary) {
		if got := codec.ClaimFromProto(codec.ClaimToProto(model.Claim{Kind: kind})).Kind; got != kind {
			t.Errorf("got the kind %q, want %q", got, kind)
		}
	}
}

// sortedLists ignores the order of lists that represent maps.
func sortedLists() cmp.Option {
	return cmp.Options{
		protocmp.SortRepeated(func(a, b *replogv1.ResourceAddresses) bool { return a.GetName() < b.GetName() }),
		protocmp.SortRepeated(func(a, b *replogv1.ResourceAmount) bool { return a.GetName() < b.GetName() }),
		protocmp.SortRepeated(func(a, b *replogv1.Label) bool { return a.GetName() < b.GetName() }),
		protocmp.SortRepeated(func(a, b *replogv1.CauseCount) bool { return a.GetCause() < b.GetCause() }),
	}
}

func TestConvert_DeterministicMaps(t *testing.T) {
	t.Parallel()
	r := model.Resources{"a": {"1"}, "b": {"2"}, "c": {"3"}, "d": {"4"}}
	want := new(hasher).executor(&model.Executor{Resources: r})
	for range 50 {
		if got := new(hasher).executor(&model.Executor{Resources: r.Clone()}); got != want {
			t.Fatal("equal records have different hashes")
		}
	}
}

func TestConvert_SanitizesUTF8(t *testing.T) {
	t.Parallel()
	p := codec.ReportToProto(model.ExecutorReport{Reason: "out of \xff memory"})
	if _, err := proto.Marshal(p); err != nil {
		t.Errorf("marshal report with invalid UTF-8: %v", err)
	}
}
