package keyfile

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
)

// MaxKeys is the maximum number of keys in a file or a keyring.
const MaxKeys = 8

// Parse parses the content of a key file. Errors never include key material.
func Parse(text []byte) ([][]byte, error) {
	var keys [][]byte
	for i, line := range bytes.Split(text, []byte("\n")) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(string(line))
		if err != nil || !slices.Contains([]int{16, 24, 32}, len(key)) {
			return nil, fmt.Errorf("line %d: must be 16, 24 or 32 bytes in base64; "+
				"create one with hearth operator gossip keys generate", i+1)
		}
		keys = append(keys, key)
		if len(keys) > MaxKeys {
			return nil, fmt.Errorf("must hold at most %d keys", MaxKeys)
		}
	}
	if len(keys) == 0 {
		return nil, errors.New("must hold at least one key")
	}
	return keys, nil
}
