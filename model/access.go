package model

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
)

// Role is a user's access level. Each role includes the permissions of the lower ones.
type Role string

// User roles. RoleNone grants no access.
const (
	RoleNone      Role = ""
	RoleViewer    Role = "viewer"    // read-only access
	RoleSubmitter Role = "submitter" // may submit applications and kill its own
	RoleOperator  Role = "operator"  // full access
)

// Roles lists the user roles from least to most privileged.
func Roles() []Role { return []Role{RoleViewer, RoleSubmitter, RoleOperator} }

// Includes reports whether r has at least the permissions of want.
func (r Role) Includes(want Role) bool {
	return slices.Index(Roles(), r) >= slices.Index(Roles(), want)
}

// ParseRole parses a role name. Errors wrap ErrInvalid.
func ParseRole(s string) (Role, error) {
	if !slices.Contains(Roles(), Role(s)) {
		return RoleNone, fmt.Errorf("%w: role %q: must be %s, %s or %s",
			ErrInvalid, s, RoleViewer, RoleSubmitter, RoleOperator)
	}
	return Role(s), nil
}

// Secret is a string that is replaced by a placeholder when it is formatted, logged or encoded as
// JSON or text. The exceptions are %p and %w, which vet rejects for this type. Use Reveal to get
// the value.
type Secret string

const hidden = "[secret]"

// String returns a placeholder, or "" if the secret is empty.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return hidden
}

// GoString implements fmt.GoStringer with the placeholder.
func (s Secret) GoString() string { return s.String() }

// Format writes the placeholder for every verb. Without it, fmt would print the raw value for a
// mismatched verb such as %d.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, s.String()) }

// MarshalText encodes the placeholder.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// MarshalJSON encodes the placeholder.
func (s Secret) MarshalJSON() ([]byte, error) { return json.Marshal(s.String()) }

// Reveal returns the raw value. Use it only for RPCs and for files with mode 0600.
func (s Secret) Reveal() string { return string(s) }

// Is reports whether two secrets are equal, in constant time.
func (s Secret) Is(other Secret) bool {
	return subtle.ConstantTimeCompare([]byte(s), []byte(other)) == 1
}

const (
	// bearerPrefix makes tokens recognisable to users and secret scanners.
	bearerPrefix = "hearth_"
	bearerBytes  = 32
	// MaxBearerBytes is the maximum length of an unparsed bearer token.
	MaxBearerBytes = 128
)

// NewBearer generates a bearer token from 256 bits read from random.
func NewBearer(random io.Reader) (Secret, error) {
	var raw [bearerBytes]byte
	if _, err := io.ReadFull(random, raw[:]); err != nil {
		return "", fmt.Errorf("generate token: %w", err)
	}
	return Secret(encodeBearer(raw)), nil
}

// encodeBearer appends a CRC-32, so that a client can tell a corrupt token file
// from a revoked token.
func encodeBearer(raw [bearerBytes]byte) string {
	checked := binary.BigEndian.AppendUint32(raw[:], crc32.ChecksumIEEE(raw[:]))
	return bearerPrefix + base64.RawURLEncoding.EncodeToString(checked)
}

// ParseBearer checks the format and checksum of a token's secret. The error
// never contains the secret.
func ParseBearer(s string) (Secret, error) {
	raw, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(s, bearerPrefix))
	if err != nil || len(raw) < bearerBytes || s != encodeBearer([bearerBytes]byte(raw)) {
		return "", fmt.Errorf("token is corrupt: a token is %q and %d characters that end in a checksum; "+
			"copy it again, or have an operator replace it with `hearth operator token create`",
			bearerPrefix, base64.RawURLEncoding.EncodedLen(bearerBytes+crc32.Size))
	}
	return Secret(s), nil
}

// TokenHash is the SHA-256 of a bearer token. The cluster stores only this hash. A token has 256
// random bits, so a slow password hash is unnecessary.
type TokenHash [sha256.Size]byte

// HashBearer hashes a token's secret.
func HashBearer(s Secret) TokenHash { return sha256.Sum256([]byte(s)) }

// ID returns the token's public ID, which is a prefix of the hash.
func (h TokenHash) ID() TokenID { return TokenID(tokenIDPrefix + hex.EncodeToString(h[:6])) }

// TokenID identifies a token in listings and in the audit log.
type TokenID string

const tokenIDPrefix = "token-"

// IsTokenID reports whether a credential, as in AuditLine, is a TokenID.
func IsTokenID(credential string) bool { return strings.HasPrefix(credential, tokenIDPrefix) }

// Token is the replicated record of an access token. It does not contain the secret.
type Token struct {
	ID   TokenID
	Name string // principal that the token authenticates
	Role Role
	Hash TokenHash
	// ExpiresTick is the expiry time on the cluster clock in ms, or 0 for no expiry. Wall clock
	// jumps do not affect it.
	ExpiresTick int64
	ExpiresWall int64 // ms since 1970, for display; 0 = never
	CreatedWall int64 // ms since 1970, for display
	CreatedBy   string
	// Logouts counts how often the token's browser sessions were ended. Their key depends on it.
	Logouts     uint64
	ChangeIndex uint64
}

// Clone returns a copy.
func (t *Token) Clone() *Token { c := *t; return &c }

// Expired reports whether the token has expired at tick.
func (t *Token) Expired(tick int64) bool { return t.ExpiresTick != 0 && tick >= t.ExpiresTick }

// ExpiresSoon reports whether to warn about a token: in the last quarter of its lifetime, and for at
// most a week.
func ExpiresSoon(leftMs, lifetimeMs int64) bool {
	const weekMs = 7 * 24 * 3600 * 1000
	return leftMs > 0 && leftMs <= min(lifetimeMs/4, weekMs)
}

// QualifiedName marks a name that a client declared, so that it equals no authenticated one. Those
// contain no spaces.
func QualifiedName(principal string, verified bool) string {
	if verified {
		return principal
	}
	return principal + " (unverified)"
}

// ValidTokenName validates a token's principal name. Names of cluster components are refused, to
// keep the audit log unambiguous.
func ValidTokenName(s string) error {
	if s == "" || len(s) > MaxTokenNameBytes {
		return fmt.Errorf("%w: token name: %d bytes, want 1 to %d", ErrInvalid, len(s), MaxTokenNameBytes)
	}
	for _, r := range s {
		if !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_@", r) {
			return fmt.Errorf("%w: token name %q: may contain only letters, digits, '.', '-', '_' and '@'",
				ErrInvalid, s)
		}
	}
	isID := strings.HasPrefix(s, "worker-") || strings.HasPrefix(s, "app-") || strings.HasPrefix(s, "driver-")
	if s == "master" || isID {
		return fmt.Errorf("%w: token name %q: only cluster components have such names", ErrInvalid, s)
	}
	return nil
}
