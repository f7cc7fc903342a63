package model

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// A webhook is a StoredSecret whose value is a URL, so it is encrypted, rekeyed and restored like one.
const (
	// WebhookOwner owns the secrets that are webhooks. It equals no QualifiedName: an authenticated name has no
	// space, and any other has a suffix.
	WebhookOwner = "cluster webhooks"
	// NoKey is the KeyID of a webhook that a master without a secrets key has stored.
	NoKey = "none"

	// MaxWebhooks also bounds the leader's concurrent requests, because it sends one at a time to each.
	MaxWebhooks        = 100
	maxWebhookURLBytes = 2048
)

// IsWebhook reports whether s is a webhook, and not a user's secret.
func (s *StoredSecret) IsWebhook() bool { return s.Owner == WebhookOwner }

// Unencrypted reports whether Ciphertext is the value itself. Only a webhook can be unencrypted.
func (s *StoredSecret) Unencrypted() bool { return s.IsWebhook() && s.KeyID == NoKey }

// ValidWebhookName validates the name of a webhook. The error omits it, because it may be a misplaced URL.
func ValidWebhookName(name string) error {
	if !storedSecretName.MatchString(name) {
		return fmt.Errorf("%w: a webhook's name is not its URL: it must be 1 to 64 letters, digits, '.', '-' or '_', "+
			"and not start with '.' or '-'", ErrInvalid)
	}
	return nil
}

// ParseWebhookURL parses the URL of a webhook. The error omits it.
func ParseWebhookURL(text Secret) (*url.URL, error) {
	u, err := url.Parse(text.Reveal())
	wellFormed := err == nil && len(text) <= maxWebhookURLBytes && !strings.Contains(text.Reveal(), " ")
	if !wellFormed || !slices.Contains([]string{"http", "https"}, u.Scheme) || u.Hostname() == "" {
		return nil, fmt.Errorf("%w: a webhook's URL must be http[s]://HOST[:PORT][/PATH], "+
			"without spaces and with at most %d bytes", ErrInvalid, maxWebhookURLBytes)
	}
	return u, nil
}
