//go:build linux

package account

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// The extended attributes that hold POSIX ACLs; see acl(5).
const (
	accessACL  = "system.posix_acl_access"
	defaultACL = "system.posix_acl_default"
)

// setACL gives a directory's owner all permissions, uids the permissions in perm, and others none.
func setACL(dir, attribute string, perm uint16, uids ...int) error {
	const version, tagOwner, tagUser, tagGroup, tagMask, tagOther = 2, 0x01, 0x02, 0x04, 0x10, 0x20
	le := binary.LittleEndian
	data := le.AppendUint32(nil, version)
	add := func(tag, perm uint16, id int) {
		data = le.AppendUint32(le.AppendUint16(le.AppendUint16(data, tag), perm), uint32(id))
	}
	add(tagOwner, 0o7, -1)
	for _, uid := range slices.Sorted(slices.Values(uids)) {
		add(tagUser, perm, uid)
	}
	add(tagGroup, 0, -1)
	add(tagMask, perm, -1)
	add(tagOther, 0, -1)
	if err := unix.Lsetxattr(dir, attribute, data, 0); err != nil {
		return &fs.PathError{Op: "set ACL of", Path: dir, Err: err}
	}
	return nil
}

// MkdirPrivate creates dir if necessary and gives it to the account. The parent must be root's and serve
// no other user. Only the account can then pass the parent, so a careless chmod by a job exposes nothing.
// If shuffle is set, it gets access to everything that is created in dir.
func (u *Account) MkdirPrivate(dir string, shuffle *Account) error {
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := os.Lchown(dir, u.UID, u.GID); err != nil {
		return err
	}
	parent := filepath.Dir(dir)
	if shuffle == nil || shuffle == u { // no second account needs access
		if err := setACL(parent, accessACL, unix.X_OK, u.UID); !errors.Is(err, unix.EOPNOTSUPP) {
			return err
		}
		return os.Chmod(parent, TraverseMode) // without ACLs, every user can pass the parent
	}
	// Unlike a setgid directory, a default ACL survives Spark's chmod and overrides the umask.
	err := setACL(parent, accessACL, unix.X_OK, u.UID, shuffle.UID)
	if err != nil {
		return fmt.Errorf("%w; the shuffle service needs a file system with POSIX ACLs", err)
	}
	return errors.Join(setACL(dir, accessACL, 0o7, shuffle.UID), setACL(dir, defaultACL, 0o7, shuffle.UID))
}

// Admit gives the account full access to a directory of root's. Without ACLs, the account becomes its owner.
func (u *Account) Admit(dir string) error {
	if err := setACL(dir, accessACL, 0o7, u.UID); !errors.Is(err, unix.EOPNOTSUPP) {
		return err
	}
	return os.Lchown(dir, u.UID, u.GID)
}
