package gossip

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/hashicorp/serf/serf"

	"github.com/hearthd/hearth/gossip/keyfile"
	"github.com/hearthd/hearth/internal/statefile"
)

// saveKeyringQuery asks every member to persist its keyring. The response is
// empty, or the text of an error. Serf's own KeyringFile is not used because
// Serf overwrites it in place, without fsync or checksum.
const saveKeyringQuery = "save-keyring"

// keyringState is the content of Config.KeyringFile.
type keyringState struct {
	Keys   [][]byte `json:"keys"`   // primary key first
	Origin string   `json:"origin"` // fingerprint of Config.Keys
}

// fingerprint identifies a list of keys without revealing them.
func fingerprint(keys [][]byte) string {
	sum := sha256.Sum256(bytes.Join(keys, []byte{0}))
	return hex.EncodeToString(sum[:])
}

// openRing returns the initial keys. The saved keyring takes precedence, because
// keys may have been rotated. If the configured keys have changed they come
// first, which is how an operator restores a member that missed a rotation.
func openRing(path string, configured [][]byte) ([][]byte, error) {
	if path == "" || len(configured) == 0 {
		return configured, nil
	}
	var saved keyringState
	switch err := statefile.Read(path, &saved); {
	case errors.Is(err, statefile.ErrCorrupt):
		return nil, fmt.Errorf("%w; delete it and put the cluster's current key in gossip.key_file", err)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("gossip keyring: %w", err)
	case len(saved.Keys) > 0 && saved.Origin == fingerprint(configured):
		return saved.Keys, nil
	}
	ring := slices.Clone(configured)
	for _, key := range saved.Keys {
		known := slices.ContainsFunc(ring, func(k []byte) bool { return bytes.Equal(k, key) })
		if len(ring) < keyfile.MaxKeys && !known {
			ring = append(ring, key)
		}
	}
	return ring, statefile.Write(path, keyringState{Keys: ring, Origin: fingerprint(configured)})
}

// saveKeyring handles a saveKeyringQuery.
func (g *Gossip) saveKeyring(q *serf.Query) {
	var response []byte
	if g.ring != nil && g.cfg.KeyringFile != "" {
		state := keyringState{Keys: g.ring.GetKeys(), Origin: fingerprint(g.cfg.Keys)}
		if err := statefile.Write(g.cfg.KeyringFile, state); err != nil {
			g.cfg.Logger.Error("cannot save the gossip keyring", "err", err)
			response = []byte(err.Error())
		}
	}
	if err := q.Respond(response); err != nil {
		g.cfg.Logger.Warn("cannot respond to a keyring query", "err", err)
	}
}

// saveKeyrings asks all live members to persist their keyrings. It blocks until
// all have responded or the query times out, and returns a sorted description
// of those that failed.
func saveKeyrings(s *serf.Serf) (problems []string, err error) {
	pending := make(map[string]bool)
	for _, m := range s.Members() {
		if m.Status == serf.StatusAlive {
			pending[m.Name] = true
		}
	}
	query, err := s.Query(saveKeyringQuery, nil, nil)
	if err != nil {
		return nil, fmt.Errorf("save gossip keyrings: %w", err)
	}
	for r := range query.ResponseCh() {
		if len(r.Payload) > 0 {
			problems = append(problems, fmt.Sprintf("%s: cannot save its keyring: %q", r.From, r.Payload))
		}
		delete(pending, r.From)
		if len(pending) == 0 {
			break
		}
	}
	for id := range pending {
		problems = append(problems, id+": did not confirm that its keyring is saved; list the keys to retry")
	}
	slices.Sort(problems)
	return problems, nil
}
