//go:build linux

package shim

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"unsafe"
)

const (
	// joinSessionKeyring is KEYCTL_JOIN_SESSION_KEYRING of keyctl(2).
	joinSessionKeyring = 1
	// setNoNewPrivs is PR_SET_NO_NEW_PRIVS of prctl(2).
	setNoNewPrivs = 38
	// capabilityVersion is _LINUX_CAPABILITY_VERSION_3 of capget(2).
	capabilityVersion = 0x20080522
	// nscdSocket is where glibc asks for accounts before it reads /etc/passwd.
	nscdSocket = "/var/run/nscd/socket"
)

// resolveAsUser is resolve with the mounts and file system permissions of c.User. It leaves the
// calling thread with the mounts and the keyring that the process must inherit.
func resolveAsUser(c Command) (program string, failure Result) {
	u := c.User
	if u == nil {
		return resolve(c)
	}
	if err := setGroups(u.Groups); err != nil {
		return "", execFailure(c.Argv[0], c, err)
	}
	if c.Passwd != "" {
		if err := MountPasswd(c.Passwd); err != nil {
			return "", failed(SpawnFailed, "mount "+c.Passwd+" on /etc/passwd: "+err.Error()+
				"; create an account for the user, or let the worker create mount namespaces (CAP_SYS_ADMIN)")
		}
	}
	// Processes that share a session keyring can read each other's keys, whatever their users.
	_, _, errno := syscall.Syscall(syscall.SYS_KEYCTL, joinSessionKeyring, 0, 0)
	if errno == syscall.EDQUOT || errno == syscall.ENOMEM { // other errors mean that keyrings are unavailable
		return "", failed(SpawnFailed, "create session keyring: "+errno.Error()+"; check kernel.keys.root_maxkeys")
	}
	// These calls do not report failure. The exec checks the permissions again.
	_, _ = syscall.Setfsgid(int(u.Gid)), syscall.Setfsuid(int(u.Uid))
	defer func() { _ = syscall.Setfsuid(os.Geteuid()) }() // to enter the cgroup
	if err := WithoutCapabilities(func() { program, failure = resolve(c) }); err != nil {
		return "", failed(SpawnFailed, err.Error())
	}
	return program, failure
}

// WithoutCapabilities calls f while the calling thread, which must be locked, has no effective capability.
// setfsuid alone keeps CAP_SYS_PTRACE, which opens the links in /proc of every process. After an error the
// thread must be discarded.
func WithoutCapabilities(f func()) error {
	type sets [2]struct{ Effective, Permitted, Inheritable uint32 }
	call := func(trap uintptr, data *sets) error {
		header := [2]uint32{capabilityVersion}
		if _, _, errno := syscall.RawSyscall(trap, uintptr(unsafe.Pointer(&header)), uintptr(unsafe.Pointer(data)), 0); errno != 0 {
			return os.NewSyscallError("change capabilities", errno)
		}
		return nil
	}
	var own sets
	if err := call(syscall.SYS_CAPGET, &own); err != nil {
		return err
	}
	none := own
	none[0].Effective, none[1].Effective = 0, 0
	if err := call(syscall.SYS_CAPSET, &none); err != nil {
		return err
	}
	f()
	return call(syscall.SYS_CAPSET, &own)
}

// setGroups sets the shim's supplementary groups. It avoids a needless call, which interrupts all threads.
func setGroups(ids []uint32) error {
	groups := make([]int, len(ids))
	for i, g := range ids {
		groups[i] = int(g)
	}
	slices.Sort(groups)
	if current, err := syscall.Getgroups(); err == nil && slices.Equal(current, groups) {
		return nil
	}
	return syscall.Setgroups(groups)
}

// MountPasswd moves the calling thread to a new mount namespace in which file is /etc/passwd. The
// goroutine must stay locked to the thread until it exits.
//
// Setuid programs then gain no privileges. sg and sudo would trust the names in file, and grant what
// /etc/group or sudoers still say about a former user of that name.
func MountPasswd(file string) error {
	var info syscall.Stat_t
	if err := syscall.Lstat(file, &info); err != nil {
		return err
	}
	if info.Mode&syscall.S_IFMT != syscall.S_IFREG || info.Uid != 0 || info.Mode&0o022 != 0 {
		return errors.New("it must be a regular file that only root can write")
	}
	if _, _, errno := syscall.RawSyscall6(syscall.SYS_PRCTL, setNoNewPrivs, 1, 0, 0, 0, 0); errno != 0 {
		return errno
	}
	if err := syscall.Unshare(syscall.CLONE_NEWNS); err != nil {
		return err
	}
	// Later mounts of the host, such as those of autofs, propagate in. Nothing propagates out.
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_SLAVE, ""); err != nil {
		return err
	}
	_ = syscall.Mount(os.DevNull, nscdSocket, "", syscall.MS_BIND, "") // most hosts have none
	return syscall.Mount(file, "/etc/passwd", "", syscall.MS_BIND, "")
}
