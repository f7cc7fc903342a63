package loginfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

const (
	version = 1
	// MaxBytes bounds a File. It leaves room for a long revocation list.
	MaxBytes = 4 << 20
)

// File is the argument of `hearth login`. Whoever has it can act as its user.
type File struct {
	api.Login

	Token model.Secret `json:"-"`
}

// encoded reveals the token, which model.Secret would redact.
type encoded struct {
	File

	Bearer  string `json:"token"`
	Version int    `json:"hearth_login"`
}

// Write creates path with mode 0600. If path exists, the error wraps fs.ErrExist.
func (f File) Write(path string) error {
	data, err := json.MarshalIndent(encoded{f, f.Token.Reveal(), version}, "", "  ")
	if err != nil {
		return fmt.Errorf("encode login file: %w", err)
	}
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("create login file: %w", err)
	}
	_, err = out.Write(append(data, '\n'))
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		return errors.Join(fmt.Errorf("write login file: %w", err), os.Remove(path))
	}
	return nil
}

// Read parses the file at path, which may be a pipe. Errors never quote its content.
func Read(path string) (File, error) {
	text, err := usertext.ReadFile(path, MaxBytes)
	if err != nil {
		return File{}, fmt.Errorf("read login file: %w", err)
	}
	var e encoded
	err = json.NewDecoder(strings.NewReader(text)).Decode(&e)
	if e.Version > version {
		return File{}, fmt.Errorf("login file %s has format %d: upgrade hearth", path, e.Version)
	}
	if err == nil {
		e.Token, err = model.ParseBearer(e.Bearer)
	}
	if err != nil || e.Version != version || len(e.Masters) == 0 || e.CA == "" {
		return File{}, fmt.Errorf("%s is not a complete login file: "+
			"ask an operator for the one that `hearth user add` writes", path)
	}
	return e.File, nil
}
