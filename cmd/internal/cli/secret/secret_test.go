package secret

import (
	"io"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

func TestAskSecret_CleansAPasswordAndKeepsAnythingElse(t *testing.T) {
	want := map[string]string{"\ufeffabc": "abc", "abc\n\n": "abc", " a\tb \n": " a\tb ", "\xff\xfea\x00b\x00": "ab"}
	for _, text := range clitest.SavedForms("Zürich\n") {
		want[text] = "Zürich"
	}
	for _, exact := range []string{
		"\x05\x02\x00\x00\x00\x41keytab\r\n", "a\r\nb\r\n", "\ufeff{\n}\n", "Z\xfcrich\n",
		"\xff\xfe\x31\x5a\x77\x6b", "\xff\xfea\x00\x01\x00", "\xfe\xff\x00a\xd8",
	} {
		want[exact] = exact
	}
	for input, value := range want {
		if got, err := askSecret(t.Context(), clitest.StdinOf(input)); got.Reveal() != value || err != nil {
			t.Errorf("%q: got %q, %v, want %q", input, got.Reveal(), err, value)
		}
	}
	long := strings.Repeat("x", model.MaxSecretBytes)
	for _, input := range []string{"\ufeff\r\n", long + "\n\n\nmore", "\ufeff" + long + "more"} {
		if got, err := askSecret(t.Context(), clitest.StdinOf(input)); err == nil {
			t.Errorf("%.20q: got %d bytes, want an error", input, len(got.Reveal()))
		}
	}
}

func TestSecrets_ShowTheKeyOnlyWhenWide(t *testing.T) {
	t.Parallel()
	table := func(w io.Writer) error {
		return secretsTable(w, []api.SecretView{{Name: "db", User: "ann", KeyID: "0123abcd"}})
	}
	clitest.WantWords(t, clitest.Render(t, cmdutil.FormatTable, table), "NAME OWNER UPDATED db")
	clitest.WantWords(t, clitest.Render(t, cmdutil.FormatWide, table), "ENCRYPTION KEY ID db ann - 0123abcd")
}

func TestTables_FitAndLoseNothingWhenWide(t *testing.T) {
	t.Parallel()
	clitest.CheckTables(t, map[string]func(io.Writer) error{
		"secrets": func(w io.Writer) error {
			return secretsTable(w, []api.SecretView{{Name: clitest.LongName, User: clitest.LongName, UpdatedAt: clitest.LongAgo, KeyID: "0123456789abcdef"}})
		},
	})
}
