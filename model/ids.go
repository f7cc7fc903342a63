package model

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// MasterID names a master. It is generated once and kept in the master's data
// directory, so a master that returns on another address is the same member.
type MasterID string

// WorkerID names a worker; generated once and kept in its data directory.
type WorkerID string

// JobID names a job: "app-20261130061500-0003" for an application, and "driver-20261130061500-0003" for a
// cluster-mode driver. The last part is a counter held in the replicated state and never reused. As in Spark
// Standalone, each prefix has its own counter.
type JobID string

// The prefixes of job IDs.
const (
	appPrefix    = "app"
	driverPrefix = "driver"
)

// IsDriver reports whether an ID has the prefix of a cluster-mode driver.
func IsDriver(id JobID) bool { return strings.HasPrefix(string(id), driverPrefix+"-") }

// ValidDriverID reports whether id is the well-formed ID of a cluster-mode driver.
func ValidDriverID(id JobID) bool {
	if !IsDriver(id) {
		return false
	}
	_, err := id.Number()
	return err == nil
}

// Noun returns "driver" or "application", for messages.
func (id JobID) Noun() string {
	if IsDriver(id) {
		return "driver"
	}
	return "application"
}

// Ref returns the ID of one of the job's executors or attempts.
func (id JobID) Ref(process int) ExecutorRef {
	return ExecutorRef{Job: id, Executor: ExecutorID(process)}
}

// ExecutorID numbers the executors of an application from 0. IDs are never reused.
type ExecutorID int

// ExecutorRef identifies an executor or a driver attempt. For an attempt, Executor is the attempt number.
type ExecutorRef struct {
	Job      JobID
	Executor ExecutorID
}

// String renders the reference as "app-…/3".
func (r ExecutorRef) String() string {
	return string(r.Job) + "/" + strconv.Itoa(int(r.Executor))
}

// Compare orders references by application number, then executor id.
func (r ExecutorRef) Compare(o ExecutorRef) int {
	an, _ := r.Job.Number()
	bn, _ := o.Job.Number()
	return cmp.Or(cmp.Compare(an, bn), cmp.Compare(r.Job, o.Job), cmp.Compare(r.Executor, o.Executor))
}

// ParseExecutorRef reads "app-…/N" or "driver-…/N".
func ParseExecutorRef(s string) (ExecutorRef, error) {
	app, num, ok := strings.Cut(s, "/")
	if !ok {
		return ExecutorRef{}, fmt.Errorf("executor id %q: want app-…/N", s)
	}
	if _, err := JobID(app).Number(); err != nil {
		return ExecutorRef{}, fmt.Errorf("executor id %q: %w", s, err)
	}
	n, err := strconv.Atoi(num)
	if err != nil || n < 0 {
		return ExecutorRef{}, fmt.Errorf("executor id %q: the part after / must be a number from 0", s)
	}
	return ExecutorRef{Job: JobID(app), Executor: ExecutorID(n)}, nil
}

// AppIDFor builds the id of the application with this number. wallMs is
// the proposer's wall clock in ms since 1970; it is shown in UTC.
func AppIDFor(wallMs int64, number uint64) JobID {
	return JobID(stampedID(appPrefix, wallMs, number))
}

// DriverIDFor is like AppIDFor for a cluster-mode driver.
func DriverIDFor(wallMs int64, number uint64) JobID {
	return JobID(stampedID(driverPrefix, wallMs, number))
}

// stampedID is "kind-YYYYMMDDhhmmss-N" with at least four digits of N.
func stampedID(kind string, wallMs int64, number uint64) string {
	b := append(make([]byte, 0, 32), kind...)
	b = append(b, '-')
	b = append(time.UnixMilli(wallMs).UTC().AppendFormat(b, compactLayout), '-')
	for least := uint64(1000); least > 1 && number < least; least /= 10 {
		b = append(b, '0')
	}
	return string(strconv.AppendUint(b, number, 10))
}

// Number returns the counter part of the id.
func (id JobID) Number() (uint64, error) {
	kind, rest, _ := strings.Cut(string(id), "-") // hot path: avoid allocating
	stamp, number, ok := strings.Cut(rest, "-")
	knownKind := kind == appPrefix || kind == driverPrefix
	if !ok || !knownKind || len(stamp) != 14 || strings.Contains(number, "-") {
		return 0, fmt.Errorf("application id %q: want app-YYYYMMDDhhmmss-N", string(id))
	}
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("application id %q: %q is not a number", string(id), number)
	}
	return n, nil
}

// ClusterIdentity identifies a cluster by a random ID generated at bootstrap and by its recovery
// epoch. Handshakes reject a lower Epoch, or the same Epoch with a different EpochID.
type ClusterIdentity struct {
	ID      string
	Epoch   uint64
	EpochID uint64
}

// IsZero reports whether the node has not joined any cluster yet.
func (c ClusterIdentity) IsZero() bool { return c.ID == "" }

// String renders "id (epoch n)".
func (c ClusterIdentity) String() string {
	if c.IsZero() {
		return "none"
	}
	return fmt.Sprintf("%s (epoch %d)", c.ID, c.Epoch)
}

// Accepts returns nil if a peer with identity other may connect, and otherwise an error wrapping
// ErrForeignCluster or ErrStaleEpoch. A zero identity on either side is accepted because that node
// has not joined yet.
func (c ClusterIdentity) Accepts(other ClusterIdentity) error {
	switch {
	case c.IsZero() || other.IsZero():
		return nil
	case c.ID != other.ID:
		return fmt.Errorf("%w: this node belongs to %s, the peer to %s", ErrForeignCluster, c, other)
	case other.Epoch < c.Epoch:
		return fmt.Errorf("%w: this node is in epoch %d, the peer in %d", ErrStaleEpoch, c.Epoch, other.Epoch)
	case other.Epoch == c.Epoch && other.EpochID != c.EpochID:
		return fmt.Errorf("%w: both nodes are in epoch %d but their epoch IDs differ (local %x, peer %x)",
			ErrStaleEpoch, c.Epoch, c.EpochID, other.EpochID)
	}
	return nil
}
