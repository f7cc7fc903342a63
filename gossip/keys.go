package gossip

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"github.com/hearthd/hearth/gossip/keyfile"
)

// KeyIDBytes is the length of the SHA-256 prefix that identifies a key.
const KeyIDBytes = 6

// Errors about keys.
var (
	// ErrNotEncrypted is returned by key operations when encryption is disabled.
	ErrNotEncrypted = errors.New("gossip is not encrypted")
	// ErrNoKey is returned for the id of a key that this node does not have.
	ErrNoKey = errors.New("no such gossip key")
	// ErrMembersMissing is returned when a key change would disconnect some members.
	ErrMembersMissing = errors.New("not all members have the key")
)

// KeyID returns an identifier that does not reveal the key.
func KeyID(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:KeyIDBytes])
}

// KeyHolders says how many members have a key.
type KeyHolders struct {
	ID      string
	Holders int // members that have it
	Primary int // members that encrypt with it
}

// KeyReport is the result of a keyring operation.
type KeyReport struct {
	Keys []KeyHolders // after the operation, sorted by id
	// Members is the number of live members, and Responded the number that responded.
	Members   int
	Responded int
	// Problems lists the members' errors.
	Problems []string
	// Absent lists failed members. They missed the operation and may be unable to rejoin.
	Absent []string
}

// Keys lists the keys of all members. It blocks until all have responded or the query times out.
func (g *Gossip) Keys() (KeyReport, error) {
	s, err := g.keyed()
	if err != nil {
		return KeyReport{}, fmt.Errorf("list gossip keys: %w", err)
	}
	g.keysMu.Lock()
	defer g.keysMu.Unlock()
	return g.listKeys(s)
}

// listKeys first makes the members persist their keyrings, so the keys that it
// reports survive a restart unless Problems says otherwise.
func (g *Gossip) listKeys(s *serf.Serf) (KeyReport, error) {
	unsaved, err := saveKeyrings(s)
	if err != nil {
		return KeyReport{}, err
	}
	resp, err := s.KeyManager().ListKeys()
	if nobodyResponded(resp, err) {
		return KeyReport{}, fmt.Errorf("list gossip keys: %w", err)
	}
	r := g.report(s, resp)
	r.Problems = append(r.Problems, unsaved...)
	for text, holders := range resp.Keys {
		key, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			r.Problems = append(r.Problems, "a member returned an invalid key")
			continue
		}
		r.Keys = append(r.Keys, KeyHolders{ID: KeyID(key), Holders: holders, Primary: resp.PrimaryKeys[text]})
	}
	slices.SortFunc(r.Keys, func(a, b KeyHolders) int { return strings.Compare(a.ID, b.ID) })
	return r, nil
}

func (g *Gossip) report(s *serf.Serf, resp *serf.KeyResponse) KeyReport {
	r := KeyReport{Members: resp.NumNodes, Responded: resp.NumResp}
	for id, text := range resp.Messages {
		if strings.Contains(text, "key query response") { // Serf's message may contain key material
			text = "malformed response"
		}
		r.Problems = append(r.Problems, id+": "+text)
	}
	slices.Sort(r.Problems)
	for _, m := range s.Members() {
		if m.Status == serf.StatusFailed {
			r.Absent = append(r.Absent, m.Name)
		}
	}
	slices.Sort(r.Absent)
	return r
}

// InstallKey adds a decryption key on all members. Repeat it for members that were absent.
func (g *Gossip) InstallKey(key []byte) (KeyReport, error) {
	what := "install gossip key " + KeyID(key)
	if err := memberlist.ValidateKey(key); err != nil {
		return KeyReport{}, fmt.Errorf("%s: it has %d bytes: want 16, 24 or 32", what, len(key))
	}
	s, err := g.keyed()
	if err != nil {
		return KeyReport{}, fmt.Errorf("%s: %w", what, err)
	}
	g.keysMu.Lock()
	defer g.keysMu.Unlock()
	ring := g.ring.GetKeys()
	installed := slices.ContainsFunc(ring, func(k []byte) bool { return KeyID(k) == KeyID(key) })
	if len(ring) >= keyfile.MaxKeys && !installed {
		return KeyReport{}, fmt.Errorf("%s: there are %d keys, limit %d: remove one first",
			what, len(ring), keyfile.MaxKeys)
	}
	return g.change(s, what, func(m *serf.KeyManager) (*serf.KeyResponse, error) {
		return m.InstallKey(base64.StdEncoding.EncodeToString(key))
	})
}

// UseKey makes an installed key the primary. Unless force is set, it returns [ErrMembersMissing] if
// any member lacks the key or is failed.
func (g *Gossip) UseKey(id string, force bool) (KeyReport, error) {
	return g.switchKey("use gossip key "+id, id, force, func(r KeyReport) error {
		return r.lacking(id)
	}, (*serf.KeyManager).UseKey)
}

// RemoveKey removes a key other than the primary. Unless force is set, it returns
// [ErrMembersMissing] if any member still encrypts with it or is failed.
func (g *Gossip) RemoveKey(id string, force bool) (KeyReport, error) {
	return g.switchKey("remove gossip key "+id, id, force, func(r KeyReport) error {
		for _, k := range r.Keys {
			if k.ID == id && k.Primary > 0 {
				return fmt.Errorf("%w: %d of %d members encrypt with it: use another one first",
					ErrMembersMissing, k.Primary, r.Members)
			}
		}
		return r.absence()
	}, (*serf.KeyManager).RemoveKey)
}

// lacking returns an error unless all members have the key.
func (r KeyReport) lacking(id string) error {
	for _, k := range r.Keys {
		if k.ID == id && k.Holders < r.Members {
			return fmt.Errorf("%w: %d of %d members have it: install it again", ErrMembersMissing, k.Holders, r.Members)
		}
	}
	return r.absence()
}

// absence returns an error if a member is failed or did not respond.
func (r KeyReport) absence() error {
	switch {
	case len(r.Absent) > 0:
		return fmt.Errorf("%w: %s is failed and may return with other keys; wait for it or use --force",
			ErrMembersMissing, strings.Join(r.Absent, ", "))
	case r.Responded < r.Members:
		return fmt.Errorf("%w: only %d of %d members responded; try again", ErrMembersMissing, r.Responded, r.Members)
	}
	return nil
}

// switchKey lists the keys, checks a precondition and then runs the operation.
func (g *Gossip) switchKey(
	what, id string, force bool,
	evaluate func(KeyReport) error, op func(*serf.KeyManager, string) (*serf.KeyResponse, error),
) (KeyReport, error) {
	s, err := g.keyed()
	if err != nil {
		return KeyReport{}, fmt.Errorf("%s: %w", what, err)
	}
	g.keysMu.Lock()
	defer g.keysMu.Unlock()
	ring := g.ring.GetKeys()
	i := slices.IndexFunc(ring, func(k []byte) bool { return KeyID(k) == id })
	if i < 0 {
		return KeyReport{}, fmt.Errorf("%s: %w here", what, ErrNoKey)
	}
	before, err := g.listKeys(s)
	if err != nil {
		return KeyReport{}, fmt.Errorf("%s: %w", what, err)
	}
	if err := evaluate(before); err != nil && !force {
		return before, fmt.Errorf("%s: %w", what, err)
	}
	return g.change(s, what, func(m *serf.KeyManager) (*serf.KeyResponse, error) {
		return op(m, base64.StdEncoding.EncodeToString(ring[i]))
	})
}

// nobodyResponded reports whether a keyring operation failed as a whole. Serf also returns an error if
// only some members failed.
func nobodyResponded(resp *serf.KeyResponse, err error) bool {
	if resp == nil {
		return true
	}
	return err != nil && resp.NumResp == 0
}

// change runs a keyring operation and lists the keys. Errors of single members go in the report.
func (g *Gossip) change(
	s *serf.Serf, what string, op func(*serf.KeyManager) (*serf.KeyResponse, error),
) (KeyReport, error) {
	resp, err := op(s.KeyManager())
	if nobodyResponded(resp, err) {
		return KeyReport{}, fmt.Errorf("%s: %w", what, err)
	}
	done := g.report(s, resp)
	after, err := g.listKeys(s)
	if err != nil {
		return done, fmt.Errorf("%s: %w", what, err)
	}
	after.Problems = append(done.Problems, after.Problems...)
	after.Responded = min(after.Responded, done.Responded)
	return after, nil
}

// keyed returns serf if it runs and is encrypted.
func (g *Gossip) keyed() (*serf.Serf, error) {
	s, err := g.running()
	if err == nil && g.ring == nil {
		err = fmt.Errorf("%w: start the members with gossip.key_file", ErrNotEncrypted)
	}
	return s, err
}
