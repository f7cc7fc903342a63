package model

import (
	"bytes"
	"encoding/base64"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// An encrypted value takes the place of its clear text in a spec: as the value of a variable, a property or an
// argument NAME=VALUE, or as the content of a file. So it is copied, compared and deleted with that spec, and the FSM
// need not know about it. See ADR 0034.

const (
	encryptedPrefix = "hearth-encrypted:"
	// JobKeysOwner owns the secrets that are the keys of encrypted values, so that those are rekeyed and restored like
	// any secret. Like WebhookOwner, it equals no QualifiedName.
	JobKeysOwner = "cluster jobs"
)

var encryptedForm = regexp.MustCompile(`^` + encryptedPrefix + `([0-9a-f]{12}):([\w-]{38,})$`)

// FormatEncrypted returns the text that stands for a value.
func FormatEncrypted(keyID string, ciphertext []byte) string {
	return encryptedPrefix + keyID + ":" + base64.RawURLEncoding.EncodeToString(ciphertext)
}

// ParseEncrypted is the inverse of FormatEncrypted. ok is false for any other text.
func ParseEncrypted(text string) (keyID string, ciphertext []byte, ok bool) {
	if !strings.HasPrefix(text, encryptedPrefix) { // the fast path of every launch
		return "", nil, false
	}
	m := encryptedForm.FindStringSubmatch(text)
	if m == nil {
		return "", nil, false
	}
	ciphertext, err := base64.RawURLEncoding.DecodeString(m[2])
	return m[1], ciphertext, err == nil
}

// IsEncrypted reports whether text is a result of FormatEncrypted.
func IsEncrypted(text string) bool {
	_, _, ok := ParseEncrypted(text)
	return ok
}

// IsEncrypted reports whether the file's content is an encrypted value.
func (f File) IsEncrypted() bool {
	return bytes.HasPrefix(f.Data, []byte(encryptedPrefix)) && IsEncrypted(string(f.Data))
}

// A ValueFunc returns what replaces the value of a variable, a property or an argument, or the content of a keytab,
// whose name is then empty.
type ValueFunc func(name, value string) string

// WithValues returns a copy of s in which replace has chosen each value that may be encrypted.
func (s ProcessSpec) WithValues(replace ValueFunc) ProcessSpec {
	s.Command.Argv, s.Command.Env = replace.assignments(s.Command.Argv), replace.assignments(s.Command.Env)
	s.SparkProperties = replace.Properties(s.SparkProperties)
	s.Files = slices.Clone(s.Files)
	for i, f := range s.Files {
		if f.IsKeytab() {
			s.Files[i].Data = []byte(replace("", string(f.Data)))
		}
	}
	return s
}

// WithValues is ProcessSpec.WithValues, and also covers OwnSettings.
func (s JobSpec) WithValues(replace ValueFunc) JobSpec {
	s.ProcessSpec = s.ProcessSpec.WithValues(replace)
	if s.OwnSettings != nil {
		own := *s.OwnSettings
		own.Properties = replace.Properties(own.Properties)
		s.OwnSettings = &own
	}
	return s
}

// Properties returns a copy of properties with the replaced values.
func (replace ValueFunc) Properties(properties map[string]string) map[string]string {
	properties = maps.Clone(properties)
	for name, value := range properties {
		properties[name] = replace(name, value)
	}
	return properties
}

func (replace ValueFunc) assignments(entries []string) []string {
	entries = slices.Clone(entries)
	for i, entry := range entries {
		name, value, _ := strings.Cut(strings.TrimPrefix(entry, "--conf="), "=")
		if name != "" && value != "" {
			entries[i] = entry[:len(entry)-len(value)] + replace(name, value)
		}
	}
	return entries
}

// EncryptedValues returns the encrypted values in s, in any order and possibly more than once.
func (s *ProcessSpec) EncryptedValues() (values []string) {
	s.WithValues(func(_, value string) string {
		if IsEncrypted(value) {
			values = append(values, value)
		}
		return value
	})
	return values
}

// Decrypted returns a copy of s with the clear text of its encrypted values, which are the keys of decrypted.
// complete is false if one is missing there.
func (s *ProcessSpec) Decrypted(decrypted map[string]Secret) (out ProcessSpec, complete bool) {
	complete = true
	out = s.WithValues(func(_, value string) string {
		if !IsEncrypted(value) {
			return value
		}
		text, ok := decrypted[value]
		complete = complete && ok
		return text.Reveal()
	})
	return out, complete
}

// NeedsDecryption reports whether a worker must ask a master for secrets or encrypted values.
func (s *ProcessSpec) NeedsDecryption() bool {
	return len(s.Secrets) > 0 || len(s.EncryptedValues()) > 0
}
