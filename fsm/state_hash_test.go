package fsm

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

// Masters of different versions compare state hashes, so neither a protobuf
// upgrade nor a new field may change the hash of an existing record.
func TestHasher_GoldenHashes(t *testing.T) {
	t.Parallel()
	gpus := model.Resources{"gpu": {"0", "1"}, "fpga": {"a"}}
	profile := model.Profile{Cores: 2, MemoryMiB: 512, Resources: map[string]int{"gpu": 2, "fpga": 1}}
	worker := &model.Worker{ID: "w1", Incarnation: 3, Offer: model.Offer{Cores: 8, MemoryMiB: 4096, Resources: gpus}}
	executor := &model.Executor{Job: "a1", ID: 2, Worker: "w1", Cores: 2, Resources: gpus, ExitCode: -1, PlacedWall: 1 << 40, Leaving: true}
	app := &model.Job{
		ID: "a1", Number: 1, Token: "secret", CoresLeaving: 2,
		Profiles: map[int]model.Profile{0: profile, 1: {}}, Targets: map[int]int{0: 4, 1: 0},
		Spec: model.JobSpec{
			Name: "größe", Profile: profile,
			ProcessSpec: model.ProcessSpec{Require: map[string]string{"zone": "a", "arch": "arm64"}},
		},
	}
	result := encodeResult(Result{Text: "ok", Index: 7, Job: "a1", Placements: []PlacementResult{{Executor: 2}, {}}})

	var h hasher
	for _, tc := range []struct {
		record string
		got    Hash
		want   string
	}{
		{"meta", h.meta(&meta{settings: &model.Settings{MaxDrivers: 3}, nextApp: 2}), "567c9221ebf28d4288e951e995b39390"},
		{"master", h.master(&model.Master{ID: "m1", RaftAddr: "m1:7071"}), "75c2ed48e13e5f1475c6beec4ae0a9ac"},
		{"worker", h.worker(worker), "8e8e28dd1f58c9773dacaf1ac058853c"},
		{"offer", h.offer(worker), "8136c96415fe4b67f3a128ea2d9f4e60"},
		{"app", h.job(app), "f899003eac6caebb260332bbe74bd4f8"},
		{"spec", h.spec(app), "080aac6879a29969e6c23adbf94be50d"},
		{"executor", h.executor(executor), "1951a219b72d5899f14dbeb14bb2c0b6"},
		{"finished", h.finished(executor), "17f80cf190ebb672cb61c0d5f854b477"},
		{"request", h.request(&cachedResult{id: "r1", index: 7, result: result}), "dc902d8dcb5235ef4ee142399a0f2b48"},
		{"audit", h.auditLine(&model.AuditLine{Index: 7, Principal: "ann"}), "d70c513df7954a862ada0f3c1b43f326"},
		{"token", h.token(&model.Token{Role: model.RoleOperator}), "d86aac5ec46f550460c1d19ab2a9e3b5"},
	} {
		if got := tc.got.String(); got != tc.want {
			t.Errorf("%s hash = %s, want %s", tc.record, got, tc.want)
		}
	}
}
