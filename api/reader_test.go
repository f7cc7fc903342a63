package api

import (
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestReader_Sees(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, owner string
		reader      Reader
		want        bool
	}{
		{"operator", "ann", Reader{Role: model.RoleOperator}, true},
		{"owner", "ann", Reader{Principal: "ann", Role: model.RoleSubmitter}, true},
		{"owner with a read-only token", "ann", Reader{Principal: "ann", Role: model.RoleViewer}, true},
		{"unverified name of the owner", "ann", Reader{Principal: "ann", Role: model.RoleSubmitter, Unverified: true}, false},
		{"its driver", "ann", Reader{Principal: "ann", Role: model.RoleSubmitter, OnlyDriver: "driver-1"}, true},
		{"another driver of the owner", "ann", Reader{Principal: "ann", Role: model.RoleSubmitter, OnlyDriver: "driver-2"}, false},
		{"another submitter", "ann", Reader{Principal: "bob", Role: model.RoleSubmitter}, false},
		{"worker with the owner's name", "ann", Reader{Principal: "ann"}, false},
		{"anonymous viewer, unnamed owner", "", Reader{Role: model.RoleViewer}, false},
	} {
		if got := tc.reader.Sees(Owner{tc.owner, "driver-1"}); got != tc.want {
			t.Errorf("%s: got %t, want %t", tc.name, got, tc.want)
		}
	}
}
