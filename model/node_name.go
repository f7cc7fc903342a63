package model

import (
	"cmp"
	"fmt"
	"strings"
)

// MaxNodeNameBytes bounds the name of a master or worker. It is Linux's limit for a host name.
const MaxNodeNameBytes = 64

// ValidNodeName checks the name of a master or worker. The empty name means none. Errors wrap
// ErrInvalid.
func ValidNodeName(name string) error {
	const alphanumeric = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	if name == "" {
		return nil
	}
	validCharacters := strings.Contains(alphanumeric, name[:1]) && strings.Trim(name, alphanumeric+"._-") == ""
	if len(name) <= MaxNodeNameBytes && validCharacters {
		return nil
	}
	return fmt.Errorf(
		"%w: node name %.80q: must be at most %d letters, digits, '.', '_' or '-', and begin with a letter or digit",
		ErrInvalid, name, MaxNodeNameBytes)
}

// DisplayName returns the worker's name, or its host name if it has none.
func (o Offer) DisplayName() string { return cmp.Or(o.Name, o.Hostname) }
