package auth

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/frame"
)

// This file implements the handshake of org.apache.spark.network.crypto.AuthEngine. Each side sends
// an ephemeral X25519 public key, encrypted under a key derived from the secret.

// keySize is the size of derived keys, initialization vectors and salts.
const keySize = 16

// acceptAES serves the handshake and then detects the mode from the client's first encrypted bytes.
func acceptAES(c *stream, cfg Config) (net.Conn, Peer, error) {
	req, err := c.request()
	if err != nil {
		return nil, Peer{}, err
	}
	if len(req.Body) > maxTriedBytes {
		return nil, Peer{}, c.refuse(req, errMalformed)
	}
	if cfg.Master && bytes.Contains(req.Body, []byte(masterMark)) {
		return nil, Peer{}, c.refuse(req, errRelayed)
	}
	private := must(ecdh.X25519().GenerateKey(rand.Reader))
	var shared []byte
	err = errWrongSecret
	secret := find(cfg.Secrets, func(secret string) bool {
		shared, err = openKey(req.Body, secret, nil, private)
		return !errors.Is(err, errWrongSecret)
	})
	if err != nil {
		return nil, Peer{}, c.refuse(req, err)
	}
	response := sealKey(private.PublicKey(), secret, random(keySize), req.Body)
	if err := c.respond(req, response); err != nil {
		return nil, Peer{}, err
	}
	s := session{shared: shared, transcript: slices.Concat(req.Body, response)}
	prefix, err := c.r.Peek(9)
	if err != nil {
		return nil, Peer{}, err
	}
	mode, err := s.detect(prefix)
	if err != nil {
		return nil, Peer{}, err
	}
	// Anyone can replay the request, so the client is authenticated only once its data decrypts.
	plain := s.wrap(c, mode, clientIV, serverIV)
	if _, err := plain.r.Peek(1); err != nil {
		return nil, Peer{}, err
	}
	return plain, Peer{mode, model.Secret(secret)}, nil
}

func connectAES(c *stream, cfg Config, mode Mode) (net.Conn, error) {
	private := must(ecdh.X25519().GenerateKey(rand.Reader))
	salt := random(keySize)
	if cfg.Master {
		salt = append(salt, masterMark...)
	}
	request := sealKey(private.PublicKey(), cfg.Secret, salt, nil)
	response, err := c.call(1, request)
	if err != nil {
		return nil, err
	}
	shared, err := openKey(response, cfg.Secret, request, private)
	if err != nil {
		return nil, err
	}
	s := session{shared: shared, transcript: slices.Concat(request, response)}
	return s.wrap(c, mode, serverIV, clientIV), nil
}

// sealKey returns the handshake message that carries public. The transcript is the previous message.
func sealKey(public *ecdh.PublicKey, secret string, salt, transcript []byte) []byte {
	aead, aad := keyCipher(secret, salt, transcript)
	return encode(tagAES, salt, aead.Seal(nil, nil, public.Bytes(), aad))
}

// openKey decrypts the peer's public key and returns the X25519 shared secret.
func openKey(message []byte, secret string, transcript []byte, private *ecdh.PrivateKey) ([]byte, error) {
	parts, err := decode(message, tagAES, 2)
	if err != nil {
		return nil, err
	}
	aead, aad := keyCipher(secret, parts[0], transcript)
	raw, err := aead.Open(nil, nil, parts[1], aad)
	if err != nil {
		return nil, errWrongSecret
	}
	public, err := ecdh.X25519().NewPublicKey(raw)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errMalformed, err)
	}
	return private.ECDH(public)
}

func keyCipher(secret string, salt, transcript []byte) (aead cipher.AEAD, aad []byte) {
	aad = slices.Concat([]byte(user), salt, transcript)
	key := derive([]byte(secret), salt, string(aad), keySize)
	return must(cipher.NewGCMWithRandomNonce(must(aes.NewCipher(key)))), aad
}

// A session holds the result of a handshake.
type session struct{ shared, transcript []byte }

// HKDF labels of the AES-CTR initialization vectors, by the side that writes.
const (
	clientIV = "outputIv"
	serverIV = "inputIv"
)

func (s session) key(mode Mode) []byte {
	if mode == CTRV1 || mode == GCMV1 {
		return s.shared
	}
	return derive(s.shared, s.transcript, "derivedKey", keySize)
}

func (s session) ctr(mode Mode, label string) cipher.Stream {
	return cipher.NewCTR(must(aes.NewCipher(s.key(mode))), derive(s.shared, s.transcript, label, keySize))
}

// detect returns the mode in which the client's first 9 bytes start a message. Both a frame and a
// GCM message start with a small 8-byte length. A wrong mode matches with a probability of 2^-39.
func (s session) detect(prefix []byte) (Mode, error) {
	for _, mode := range []Mode{GCMV1, GCMV2} {
		if binary.BigEndian.Uint32(prefix) == 0 && int(prefix[8]) == gcmHeaderSize(s.key(mode)) {
			return mode, nil
		}
	}
	plain := make([]byte, len(prefix))
	for _, mode := range []Mode{CTRV1, CTRV2} {
		s.ctr(mode, clientIV).XORKeyStream(plain, prefix)
		t := frame.Type(plain[8])
		opensCall := t == frame.Request || t == frame.OneWay
		if binary.BigEndian.Uint32(plain) == 0 && opensCall {
			return mode, nil
		}
	}
	return None, errors.New("cannot decrypt the client's first frame; " +
		"spark.network.crypto.authEngineVersion must be 1 or 2, and the cipher AES/CTR or AES/GCM")
}

func (s session) wrap(c *stream, mode Mode, readIV, writeIV string) *stream {
	if mode == GCMV1 || mode == GCMV2 {
		return newStream(c, &gcmReader{r: c, key: s.key(mode)}, gcmWriter{w: c, key: s.key(mode)})
	}
	reader := cipher.StreamReader{S: s.ctr(mode, readIV), R: c}
	writer := cipher.StreamWriter{S: s.ctr(mode, writeIV), W: c}
	return newStream(c, reader, writer)
}

func derive(secret, salt []byte, info string, size int) []byte {
	return must(hkdf.Key(sha256.New, secret, salt, info, size))
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // It never fails.
	return b
}

// must unwraps the result of a function that fails only for invalid key sizes, which are constant.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
