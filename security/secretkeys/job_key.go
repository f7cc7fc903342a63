package secretkeys

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"

	"github.com/hearthd/hearth/model"
)

// A JobKey encrypts the values inside the specs of jobs. It is derived from a key of the file, and has that key's ID.
// It is safe for concurrent use.
type JobKey struct {
	id       string
	aead     cipher.AEAD
	nonceKey []byte
}

// jobKeyBytes covers an AES key and an HMAC key.
const jobKeyBytes = 2 * keyBytes

func deriveJobKey(key []byte) (model.Secret, error) {
	derived, err := hkdf.Key(sha256.New, key, nil, "hearth job values", jobKeyBytes)
	return model.Secret(derived), err
}

// StoredJobKey returns the primary key's JobKey as a secret. Once that is stored, a rekey makes the JobKey outlive the
// key from which it was derived, so the specs that use it need no change.
func (set *Set) StoredJobKey() *model.StoredSecret {
	return set.Encrypt(model.JobKeysOwner, set.Primary, set.jobKeys[set.Primary])
}

// JobKey returns the key with an ID. stored is its secret, or nil if there is none. The error wraps
// model.ErrUnavailable if the file lacks the necessary key.
func (set *Set) JobKey(id string, stored *model.StoredSecret) (*JobKey, error) {
	material, derived := set.jobKeys[id]
	var err error
	switch {
	case derived:
	case stored == nil:
		err = errLacksKey(id)
	default:
		material, err = set.Decrypt(stored)
	}
	if err != nil {
		return nil, err
	}
	if len(material) != jobKeyBytes {
		return nil, fmt.Errorf("%w: the stored key %s is corrupt", model.ErrRejected, id)
	}
	block, err := aes.NewCipher([]byte(material[:keyBytes]))
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCM(block)
	return &JobKey{id: id, aead: aead, nonceKey: []byte(material[keyBytes:])}, err
}

// Encrypt returns the text that stands for a value in the specs of owner, who is a model.QualifiedName.
//
// The nonce is an HMAC of the owner and the value, as in SIV (RFC 5297). Equal values of one owner therefore have equal
// texts, so the FSM can compare submissions without a key.
func (k *JobKey) Encrypt(owner, value string) string {
	mac := hmac.New(sha256.New, k.nonceKey)
	mac.Write([]byte(owner + "\x00" + value))
	nonce := mac.Sum(nil)[:k.aead.NonceSize()]
	return model.FormatEncrypted(k.id, append(nonce, k.aead.Seal(nil, nonce, []byte(value), []byte(owner))...))
}

// Decrypt is the inverse of Encrypt, given the ciphertext from model.ParseEncrypted. Errors wrap model.ErrRejected.
func (k *JobKey) Decrypt(owner string, ciphertext []byte) (model.Secret, error) {
	if n := k.aead.NonceSize(); len(ciphertext) >= n {
		if value, err := k.aead.Open(nil, ciphertext[:n], ciphertext[n:], []byte(owner)); err == nil {
			return model.Secret(value), nil
		}
	}
	return "", fmt.Errorf("%w: a value in the job starts with hearth-encrypted:, but it is corrupt or belongs to "+
		"another user; submit the job with the value itself", model.ErrRejected)
}
