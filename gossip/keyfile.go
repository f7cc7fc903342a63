package gossip

import (
	"fmt"
	"os"

	"github.com/hearthd/hearth/gossip/keyfile"
	"github.com/hearthd/hearth/internal/usertext"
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
	text, err := usertext.ReadFile(path, maxKeyFileBytes, usertext.HashComment)
	if err != nil {
		return nil, fmt.Errorf("read gossip keys: %w", err)
	}
	keys, err := keyfile.Parse([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("read gossip keys: %s: %w", path, err)
	}
	return keys, nil
}
