//go:build linux

package supervisor

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"
	"unicode/utf8"
)

// ProtocolVersion is the socket protocol version, which the hello checks. Raise it when a request changes:
// a supervisor rejects unknown fields. It outlives an upgrade, so agents must keep supporting released versions.
const ProtocolVersion = 6

const (
	// versionWithoutReadOnly lacks only StartRequest.ReadOnly, which an agent sets only with Info.ReadOnlyMounts.
	versionWithoutReadOnly = 5
	// versionWithoutMasking also lacks StartRequest.Masked.
	versionWithoutMasking = 4
)

// supportedVersions returns the versions that agents and supervisors accept from a peer.
func supportedVersions() []int {
	return []int{ProtocolVersion, versionWithoutReadOnly, versionWithoutMasking}
}

// Marker variables, which attribute a process to its worker and entry.
const (
	EnvWorkerID      = "HEARTH_WORKER_ID"
	EnvAppID         = "HEARTH_APP_ID"
	EnvExecutorID    = "HEARTH_EXECUTOR_ID"
	EnvDriverID      = "HEARTH_DRIVER_ID"
	EnvDriverAttempt = "HEARTH_DRIVER_ATTEMPT"
)

type request struct {
	ID       uint64           `json:"id"`
	Hello    *helloRequest    `json:"hello,omitempty"`
	Start    *StartRequest    `json:"start,omitempty"`
	Kill     *killRequest     `json:"kill,omitempty"`
	Signal   *signalRequest   `json:"signal,omitempty"`
	List     *listRequest     `json:"list,omitempty"`
	Sample   *sampleRequest   `json:"sample,omitempty"`
	Forget   *forgetRequest   `json:"forget,omitempty"`
	Keep     *keepRequest     `json:"keep,omitempty"`
	Lease    *Lease           `json:"lease,omitempty"`
	Shutdown *shutdownRequest `json:"shutdown,omitempty"`
}

type helloRequest struct {
	Versions []int  `json:"versions"`
	WorkerID string `json:"worker_id"`
}

type killRequest struct {
	Key     string `json:"key"`
	GraceMS int64  `json:"grace_ms"`
}

type signalRequest struct {
	Key    string `json:"key"`
	Signal int    `json:"signal"`
}

type listRequest struct {
	After string `json:"after,omitempty"`
}

type sampleRequest struct {
	Keys []string `json:"keys"`
}

type forgetRequest struct {
	Key string `json:"key"`
}

type keepRequest struct {
	ForMS int64 `json:"for_ms"`
}

type shutdownRequest struct {
	GraceMS int64 `json:"grace_ms"`
}

// response carries the result of the request with the same ID, or an event if ID is 0.
type response struct {
	ID     uint64          `json:"id"`
	Error  *Error          `json:"error,omitempty"`
	Hello  *Info           `json:"hello,omitempty"`
	Start  *Started        `json:"start,omitempty"`
	List   *listResponse   `json:"list,omitempty"`
	Sample *sampleResponse `json:"sample,omitempty"`
	Event  *Event          `json:"event,omitempty"`
}

type listResponse struct {
	Entries []Entry `json:"entries"`
	More    bool    `json:"more"`
}

type sampleResponse struct {
	Samples []Sample `json:"samples,omitempty"`
	Fault   string   `json:"fault,omitempty"` // why some entries or values are missing
}

// check requires an ID and exactly one body. A failure closes the connection, whereas an invalid
// body only gets an error response from its handler.
func (r *request) check() error {
	if r.ID == 0 {
		return errors.New("request without an id")
	}
	bodies := 0
	for _, set := range []bool{
		r.Hello != nil, r.Start != nil, r.Kill != nil, r.Signal != nil, r.Sample != nil,
		r.List != nil, r.Forget != nil, r.Keep != nil, r.Lease != nil, r.Shutdown != nil,
	} {
		if set {
			bodies++
		}
	}
	if bodies != 1 {
		return fmt.Errorf("request %d has %d bodies, want 1", r.ID, bodies)
	}
	return nil
}

// duration turns milliseconds from the wire into a duration within [0, limit].
func duration(ms int64, limit time.Duration) (time.Duration, error) {
	if ms < 0 || ms > limit.Milliseconds() {
		return 0, &Error{ReasonInvalid, fmt.Sprintf("%d ms is outside 0 to %d ms", ms, limit.Milliseconds())}
	}
	return time.Duration(ms) * time.Millisecond, nil
}

func checkKey(key string) error {
	if key == "" || len(key) > MaxKeyBytes {
		return &Error{ReasonInvalid, fmt.Sprintf("key of %d bytes, want 1 to %d", len(key), MaxKeyBytes)}
	}
	for _, c := range []byte(key) {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9':
		case c == '.', c == '_', c == '-', c == '/':
		default:
			return &Error{ReasonInvalid, fmt.Sprintf("key %q may hold only letters, digits and . _ - /", key)}
		}
	}
	return nil
}

// checkStart validates r. The client calls it too, because JSON encoding would silently replace
// invalid UTF-8.
func checkStart(r *StartRequest, workerID string) error {
	if err := checkKey(r.Key); err != nil {
		return err
	}
	if len(r.Argv) == 0 || r.Argv[0] == "" || len(r.Argv) > MaxArgs {
		return invalid("%s: command must have 1 to %d arguments", r.Key, MaxArgs)
	}
	if len(r.Env) > MaxEnv {
		return invalid("%s: %d environment variables, at most %d", r.Key, len(r.Env), MaxEnv)
	}
	if len(r.Header) > MaxHeaderBytes {
		return invalid("%s: header of %d bytes, at most %d", r.Key, len(r.Header), MaxHeaderBytes)
	}
	for _, text := range r.texts() {
		if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
			return invalid("%s: %q must be valid UTF-8 without NUL bytes", r.Key, text)
		}
	}
	for _, path := range []string{r.Dir, r.Stdout, r.Stderr} {
		if !filepath.IsAbs(path) {
			return invalid("%s: path %q is not absolute", r.Key, path)
		}
	}
	if r.Stdout == r.Stderr {
		return invalid("%s: stdout and stderr are the same file", r.Key)
	}
	if err := r.Rotation.check(); err != nil {
		return err
	}
	if r.MemoryMiB < 0 || r.MemoryMiB > 1<<40 || r.Cores < 0 {
		return invalid("%s: allocation of %d cores and %d MiB is out of range", r.Key, r.Cores, r.MemoryMiB)
	}
	if r.MemoryLimitMiB < 0 || r.MemoryLimitMiB > 1<<40 {
		return invalid("%s: memory limit of %d MiB is out of range", r.Key, r.MemoryLimitMiB)
	}
	if err := r.RunAs.check(r.Key); err != nil {
		return err
	}
	id, err := identityOf(r.Env)
	if err != nil {
		return invalid("%s: %v", r.Key, err)
	}
	if id.worker != workerID {
		return invalid("%s: %s=%s, but this supervisor belongs to %s", r.Key, EnvWorkerID, id.worker, workerID)
	}
	return nil
}

func (u *User) check(key string) error {
	if u == nil {
		return nil
	}
	if len(u.Groups) > maxExtraGroups {
		return invalid("%s: %d extra groups, at most %d", key, len(u.Groups), maxExtraGroups)
	}
	for _, path := range u.Mounts.Paths() {
		if path != "" && !filepath.IsAbs(path) {
			return invalid("%s: path %q is not absolute", key, path)
		}
	}
	return nil
}

func invalid(format string, args ...any) error {
	return &Error{ReasonInvalid, fmt.Sprintf(format, args...)}
}

func (r *StartRequest) texts() []string {
	texts := make([]string, 0, len(r.Argv)+len(r.Env)+5)
	texts = append(texts, r.Argv...)
	texts = append(texts, r.Env...)
	if r.RunAs != nil {
		texts = append(texts, r.RunAs.Mounts.Paths()...)
	}
	return append(texts, r.Dir, r.Stdout, r.Stderr, r.Header, r.ReadOnly)
}

func (r *Rotation) check() error {
	if r.MaxBytes != 0 && r.MaxBytes < MinRotateBytes {
		return invalid("rotation at %d bytes, at least %d", r.MaxBytes, MinRotateBytes)
	}
	if r.KeepFiles < 0 || r.KeepFiles > MaxRotateFiles {
		return invalid("rotation keeps %d files, want 1 to %d", r.KeepFiles, MaxRotateFiles)
	}
	return nil
}

// identity holds the values of the marker variables.
type identity struct {
	worker, app, executor, driver, attempt string
}

// identityOf extracts the marker variables from env. They must name a worker and either an executor
// or a driver attempt.
func identityOf(env []string) (identity, error) {
	var id identity
	for _, kv := range env {
		name, value, _ := strings.Cut(kv, "=")
		switch name {
		case EnvWorkerID:
			id.worker = value
		case EnvAppID:
			id.app = value
		case EnvExecutorID:
			id.executor = value
		case EnvDriverID:
			id.driver = value
		case EnvDriverAttempt:
			id.attempt = value
		}
	}
	if id.worker == "" {
		return id, fmt.Errorf("environment must set %s", EnvWorkerID)
	}
	namesExecutor := id.app != "" && id.executor != ""
	namesDriver := id.driver != "" && id.attempt != ""
	if !namesExecutor && !namesDriver {
		return id, fmt.Errorf("environment must set either %s and %s, or %s and %s",
			EnvAppID, EnvExecutorID, EnvDriverID, EnvDriverAttempt)
	}
	return id, nil
}
