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

// findToken looks for a token file next to the client certificate, then in $XDG_CONFIG_HOME/hearth
// or ~/.config/hearth. It returns "" if there is none. It does not search without TLS, so that a
// production token is never sent to a local test cluster.
func findToken(tls TLS, env []string) string {
	if !tls.Enabled() {
		return ""
	}
	_, cert, _ := tls.Paths()
	places := []string{filepath.Join(filepath.Dir(cert), tokenName)}
	vars := make(map[string]string)
	for _, e := range env {
		name, value, _ := strings.Cut(e, "=")
		vars[name] = value
	}
	switch xdg, home := vars["XDG_CONFIG_HOME"], vars["HOME"]; {
	case filepath.IsAbs(xdg):
		places = append(places, filepath.Join(xdg, "hearth", tokenName))
	case filepath.IsAbs(home):
		places = append(places, filepath.Join(home, ".config", "hearth", tokenName))
	}
	for _, path := range places {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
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
	text, err := readRegular(path, model.MaxBearerBytes+2)
	if err != nil {
		return "", fmt.Errorf("client.token_file %s: %w", path, err)
	}
	token, err := model.ParseBearer(strings.TrimSpace(string(text)))
	if err != nil {
		return "", fmt.Errorf("client.token_file %s: %w", path, err)
	}
	return token, nil
}
