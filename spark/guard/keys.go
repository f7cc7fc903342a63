package guard

import (
	"crypto/sha256"
	"fmt"

	"github.com/hearthd/hearth/model"
)

// ServerToken derives the token that a Connect or History Server expects from the credential of its attempt, like
// Relay.java.
func ServerToken(credential model.Secret) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte("spark-connect:"+credential.Reveal())))
}

// Keys returns a process's spark.authenticate.secret and its credential for the masters, with the keys that derive
// from them. Either may be empty.
func Keys(secret, credential model.Secret) (keys []string) {
	if secret != "" {
		keys = append(keys, secret.Reveal(), uiKey(secret))
	}
	if credential != "" {
		keys = append(keys, credential.Reveal(), ServerToken(credential))
	}
	return keys
}
