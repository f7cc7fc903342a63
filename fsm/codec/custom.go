package codec

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// Functions named encodeX and decodeX are applied by goverter to every field of a matching type.
// This file cannot call generated code, which is excluded while goverter runs.

// ValidUTF8 replaces invalid UTF-8 in free text, which protobuf would fail to encode.
func ValidUTF8(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

func not(b bool) bool { return !b }

// emptyMaster stands in for a missing message, so that the command fails validation.
func emptyMaster() *model.Master { return &model.Master{} }

func encodeInt32(n int) int32     { return int32(n) }
func decodeInt32(n int32) int     { return int(n) }
func encodeInt64(n int) int64     { return int64(n) }
func decodeInt64(n int64) int     { return int(n) }
func encodeBytes(s string) []byte { return []byte(s) }
func decodeBytes(b []byte) string { return string(b) }

func encodeStoredSubmission(s model.EncodedSubmission) []byte { return s }
func decodeStoredSubmission(b []byte) model.EncodedSubmission { return b }

func encodeTokenHash(h model.TokenHash) []byte { return h[:] }

// decodeTokenHash pads or truncates b. Callers must check the length.
func decodeTokenHash(b []byte) (h model.TokenHash) {
	copy(h[:], b)
	return h
}

func reportRef(p *replogv1.ExecutorReport) model.ExecutorRef {
	return model.ExecutorRef{Job: model.JobID(p.GetJob()), Executor: model.ExecutorID(p.GetExecutor())}
}

// claimKind reads the flags of a stored claim. A leader sets at most one. If several are set, the order of the cases
// decides, so that order is a rule of the FSM and must not change.
func claimKind(p *replogv1.Claim) model.ClaimKind {
	switch {
	case p.GetRelease():
		return model.ClaimRelease
	case p.GetReserve():
		return model.ClaimReserve
	case p.GetResume():
		return model.ClaimResume
	case p.GetPause():
		return model.ClaimPause
	case p.GetResize():
		return model.ClaimResize
	case p.GetOverbook():
		return model.ClaimOverbook
	}
	return model.ClaimOrdinary
}

func isReserve(k model.ClaimKind) bool  { return k == model.ClaimReserve }
func isRelease(k model.ClaimKind) bool  { return k == model.ClaimRelease }
func isPause(k model.ClaimKind) bool    { return k == model.ClaimPause }
func isResume(k model.ClaimKind) bool   { return k == model.ClaimResume }
func isOverbook(k model.ClaimKind) bool { return k == model.ClaimOverbook }
func isResize(k model.ClaimKind) bool   { return k == model.ClaimResize }

// ProfileToProto converts an executor profile.
func ProfileToProto(p model.Profile) *replogv1.Profile {
	resources := sortedList(p.Resources, func(name string, n int) *replogv1.ResourceAmount {
		return &replogv1.ResourceAmount{Name: name, Amount: int32(n)}
	})
	return &replogv1.Profile{
		Cores: int32(p.Cores), MemoryMib: p.MemoryMiB, Resources: resources,
		BaseOverheadMib: p.Overhead.BaseMiB, OffHeapMib: p.Overhead.OffHeapMiB, PysparkMib: p.Overhead.PySparkMiB,
		MinCores: int32(p.MinCores), FixedHeap: p.FixedHeap, MinOverheadMib: p.MinOverheadMiB,
	}
}

// ProfileFromProto is the inverse of ProfileToProto.
func ProfileFromProto(p *replogv1.Profile) model.Profile {
	return model.Profile{
		Cores:          int(p.GetCores()),
		MemoryMiB:      p.GetMemoryMib(),
		MinCores:       int(p.GetMinCores()),
		FixedHeap:      p.GetFixedHeap(),
		MinOverheadMiB: p.GetMinOverheadMib(),
		Overhead: model.Overhead{
			BaseMiB: p.GetBaseOverheadMib(), OffHeapMiB: p.GetOffHeapMib(), PySparkMiB: p.GetPysparkMib(),
		},
		Resources: mapOrNil(p.GetResources(), func(r *replogv1.ResourceAmount) (string, int) {
			return r.GetName(), int(r.GetAmount())
		}),
	}
}

func encodeResources(m model.Resources) []*replogv1.ResourceAddresses {
	return sortedList(m, func(k string, v []string) *replogv1.ResourceAddresses {
		return &replogv1.ResourceAddresses{Name: k, Addresses: v}
	})
}

func decodeResources(list []*replogv1.ResourceAddresses) model.Resources {
	return mapOrNil(list, func(p *replogv1.ResourceAddresses) (string, []string) {
		return p.GetName(), p.GetAddresses()
	})
}

func encodeLabels(m map[string]string) []*replogv1.Label {
	return sortedList(m, func(k, v string) *replogv1.Label {
		return &replogv1.Label{Name: k, Value: v}
	})
}

func decodeLabels(list []*replogv1.Label) map[string]string {
	return mapOrNil(list, func(p *replogv1.Label) (string, string) {
		return p.GetName(), p.GetValue()
	})
}

func encodeProfiles(m map[int]model.Profile) []*replogv1.NumberedProfile {
	return sortedList(m, func(k int, v model.Profile) *replogv1.NumberedProfile {
		return &replogv1.NumberedProfile{Id: int32(k), Profile: ProfileToProto(v)}
	})
}

func decodeProfiles(list []*replogv1.NumberedProfile) map[int]model.Profile {
	return toMap(list, func(p *replogv1.NumberedProfile) (int, model.Profile) {
		return int(p.GetId()), ProfileFromProto(p.GetProfile())
	})
}

func encodeProfileCounts(m map[int]int) []*replogv1.ProfileCount {
	return sortedList(m, func(k, v int) *replogv1.ProfileCount {
		return &replogv1.ProfileCount{Id: int32(k), Count: int32(v)}
	})
}

func decodeProfileCounts(list []*replogv1.ProfileCount) map[int]int {
	return toMap(list, func(p *replogv1.ProfileCount) (int, int) {
		return int(p.GetId()), int(p.GetCount())
	})
}

func encodeCauseCounts(m map[model.Cause]int) []*replogv1.CauseCount {
	return sortedList(m, func(k model.Cause, v int) *replogv1.CauseCount {
		return &replogv1.CauseCount{Cause: string(k), Count: int64(v)}
	})
}

func decodeCauseCounts(list []*replogv1.CauseCount) map[model.Cause]int {
	return toMap(list, func(p *replogv1.CauseCount) (model.Cause, int) {
		return model.Cause(p.GetCause()), int(p.GetCount())
	})
}

// sortedList converts the entries of m in key order. It returns nil for an empty map.
func sortedList[K cmp.Ordered, V, P any](m map[K]V, entry func(K, V) P) []P {
	if len(m) == 0 {
		return nil
	}
	keys := make([]K, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	list := make([]P, len(keys))
	for i, k := range keys {
		list[i] = entry(k, m[k])
	}
	return list
}

// toMap never returns nil, so the FSM can write to the result.
func toMap[K comparable, V, P any](list []P, entry func(P) (K, V)) map[K]V {
	m := make(map[K]V, len(list))
	for _, p := range list {
		k, v := entry(p)
		m[k] = v
	}
	return m
}

// mapOrNil is like toMap but returns nil for an empty list.
func mapOrNil[K comparable, V, P any](list []P, entry func(P) (K, V)) map[K]V {
	if len(list) == 0 {
		return nil
	}
	return toMap(list, entry)
}

// encodePeriod omits the zero value, so that the records of earlier feature levels keep their hashes.
func encodePeriod(p model.Period) *replogv1.Period {
	if p == (model.Period{}) {
		return nil
	}
	return &replogv1.Period{Key: int64(p.Key), End: int64(p.End)}
}

func decodePeriod(p *replogv1.Period) model.Period {
	return model.Period{Key: model.DueKey(p.GetKey()), End: model.DueKey(p.GetEnd())}
}

// PeriodToProto returns nil for the zero value.
func PeriodToProto(p model.Period) *replogv1.Period { return encodePeriod(p) }

// PeriodFromProto returns the zero value for nil.
func PeriodFromProto(p *replogv1.Period) model.Period { return decodePeriod(p) }
