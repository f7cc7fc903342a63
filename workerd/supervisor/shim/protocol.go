//go:build linux

package shim

import (
	"errors"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// fixedFields is the number of fields of an encoded Command that precede Argv and Env.
	fixedFields = 3
	// lengthBytes is the size of the decimal length that precedes a message.
	lengthBytes = 8
	// minFiles and maxFiles bound the length of Command.Files.
	minFiles, maxFiles = 2, 8
)

var errMalformed = errors.New("malformed message")

// Command describes the process to start. Its strings must not contain NUL.
//
// In Files, a v2 cgroup is its directory. A v1 cgroup is its tasks file in each hierarchy, followed by the shim's own.
// If clone3 is unusable, a v2 cgroup is likewise its cgroup.procs, followed by the shim's own.
type Command struct {
	Dir       string
	Argv, Env []string
	Files     []int               // descriptors of stdout, stderr and, optionally, the cgroup to start in
	User      *syscall.Credential // nil for the shim's own
	Mounts    Mounts              // without User, only ReadOnly applies
}

// Send writes c to a shim's socket. It blocks if c is large and the shim does not read.
func (c Command) Send(socket *os.File) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var sendErr error
	err = raw.Write(func(fd uintptr) bool {
		sendErr = syscall.Sendmsg(int(fd), []byte{0}, syscall.UnixRights(c.Files...), nil, syscall.MSG_NOSIGNAL)
		return !errors.Is(sendErr, syscall.EAGAIN)
	})
	if err := errors.Join(err, sendErr); err != nil {
		return err
	}
	_, err = socket.WriteString(c.encode() + c.Mounts.encode())
	return err
}

// receive reads what Send wrote. It returns io.EOF if the supervisor has closed the socket.
func receive(socket *os.File) (Command, error) {
	control := make([]byte, syscall.CmsgSpace(4*maxFiles))
	n, size, flags, _, err := syscall.Recvmsg(int(socket.Fd()), make([]byte, 1), control, syscall.MSG_CMSG_CLOEXEC)
	if err != nil {
		return Command{}, err
	}
	if n == 0 {
		return Command{}, io.EOF
	}
	messages, err := syscall.ParseSocketControlMessage(control[:size])
	if err != nil || len(messages) != 1 || flags&syscall.MSG_CTRUNC != 0 {
		return Command{}, errMalformed
	}
	files, err := syscall.ParseUnixRights(&messages[0])
	if err != nil || len(files) < minFiles {
		return Command{}, errMalformed
	}
	c, err := readCommand(socket)
	if err == nil {
		c.Mounts, err = readMounts(socket)
	}
	c.Files = files
	return c, err
}

func (c Command) encode() string {
	var ids []string
	if u := c.User; u != nil {
		for _, id := range append([]uint32{u.Uid, u.Gid}, u.Groups...) {
			ids = append(ids, strconv.FormatUint(uint64(id), 10))
		}
	}
	fields := []string{c.Dir, strings.Join(ids, " "), strconv.Itoa(len(c.Argv))}
	return encode(append(append(fields, c.Argv...), c.Env...)...)
}

// readCommand reads the message that describes a process. Its fields are the working directory, the numeric IDs
// ("UID GID GROUP...", or empty for the shim's own), the number of arguments, the arguments, and the environment.
func readCommand(r io.Reader) (Command, error) {
	fields, err := read(r)
	if err != nil {
		return Command{}, err
	}
	if len(fields) <= fixedFields {
		return Command{}, errMalformed
	}
	rest := fields[fixedFields:]
	argc, err := strconv.Atoi(fields[2])
	if err != nil || argc < 1 || argc > len(rest) {
		return Command{}, errMalformed
	}
	c := Command{Dir: fields[0], Argv: rest[:argc], Env: rest[argc:]}
	if fields[1] == "" {
		return c, nil
	}
	var ids []uint32
	for text := range strings.FieldsSeq(fields[1]) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return Command{}, errMalformed
		}
		ids = append(ids, uint32(id))
	}
	if len(ids) < 2 {
		return Command{}, errMalformed
	}
	c.User = &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}
	return c, nil
}

func (m Mounts) encode() string {
	return encode(append([]string{strconv.FormatBool(m.HideProcesses)}, m.Paths()...)...)
}

func readMounts(r io.Reader) (Mounts, error) {
	f, err := read(r)
	if err != nil {
		return Mounts{}, err
	}
	if len(f) < 6 {
		return Mounts{}, errMalformed
	}
	return Mounts{
		HideProcesses: f[0] == "true", Etc: f[1], Tmp: f[2], VarTmp: f[3], Shm: f[4], ReadOnly: f[5], Keep: f[6:],
	}, nil
}

// Reasons why a command cannot be started.
const (
	CommandNotFound = "command-not-found"
	NotExecutable   = "not-executable"
	BadDirectory    = "bad-directory"
	SpawnFailed     = "spawn-failed"
)

// Result is the shim's response: either the PID of the process, or why there is none.
type Result struct {
	PID            int
	Reason, Detail string
}

func failed(reason, detail string) Result { return Result{Reason: reason, Detail: detail} }

func (r Result) encode() string { return encode(strconv.Itoa(r.PID), r.Reason, r.Detail) }

// ReadResult blocks until it has read a shim's response.
func ReadResult(r io.Reader) (Result, error) {
	fields, err := read(r)
	if err != nil {
		return Result{}, err
	}
	if len(fields) != 3 {
		return Result{}, errMalformed
	}
	pid, err := strconv.Atoi(fields[0])
	return Result{PID: pid, Reason: fields[1], Detail: fields[2]}, err
}

// Exit describes a process that has exited. Its PID cannot be reused until Release.
type Exit struct {
	Status syscall.WaitStatus
	// CPU and MaxRSS, in bytes, include the descendants that the process has waited for.
	CPU    time.Duration
	MaxRSS int64
}

func (e Exit) encode() string {
	return encode(strconv.Itoa(int(e.Status)), strconv.FormatInt(int64(e.CPU), 10), strconv.FormatInt(e.MaxRSS, 10))
}

// ReadExit blocks until the process of the last Result has exited. It fails if the shim exits instead.
func ReadExit(r io.Reader) (Exit, error) {
	fields, err := read(r)
	if err != nil {
		return Exit{}, err
	}
	var numbers [3]int64
	if len(fields) != len(numbers) {
		return Exit{}, errMalformed
	}
	for i, text := range fields {
		numbers[i], err = strconv.ParseInt(text, 10, 64)
		if err != nil {
			return Exit{}, errMalformed
		}
	}
	return Exit{Status: syscall.WaitStatus(numbers[0]), CPU: time.Duration(numbers[1]), MaxRSS: numbers[2]}, nil
}

// Release tells a shim that has reported an Exit to reap the process and read the next Command.
func Release(w io.Writer) error {
	_, err := w.Write([]byte{0})
	return err
}

func encode(fields ...string) string {
	text := strings.Join(fields, "\x00")
	length := strconv.Itoa(len(text))
	return strings.Repeat("0", lengthBytes-len(length)) + length + text
}

// read returns the fields of the next message, which is a decimal length followed by NUL-separated strings.
func read(r io.Reader) ([]string, error) {
	var length [lengthBytes]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	n, err := strconv.ParseUint(string(length[:]), 10, 32)
	if err != nil {
		return nil, errMalformed
	}
	text := make([]byte, n)
	if _, err := io.ReadFull(r, text); err != nil {
		return nil, err
	}
	return strings.Split(string(text), "\x00"), nil
}
