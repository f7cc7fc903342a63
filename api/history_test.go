package api

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestHistoryRequest_OnlyUnmergedDriversHaveTheStateError(t *testing.T) {
	rec := &model.HistoryRecord{Kind: model.KindDriver, State: model.JobFailed, Errored: true}
	for req, want := range map[HistoryRequest]bool{
		{State: "ERROR"}: true, {State: "FAILED"}: false, {State: "FAILED", Merge: true}: true,
	} {
		if got := req.Matches(rec); got != want {
			t.Errorf("%+v matches a lost driver: got %t, want %t", req, got, want)
		}
	}
}
