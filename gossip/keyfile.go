package gossip

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"os"

	"github.com/hashicorp/memberlist"
)

// maxKeyFileBytes is the size limit of a key file.
const maxKeyFileBytes = 64 << 10

// ReadKeyFile reads one base64 key per line, primary first. It skips blank lines and # comments,
// and rejects a file that other users can access.
func ReadKeyFile(path string) ([][]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("read gossip keys: %w", err)
	}
	switch mode := info.Mode(); {
	case !mode.IsRegular() || info.Size() > maxKeyFileBytes:
		return nil, fmt.Errorf("read gossip keys: %s: must be a regular file of at most %d bytes",
			path, maxKeyFileBytes)
	case mode.Perm()&0o077 != 0:
		return nil, fmt.Errorf("read gossip keys: %s: must be readable only by its owner (mode %04o); "+
			"run chmod 600 %s and rotate the key", path, mode.Perm(), path)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read gossip keys: %w", err)
	}
	keys, err := ParseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("read gossip keys: %s: %w", path, err)
	}
	return keys, nil
}

// ParseKeys parses the content of a key file. Errors never include key material.
func ParseKeys(text []byte) ([][]byte, error) {
	var keys [][]byte
	for i, line := range bytes.Split(text, []byte("\n")) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 || line[0] == '#' {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(string(line))
		if err != nil || memberlist.ValidateKey(key) != nil {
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
