package ca

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/usertext"
)

const (
	certBlock = "CERTIFICATE"
	keyBlock  = "PRIVATE KEY"
	// Limits on a PEM file.
	maxPEMBytes = 1 << 20
	maxCerts    = 64
	// gossipKeyBytes selects AES-256.
	gossipKeyBytes = 32
)

// NewGossipKey returns a random base64-encoded gossip encryption key.
func NewGossipKey() (string, error) {
	key := make([]byte, gossipKeyBytes)
	if _, err := rand.Read(key); err != nil {
		return "", fmt.Errorf("generate gossip key: %w", err)
	}
	return base64.StdEncoding.EncodeToString(key), nil
}

func encodeCerts(certs []*x509.Certificate) []byte {
	var b bytes.Buffer
	for _, c := range certs {
		b.Write(pem.EncodeToMemory(&pem.Block{Type: certBlock, Bytes: c.Raw}))
	}
	return b.Bytes()
}

func encodeKey(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: keyBlock, Bytes: der}), nil
}

// read returns the content and mode of a regular file of at most maxPEMBytes.
func read(path string) ([]byte, fs.FileMode, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, 0, fmt.Errorf("read: %w", err)
	}
	if !info.Mode().IsRegular() || info.Size() > maxPEMBytes {
		return nil, 0, fmt.Errorf("%s: must be a regular file of at most %d bytes", path, maxPEMBytes)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, 0, fmt.Errorf("read: %w", err)
	}
	return []byte(usertext.Lenient(text)), info.Mode().Perm(), nil
}

// readCerts parses a PEM file that must hold at least one certificate.
func readCerts(path string) ([]*x509.Certificate, error) {
	text, _, err := read(path)
	if err != nil {
		return nil, err
	}
	var out []*x509.Certificate
	for {
		var block *pem.Block
		block, text = pem.Decode(text)
		if block == nil {
			break
		}
		if block.Type != certBlock {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: certificate %d: %w", path, len(out)+1, err)
		}
		out = append(out, cert)
		if len(out) > maxCerts {
			return nil, fmt.Errorf("%s: must hold at most %d certificates", path, maxCerts)
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%s: must hold at least one certificate in PEM form", path)
	}
	return out, nil
}

// readKey parses a private key, rejecting a file that other users can access.
func readKey(path string) (*ecdsa.PrivateKey, error) {
	text, mode, err := read(path)
	if err != nil {
		return nil, err
	}
	if mode&0o077 != 0 {
		return nil, fmt.Errorf("%s: must be readable only by its owner (mode %04o): "+
			"chmod 600 %s, and treat the key as compromised", path, mode, path)
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != keyBlock {
		return nil, fmt.Errorf("%s: must be a private key in PEM form", path)
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	ec, ok := key.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("%s: must be a key created by hearth operator ca, got %T", path, key)
	}
	return ec, nil
}

// writeNew creates a file with mode 0600. It returns ErrExists if the file exists.
func writeNew(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, datadir.FileMode)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s: %w", path, ErrExists)
	}
	if err != nil {
		return fmt.Errorf("write: %w", err)
	}
	_, err = f.Write(text)
	if err == nil {
		err = f.Chmod(datadir.FileMode)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(path))
	}
	return nil
}
