package scheduler

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestContested_MemoryOfOneWorker(t *testing.T) {
	wants := func(user string, count, cores int, memoryGiB int64) request {
		return request{model.Tenant{User: user}, model.Amount{Cores: cores, MemoryMiB: memoryGiB << 10}, count}
	}
	offers := []model.Amount{{Cores: 4, MemoryMiB: 64 << 10}, {Cores: 4, MemoryMiB: 16 << 10}}
	for name, tc := range map[string]struct {
		requests []request
		want     bool
	}{
		"nobody":                 {nil, false},
		"one user":               {[]request{wants("ann", 9, 1, 9), wants("ann", 9, 1, 8)}, false},
		"cores run out first":    {[]request{wants("ann", 99, 1, 4), wants("ben", 99, 2, 8)}, false},
		"enough for both":        {[]request{wants("ann", 99, 1, 1), wants("ben", 1, 1, 13)}, false},
		"backlog of one user":    {[]request{wants("ann", 99, 1, 1), wants("ben", 99, 1, 13)}, false},
		"too little for both":    {[]request{wants("ann", 99, 1, 1), wants("ben", 1, 1, 14)}, true},
		"one fills the memory":   {[]request{wants("ann", 2, 1, 8), wants("ben", 1, 1, 1)}, true},
		"rival fits nowhere":     {[]request{wants("ann", 2, 1, 8), wants("ben", 1, 5, 1)}, false},
		"rival wants no process": {[]request{wants("ann", 2, 1, 8), wants("ben", 0, 1, 1)}, false},
	} {
		user, memory := func(t model.Tenant) model.Tenant { return t }, func(a model.Amount) int64 { return a.MemoryMiB }
		if got := contested(tc.requests, offers, user, memory); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}
