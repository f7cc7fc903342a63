package user

import (
	"io"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
	"github.com/hearthd/hearth/model"
)

func TestTables_FitAndLoseNothingWhenWide(t *testing.T) {
	t.Parallel()
	tokens := []api.TokenView{{
		ID: "token-0123456789ab", Name: clitest.LongName, Role: model.RoleSubmitter,
		CreatedAt: clitest.LongAgo, CreatedBy: clitest.LongName,
	}}
	clitest.CheckTables(t, map[string]func(io.Writer) error{
		"tokens": func(w io.Writer) error { return tokenTable(w, tokens) },
		"users": func(w io.Writer) error {
			return usersTable(w, []UserView{{clitest.LongName, []string{clitest.LongText}, tokens, nil}})
		},
		"groups": func(w io.Writer) error {
			return groupsTable(w, []GroupView{{Name: clitest.LongName, Members: []string{clitest.LongText}}})
		},
	})
}
