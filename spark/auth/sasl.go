package auth

import (
	"crypto/md5"
	"crypto/rand"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Spark's fixed parameters for DIGEST-MD5 (RFC 2831).
const (
	realm      = "default"
	digestURI  = "null/default"
	nonceCount = "00000001"
)

// acceptSASL serves the two requests of a SASL handshake, and returns the client's secret.
func acceptSASL(c *stream, cfg Config) (string, error) {
	req, err := c.request()
	if err != nil {
		return "", err
	}
	if _, err := decode(req.Body, tagSASL, 1); err != nil {
		return "", c.refuse(req, err)
	}
	// The challenge offers auth-conf only so that a client that wants it can be told why it fails.
	nonce := rand.Text()
	challenge := fmt.Appendf(nil,
		`realm=%q,nonce=%q,qop="auth,auth-conf",charset=utf-8,cipher="3des,rc4",algorithm=md5-sess`, realm, nonce)
	if err := c.respond(req, challenge); err != nil {
		return "", err
	}

	req, err = c.request()
	if err != nil {
		return "", err
	}
	parts, err := decode(req.Body, tagSASL, 1)
	if err != nil {
		return "", c.refuse(req, err)
	}
	got := directives(parts[0])
	switch qop, cnonce := got["qop"], got["cnonce"]; {
	case qop != "" && qop != "auth":
		return "", c.refuse(req, errSASLEncryption)
	case len(cnonce)+len(got["response"]) > maxTriedBytes:
		return "", c.refuse(req, errMalformed)
	case cfg.Master && strings.Contains(cnonce, masterMark): // a relay can move text from the nonce to its start
		return "", c.refuse(req, errRelayed)
	}
	var response, rspauth string
	secret := find(cfg.Secrets, func(secret string) bool {
		response, rspauth = digests(secret, nonce, got["cnonce"])
		return equal(got["response"], response)
	})
	if secret == "" {
		return "", c.refuse(req, errWrongSecret)
	}
	return secret, c.respond(req, []byte("rspauth="+rspauth))
}

func connectSASL(c *stream, cfg Config) error {
	body, err := c.call(1, encode(tagSASL, nil))
	if err != nil {
		return err
	}
	challenge := directives(body)
	if qop := challenge["qop"]; qop != "" && !slices.Contains(strings.Split(qop, ","), "auth") {
		return errSASLEncryption
	}
	nonce, cnonce := challenge["nonce"], rand.Text()
	if cfg.Master {
		cnonce = masterMark + cnonce
	}
	response, rspauth := digests(cfg.Secret, nonce, cnonce)
	token := fmt.Appendf(nil,
		`charset=utf-8,username=%q,realm=%q,nonce=%q,nc=%s,cnonce=%q,digest-uri=%q,response=%s,qop=auth`,
		nettyBase64(user), realm, nonce, nonceCount, cnonce, digestURI, response)
	body, err = c.call(2, encode(tagSASL, token))
	if err != nil {
		return err
	}
	if !equal(directives(body)["rspauth"], rspauth) {
		return errors.New("the peer does not know the Spark secret")
	}
	return nil
}

// digests returns the values with which the client and the server show that they know the secret
// (RFC 2831, sections 2.1.2.1 and 2.1.3).
func digests(secret, nonce, cnonce string) (response, rspauth string) {
	sum := func(parts ...string) []byte {
		s := md5.Sum([]byte(strings.Join(parts, ":")))
		return s[:]
	}
	hexSum := func(parts ...string) string { return fmt.Sprintf("%x", sum(parts...)) }
	a1 := hexSum(string(sum(nettyBase64(user), realm, nettyBase64(secret))), nonce, cnonce)
	digest := func(method string) string {
		return hexSum(a1, nonce, nonceCount, cnonce, "auth", hexSum(method, digestURI))
	}
	return digest("AUTHENTICATE"), digest("")
}

// nettyBase64 encodes a user name or password as Spark does, with a line break every 76 characters.
func nettyBase64(s string) string {
	var lines []string
	for line := range slices.Chunk([]byte(base64.StdEncoding.EncodeToString([]byte(s))), 76) {
		lines = append(lines, string(line))
	}
	return strings.Join(lines, "\n")
}

// directives parses a list such as a=1,b="2,3". Spark's values contain no escaped characters.
func directives(token []byte) map[string]string {
	out := map[string]string{}
	for rest := string(token); rest != ""; {
		var key, value string
		key, rest, _ = strings.Cut(rest, "=")
		if quoted, ok := strings.CutPrefix(rest, `"`); ok {
			value, rest, _ = strings.Cut(quoted, `"`)
			rest = strings.TrimPrefix(rest, ",")
		} else {
			value, rest, _ = strings.Cut(rest, ",")
		}
		out[strings.TrimSpace(key)] = value
	}
	return out
}

func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
