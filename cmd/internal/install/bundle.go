package install

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

const maxBundleBytes = 1 << 20

// ReadBundle reads the bundle at path, or from stdin if path is "-". It refuses a file that others can read,
// or that a stranger may have planted.
func ReadBundle(path string, stdin io.Reader) (*bundle.Bundle, error) {
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		if err := checkBundleFile(f); err != nil {
			return nil, err
		}
		stdin = f
	}
	var b bundle.Bundle
	text, err := usertext.Read(stdin, maxBundleBytes)
	text = strings.TrimSpace(text) + "\n" // a shell's $(cat FILE) drops the newline
	if err = cmp.Or(err, statefile.Unmarshal([]byte(text), &b)); err != nil {
		return nil, fmt.Errorf("%w: %s is not a bundle of this version (%w): "+
			"copy HOST.bundle from the directory of hearth cluster init",
			model.ErrInvalid, path, err)
	}
	return &b, nil
}

func checkBundleFile(f *os.File) error {
	path := f.Name()
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("%w: a bundle has private keys, but %s has mode %04o: run chmod 600 %[2]s",
			model.ErrInvalid, path, info.Mode().Perm())
	}
	path, err := filepath.Abs(path)
	for ; err == nil && path != "/"; path = filepath.Dir(path) {
		err = checkNotPlanted(path)
	}
	return err
}

// checkNotPlanted refuses a stranger's entry in a directory such as /tmp. Elsewhere another owner is normal,
// because the account that copies a bundle is seldom root.
func checkNotPlanted(path string) error {
	var entry, dir unix.Stat_t
	if err := errors.Join(unix.Lstat(path, &entry), unix.Stat(filepath.Dir(path), &dir)); err != nil {
		return fmt.Errorf("check the owner of %s: %w", path, err)
	}
	uid := int(entry.Uid)
	isOperator := uid == 0 || uid == os.Geteuid() || strconv.Itoa(uid) == os.Getenv("SUDO_UID")
	if dir.Mode&unix.S_IWOTH != 0 && !isOperator && entry.Uid != dir.Uid {
		return fmt.Errorf("%w: %s belongs to UID %d, and any account could have put it there: "+
			"copy the bundle to your home directory instead",
			model.ErrInvalid, path, uid)
	}
	return nil
}
