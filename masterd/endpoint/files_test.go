package endpoint

import (
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestMayDownload_OnlyTheOwner(t *testing.T) {
	j := &model.Job{ID: "d", Verified: true}
	j.Spec.User = "ann"
	for who, want := range map[api.Reader]bool{
		{Principal: "ann", Role: model.RoleSubmitter}:                      true,
		{Principal: "ann", Role: model.RoleOperator}:                       true,
		{Principal: "ann", Role: model.RoleViewer}:                         false,
		{Principal: "ann", Role: model.RoleSubmitter, OnlyDriver: "other"}: false,
		{Principal: "ann", Role: model.RoleOperator, Unverified: true}:     false,
		{Principal: "bob", Role: model.RoleOperator}:                       false,
	} {
		if got := mayDownload(who, j); got != want {
			t.Errorf("%+v: got %t, want %t", who, got, want)
		}
	}
}
