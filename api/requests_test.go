package api

import (
	"errors"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestSetTargetsRequest_BoundsLists(t *testing.T) {
	const n = maxListed + 1
	for i, r := range []SetTargetsRequest{{Kill: make([]model.ExecutorID, n)}, {Excluded: make([]model.WorkerID, n)}} {
		if err := r.Validate(); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("request %d: got %v, want ErrInvalid", i, err)
		}
	}
}
