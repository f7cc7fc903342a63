package endpoint

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestWholeEntries_NeverSplitsAnEntry(t *testing.T) {
	for limit, want := range map[int]int{1: 2, 2: 2, 3: 2, 4: 4} {
		lines := []model.AuditLine{{Index: 1}, {Index: 1}, {Index: 2}, {Index: 2}, {Index: 3}}
		if got := len(wholeEntries(lines, limit)); got != want {
			t.Errorf("limit %d: got %d lines, want %d", limit, got, want)
		}
	}
}
