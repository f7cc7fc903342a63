package wire

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"

	"github.com/hearthd/hearth/model"
)

// Limits of the log archive.
const (
	// MaxLogPieceBytes bounds LogPiece.Data.
	MaxLogPieceBytes = 512 << 10
	// MaxLogPieces bounds LogBatch.Pieces.
	MaxLogPieces = 256
	// MaxEventLogBytes is how much of the end of an event log the worker and the archive keep.
	MaxEventLogBytes = 1 << 30
)

// LogBatch is output that a worker sends to the archive.
type LogBatch struct {
	Worker model.WorkerID
	Pieces []LogPiece
}

// LogPiece is a byte range of one stream of a process. It may overlap earlier pieces.
type LogPiece struct {
	Ref    model.ExecutorRef
	Stream string // an api.LogStream
	Offset int64
	Data   []byte
	Final  bool   // the process has exited, and the stream ends here
	Ticket string // LaunchRequest.LogTicket
}

// LogTicket attests that a process was placed on a worker. It is useless to any other worker.
func LogTicket(key model.Secret, worker model.WorkerID, ref model.ExecutorRef) string {
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(string(worker) + " " + ref.String()))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// ArchiveLimits says how many bytes the archive keeps of the end of stdout and of stderr.
type ArchiveLimits struct {
	ExecutorTail, DriverTail int64
}

// Tail returns the limit for a stream (an api.LogStream) of the processes of a job.
func (l ArchiveLimits) Tail(id model.JobID, stream string) int64 {
	if stream == "events" {
		return MaxEventLogBytes
	}
	if model.IsDriver(id) {
		return l.DriverTail
	}
	return l.ExecutorTail
}

// ArchiveObject is an immutable file of the archive.
type ArchiveObject struct {
	Name string
	Data []byte
}
