package secretkeys

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestJobKey_IsDeterministicForOneOwner(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	id, _ := AddKey(path)
	set, err := Load(path)
	if err != nil {
		t.Fatal(err)
	}
	key, err := set.JobKey(id, nil)
	if err != nil {
		t.Fatal(err)
	}
	nonceOf := func(owner, value string) string {
		_, ciphertext, _ := model.ParseEncrypted(key.Encrypt(owner, value))
		return string(ciphertext[:12])
	}
	text := key.Encrypt("ann", "x")
	if key.Encrypt("ann", "x") != text || nonceOf("bob", "x") == nonceOf("ann", "x") || nonceOf("ann", "y") == nonceOf("ann", "x") {
		t.Error("want the same text for the same owner and value, and another nonce otherwise")
	}
	_, ciphertext, _ := model.ParseEncrypted(text)
	if got, err := key.Decrypt("ann", ciphertext); err != nil || got != "x" {
		t.Errorf("the owner: got %q, %v; want x", got.Reveal(), err)
	}
	if _, err := key.Decrypt("bob", ciphertext); !errors.Is(err, model.ErrRejected) {
		t.Errorf("another user: got %v, want ErrRejected", err)
	}
	if _, err := set.JobKey("000000000000", nil); !errors.Is(err, model.ErrUnavailable) {
		t.Errorf("an unknown key: got %v, want ErrUnavailable", err)
	}
}
