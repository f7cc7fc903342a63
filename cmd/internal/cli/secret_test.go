//go:build linux

package cli

import (
	"io"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/secret"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestSecretSet_PromptRefusesWhatItWouldTruncate(t *testing.T) {
	testtier.Real(t)
	for typed, refused := range map[string]bool{"pässword\r\n": false, "BEGIN\rkey\rEND": true, strings.Repeat("x", 4100) + "\r": true} {
		screen, terminal := openTerminal(t)
		if _, err := term.MakeRaw(int(terminal.Fd())); err != nil {
			t.Fatal(err)
		}
		screen.WriteString(typed)
		set, _, _ := secret.NewSecret(cmdutil.Streams{In: terminal, Err: io.Discard}).Find([]string{"set"})
		set.SetContext(t.Context())
		err := set.PreRunE(set, nil)
		if unread, _ := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCINQ); (err != nil) != refused || unread > 0 {
			t.Errorf("%.20q: got %v and %d unread bytes, want none and refused: %t", typed, err, unread, refused)
		}
	}
}
