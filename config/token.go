package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hearthd/hearth/model"
)

// tokenName is the default name of a token file.
const tokenName = "token"

// findToken returns the token file next to the client certificate, or "" if there is none.
func findToken(tls TLS) string {
	_, cert, _ := tls.Paths()
	path := filepath.Join(filepath.Dir(cert), tokenName)
	if _, err := os.Stat(path); cert == "" || err != nil {
		return ""
	}
	return path
}

// ReadToken reads an access token, or returns "" if path is empty. It rejects a file that other
// users can access, because the token may be compromised.
func ReadToken(path string) (model.Secret, error) {
	if path == "" {
		return "", nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return "", fmt.Errorf("client.token_file: must be a readable file: %w", err)
	}
	if perm := info.Mode().Perm(); perm&0o077 != 0 {
		return "", fmt.Errorf("client.token_file %s: mode %04o allows access by other users; "+
			"run chmod 600 and replace the token if it may have been read", path, perm)
	}
	text, err := readText(path, maxSecretLineBytes)
	if err != nil {
		return "", fmt.Errorf("client.token_file %s: %w", path, err)
	}
	token, err := model.ParseBearer(strings.TrimSpace(text))
	if err != nil {
		return "", fmt.Errorf("client.token_file %s: %w: %w", path, model.ErrInvalid, err)
	}
	return token, nil
}
