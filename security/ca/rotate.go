package ca

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/datadir"
)

// Rotating the CA takes three steps, and every node renews its certificate after each one. All
// nodes trust each other's certificates throughout:
//
//   - After StartRotation, both CAs are trusted and the old one signs.
//   - After SwitchRotation, both are trusted and the new one signs.
//   - After FinishRotation, only the new one is trusted.

// ErrRotation means that a rotation step was run out of order.
var ErrRotation = errors.New("rotation step out of order")

func (a *Authority) path(name string) string { return filepath.Join(a.dir, name) }

func (a *Authority) has(name string) (bool, error) {
	_, err := os.Lstat(a.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// checkPhase checks the rotation phase by which of the next and old key files exist.
func (a *Authority) checkPhase(next, old bool, hint string) error {
	hasNext, err := a.has(nextKeyFile)
	if err != nil {
		return err
	}
	hasOld, err := a.has(oldKeyFile)
	if err != nil {
		return err
	}
	if hasNext != next || hasOld != old {
		return fmt.Errorf("%w: %s", ErrRotation, hint)
	}
	return nil
}

// StartRotation creates a second CA. Nodes trust both after their next renewal. The old CA still
// signs.
func (a *Authority) StartRotation(lifetime time.Duration) error {
	phaseErr := a.checkPhase(false, false,
		"a rotation is already in progress: run hearth operator ca rotate switch or finish")
	if err := errors.Join(checkLifetime(lifetime), phaseErr); err != nil {
		return fmt.Errorf("start CA rotation: %w", err)
	}
	cert, key, err := a.newRoot(lifetime)
	if err != nil {
		return err
	}
	keyText, err := encodeKey(key)
	if err != nil {
		return err
	}
	bundle := append([]*x509.Certificate{cert}, a.bundle...)
	// Write the bundle last: the key has no effect without its certificate.
	if err := writeNew(a.path(nextKeyFile), keyText); err != nil {
		return fmt.Errorf("start CA rotation: %w", err)
	}
	if err := atomicfile.Write(a.path(BundleFile), encodeCerts(bundle), datadir.FileMode); err != nil {
		return errors.Join(fmt.Errorf("start CA rotation: %w", err), os.Remove(a.path(nextKeyFile)))
	}
	a.bundle = bundle
	return nil
}

// SwitchRotation makes the new CA the signer.
func (a *Authority) SwitchRotation() error {
	if err := a.checkPhase(true, false, "run hearth operator ca rotate start first"); err != nil {
		return fmt.Errorf("switch to the new CA: %w", err)
	}
	next, err := readKey(a.path(nextKeyFile))
	if err != nil {
		return fmt.Errorf("switch to the new CA: %w", err)
	}
	i := slices.IndexFunc(a.bundle, func(c *x509.Certificate) bool { return next.PublicKey.Equal(c.PublicKey) })
	if i < 0 {
		return fmt.Errorf("switch to the new CA: %s: its certificate must be in %s", a.path(nextKeyFile), BundleFile)
	}
	// Hard-link the old key, so that KeyFile exists at all times.
	if err := os.Link(a.path(KeyFile), a.path(oldKeyFile)); err != nil {
		return fmt.Errorf("switch to the new CA: %w", err)
	}
	if err := os.Rename(a.path(nextKeyFile), a.path(KeyFile)); err != nil {
		return errors.Join(fmt.Errorf("switch to the new CA: %w", err), os.Remove(a.path(oldKeyFile)))
	}
	if err := atomicfile.SyncDir(a.dir); err != nil {
		return fmt.Errorf("switch to the new CA: %w", err)
	}
	a.key, a.signer = next, a.bundle[i]
	return nil
}

// FinishRotation removes the old CA from the bundle and deletes its key.
func (a *Authority) FinishRotation() error {
	if err := a.checkPhase(false, true, "run hearth operator ca rotate switch first"); err != nil {
		return fmt.Errorf("finish CA rotation: %w", err)
	}
	bundle := []*x509.Certificate{a.signer}
	if err := atomicfile.Write(a.path(BundleFile), encodeCerts(bundle), datadir.FileMode); err != nil {
		return fmt.Errorf("finish CA rotation: %w", err)
	}
	if err := os.Remove(a.path(oldKeyFile)); err != nil {
		return fmt.Errorf("finish CA rotation: delete the old key: %w", err)
	}
	a.bundle = bundle
	if err := a.pruneCRLs(); err != nil {
		return fmt.Errorf("finish CA rotation: %w", err)
	}
	// Otherwise a power loss could bring back the old key, and the rotation would be in progress again.
	if err := atomicfile.SyncDir(a.dir); err != nil {
		return fmt.Errorf("finish CA rotation: %w", err)
	}
	return nil
}
