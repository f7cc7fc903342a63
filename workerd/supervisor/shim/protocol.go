//go:build linux

package shim

import (
	"errors"
	"io"
	"strconv"
	"strings"
	"syscall"
)

const (
	// fixedFields is the number of fields of an encoded Command that precede Argv and Env.
	fixedFields = 4
	// lengthBytes is the size of the decimal length that precedes a message.
	lengthBytes = 8
)

var errMalformed = errors.New("malformed message")

// Command describes the process to start. Its strings must not contain NUL.
type Command struct {
	Dir       string
	Argv, Env []string
	InCgroup  bool                // descriptor 4 is the cgroup v2 directory to start in
	User      *syscall.Credential // nil for the shim's own
}

// Encode returns c as the shim reads it.
func (c Command) Encode() string {
	var ids []string
	if u := c.User; u != nil {
		for _, id := range append([]uint32{u.Uid, u.Gid}, u.Groups...) {
			ids = append(ids, strconv.FormatUint(uint64(id), 10))
		}
	}
	fields := []string{c.Dir, strings.Join(ids, " "), strconv.FormatBool(c.InCgroup), strconv.Itoa(len(c.Argv))}
	return encode(append(append(fields, c.Argv...), c.Env...)...)
}

func readCommand(r io.Reader) (Command, error) {
	fields, err := read(r)
	if err != nil {
		return Command{}, err
	}
	if len(fields) <= fixedFields {
		return Command{}, errMalformed
	}
	rest := fields[fixedFields:]
	argc, err := strconv.Atoi(fields[3])
	if err != nil || argc < 1 || argc > len(rest) {
		return Command{}, errMalformed
	}
	c := Command{Dir: fields[0], InCgroup: fields[2] == "true", Argv: rest[:argc], Env: rest[argc:]}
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

func encode(fields ...string) string {
	text := strings.Join(fields, "\x00")
	length := strconv.Itoa(len(text))
	return strings.Repeat("0", lengthBytes-len(length)) + length + text
}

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
