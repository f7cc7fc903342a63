package guard

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"time"

	"github.com/hearthd/hearth/model"
)

// keyPrefix marks the keys that Hearth has derived. It is valid Base64.
const keyPrefix = "hearthUI"

// uiTokenLifetime is mostly an allowance for the difference between the master's and the driver's clocks.
const uiTokenLifetime = 5 * time.Minute

// uiKey returns the filter's key in Base64. It does not reveal the secret.
func uiKey(secret model.Secret) string { return keyPrefix + sign([]byte(secret), "spark-ui") }

// UIToken returns a short-lived bearer token for the UIs of the drivers that have this secret. It is a JWT
// (RFC 7519) signed with HS256.
func UIToken(secret model.Secret, now time.Time) string {
	b64 := base64.RawURLEncoding
	key, _ := b64.DecodeString(uiKey(secret)) // uiKey has just encoded it
	claims := fmt.Appendf(nil, `{"exp":%d}`, now.Add(uiTokenLifetime).Unix())
	signed := b64.EncodeToString([]byte(`{"alg":"HS256"}`)) + "." + b64.EncodeToString(claims)
	return signed + "." + sign(key, signed)
}

func sign(key []byte, text string) string {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}
