//go:build linux

package workdir

import (
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/supervisor/logfile"
)

// The work directory holds:
//
//	APP/N/           the working directory and the logs of executor N
//	APP/scratch/     shared by the application's executors
//	.tmp/            what each launch keeps until it is cleaned up; see LaunchID
//	.unarchived/     how much output is in the log archive (package logship)
//	artifacts/       the download cache (package fetch)
//	comet/           the pinned release of Comet, once a job has needed it (package launcher)
//	generations/     which removed users were purged (package purge)
//	homes/           the homes of allocated UIDs (package account)
//	purged/          files of removed users that await deletion (package purge)
//	python-envs/     Python environments (package python)
//	shuffle-service/ the logs and state of the shuffle service (package launcher)
//	spark-cds/       class caches and bytecode caches (package launcher)
//	user-tmp/        the /tmp and /var/tmp of each owner (package usertmp)

// These entries of the work directory are never pruned, and do not count against its budget.
const (
	// ArtifactsDir holds the download cache.
	ArtifactsDir = "artifacts"
	// PythonDir holds Python environments.
	PythonDir = "python-envs"
	// UserTempsDir has an entry for each owner, with the /tmp and the /var/tmp of their sandboxes. Only root can
	// enter it, so the files are reachable only through those mounts. The next holder of a UID cannot read them.
	UserTempsDir = "user-tmp"
	// PurgedDir holds the files of removed users until they are deleted. Only root can enter it.
	PurgedDir = "purged"
)

// These are entries of an application's directory.
const (
	// MarkerFile marks application directories created by a worker. Others are never removed. It holds
	// the name of the authenticated owner, if any.
	MarkerFile = ".hearth"
	// ScratchDir is shared by an application's executors.
	ScratchDir = "scratch"
	// ReadOnlyMarker is in the directory of a process whose working directory is read-only.
	ReadOnlyMarker = ".hearth-read-only"
	// StagedDir has the copies of artifacts to which the application's processes get hard links. Links into
	// the cache would not do: Spark must own a file to chmod and link it, and an owner could change it for
	// later applications.
	StagedDir = ".hearth-artifacts"
	// ShmDir is a shared /dev/shm. It is only in the application's directory below the host's /dev/shm.
	ShmDir = "shm"
)

// RefPath returns an executor's directory relative to the work directory. IDs come from the
// network, so it rejects malformed ones to prevent path traversal.
func RefPath(ref model.ExecutorRef) (string, error) {
	if err := CheckApp(ref.Job); err != nil {
		return "", err
	}
	if ref.Executor < 0 {
		return "", fmt.Errorf("executor id %d: %w", ref.Executor, model.ErrInvalid)
	}
	return filepath.Join(string(ref.Job), strconv.Itoa(int(ref.Executor))), nil
}

// CheckApp returns an error unless app is safe as the name of a directory.
func CheckApp(app model.JobID) error {
	name := string(app)
	plainName := filepath.IsLocal(name) && filepath.Base(name) == name
	if _, err := app.Number(); err != nil || !plainName {
		return fmt.Errorf("application id %q: %w", string(app), model.ErrInvalid)
	}
	return nil
}

// OwnerDigest stands for an owner in file names. It is long enough that nobody can find a name with the digest of
// another.
func OwnerDigest(owner string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(owner))) }

// ShortName returns 10 characters that identify key.
func ShortName(key string) string {
	digest := sha256.Sum256([]byte(key))
	return base32.StdEncoding.EncodeToString(digest[:])[:10]
}

// IsOutput reports whether name is the event log, stdout, stderr or a file from their rotation.
func IsOutput(name string) bool {
	base, part, rotated := strings.Cut(strings.TrimSuffix(name, logfile.MarkSuffix), ".")
	if rotated {
		if _, err := strconv.Atoi(part); err != nil {
			return false
		}
	}
	return base == "stdout" || base == "stderr" || name == model.EventLogDir
}
