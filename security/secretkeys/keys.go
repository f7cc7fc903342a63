package secretkeys

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

const (
	keyBytes     = 32
	maxFileBytes = 64 << 10
)

// Set holds the keys of one file. It is safe for concurrent use.
type Set struct {
	// Primary is the ID of the key that encrypts.
	Primary string

	keys    map[string]cipher.AEAD  // by ID
	jobKeys map[string]model.Secret // the material of each key's JobKey, by ID
}

// Load reads a private file with one base64 key per line. The first is the primary key.
func Load(path string) (*Set, error) {
	text, err := read(path)
	if err != nil {
		return nil, err
	}
	return parse(path, text)
}

// AddKey writes a new primary key to a file, which may be missing, and returns its ID.
func AddKey(path string) (string, error) {
	old, err := read(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	key := make([]byte, keyBytes)
	_, _ = rand.Read(key) // never fails
	text := base64.StdEncoding.EncodeToString(key) + "\n" + old
	set, err := parse(path, text)
	if err != nil {
		return "", err
	}
	return set.Primary, atomicfile.Write(path, []byte(text), 0o600)
}

func read(path string) (string, error) {
	switch info, err := os.Stat(path); {
	case err != nil:
		return "", err
	case !info.Mode().IsRegular() || info.Size() > maxFileBytes:
		return "", fmt.Errorf("%s: must be a regular file of at most %d bytes", path, maxFileBytes)
	case info.Mode().Perm()&0o007 != 0:
		return "", fmt.Errorf("%s: mode %04o allows access by all users; run chmod 600", path, info.Mode().Perm())
	}
	return usertext.ReadFile(path, maxFileBytes, usertext.HashComment)
}

func parse(path, text string) (*Set, error) {
	set := &Set{keys: map[string]cipher.AEAD{}, jobKeys: map[string]model.Secret{}}
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil || len(key) != keyBytes {
			return nil, fmt.Errorf("%s, line %d: must be %d bytes in base64, "+
				"as `hearth operator secrets keygen` writes", path, i+1, keyBytes)
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		sum := sha256.Sum256(key)
		id := hex.EncodeToString(sum[:6])
		set.keys[id], err = cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return nil, err
		}
		set.jobKeys[id], err = deriveJobKey(key)
		if err != nil {
			return nil, err
		}
		if set.Primary == "" {
			set.Primary = id
		}
	}
	if set.Primary == "" {
		return nil, fmt.Errorf("%s has no key; write one with `hearth operator secrets keygen`", path)
	}
	return set, nil
}

// Has reports whether the set has the key with this ID.
func (set *Set) Has(id string) bool { return set.keys[id] != nil }

// Encrypt returns the record of a value, under the primary key.
func (set *Set) Encrypt(owner, name string, value model.Secret) *model.StoredSecret {
	s := &model.StoredSecret{Owner: owner, Name: name, KeyID: set.Primary}
	s.Ciphertext = set.keys[set.Primary].Seal(nil, nil, []byte(value), associatedData(s))
	return s
}

// Decrypt returns the value of a record. The error wraps model.ErrUnavailable if the key is missing, and
// model.ErrRejected if the record was altered.
func (set *Set) Decrypt(s *model.StoredSecret) (model.Secret, error) {
	if s.Unencrypted() {
		return model.Secret(s.Ciphertext), nil
	}
	if !set.Has(s.KeyID) {
		return "", errLacksKey(s.KeyID)
	}
	value, err := set.keys[s.KeyID].Open(nil, nil, s.Ciphertext, associatedData(s))
	if err != nil {
		return "", fmt.Errorf("%w: secret %s of %s is corrupt; set it again", model.ErrRejected, s.Name, s.Owner)
	}
	return model.Secret(value), nil
}

func errLacksKey(id string) error {
	return fmt.Errorf("%w: secrets.key_file lacks key %s; an operator must restore it", model.ErrUnavailable, id)
}

// associatedData keeps an edited backup from giving the ciphertext of one user or group to another.
func associatedData(s *model.StoredSecret) []byte {
	return []byte("hearth secret\x00" + s.Owner + "\x00" + s.Name)
}
