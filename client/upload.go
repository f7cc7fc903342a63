package client

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/hearthd/hearth/internal/silence"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
)

const (
	// uploadTimeout limits one attempt. It can be generous, because a stalled transfer fails by itself.
	uploadTimeout = 24 * time.Hour
	// An upload fails after it has retried for uploadRetryWindow without sending anything, or has sent
	// the file maxSends times.
	uploadRetryWindow = 30 * time.Second
	maxSends          = 5
)

// LocalFile is a file that can be uploaded. HashFile creates it.
type LocalFile struct {
	Path       string
	SHA256     string // lower-case hexadecimal
	Size       int64
	Executable bool
}

// HashFile reads a regular file of at most model.MaxArtifactBytes to compute its digest.
func HashFile(path string) (LocalFile, error) {
	info, err := os.Stat(path) // opening a FIFO would block
	if err != nil {
		return LocalFile{}, err
	}
	if !info.Mode().IsRegular() || info.Size() > model.MaxArtifactBytes {
		return LocalFile{}, fmt.Errorf("%w: must be a regular file of at most %d GiB",
			model.ErrInvalid, model.MaxArtifactBytes>>30)
	}
	f, err := os.Open(path)
	if err != nil {
		return LocalFile{}, err
	}
	defer f.Close()
	sum := sha256.New()
	size, err := io.Copy(sum, f)
	return LocalFile{
		Path:       path,
		SHA256:     hex.EncodeToString(sum.Sum(nil)),
		Size:       size,
		Executable: info.Mode()&0o100 != 0,
	}, err
}

// Artifact returns the entry for a spec that puts the file at name, a path in the process's directory.
// Upload the file before submitting the spec.
func (f LocalFile) Artifact(name string) model.Artifact {
	return model.Artifact{SHA256: f.SHA256, Name: name, Executable: f.Executable}
}

// Upload blocks until a majority of masters stores the file for this client's user. It sends nothing if
// a master already has it. If the receiving master fails, it starts again at another one. progress, if
// not nil, is called with the bytes sent so far in the current attempt.
//
// ctx needs no deadline: Upload gives up once it has retried for 30 s without sending anything. It
// returns model.ErrTooLarge if the user's quota or the masters' disks are full.
func (c *Client) Upload(ctx context.Context, file LocalFile, progress func(sent int64)) error {
	f, err := os.Open(file.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	key := model.Upload{Owner: c.cfg.Principal, SHA256: file.SHA256}
	var final error
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	u := &upload{key: key, data: f, size: file.Size, progress: func(sent int64) {
		silence.Heard(ctx)
		if progress != nil {
			progress(sent)
		}
	}}
	what := "upload " + file.Path
	attempt := func(ctx context.Context, m rpc.MasterClient) error {
		err := u.attempt(ctx, m, len(c.reader.Seeds()))
		if err != nil && u.exhausted() {
			final = fmt.Errorf("%s: %w", what, err)
			giveUp()
		}
		return err
	}
	err = c.loop(ctx, c.reader, call{what: what, timeout: uploadTimeout, idempotent: true, fn: attempt})
	if err != nil && final != nil {
		return final
	}
	return err
}

// upload is the state of one call of Client.Upload.
type upload struct {
	key      model.Upload
	data     io.ReaderAt
	size     int64
	progress func(int64)

	sent            int64 // in the current attempt
	sends, refusals int
	failingSince    time.Time // the first failure since the last send
}

func (u *upload) attempt(ctx context.Context, m rpc.UploadService, masters int) error {
	if err := m.CommitUpload(ctx, u.key); !errors.Is(err, model.ErrNotFound) {
		return err
	}
	u.sent, u.failingSince = 0, time.Time{}
	err := m.Upload(ctx, u.key, u.size, u)
	if errors.Is(err, model.ErrTooLarge) {
		u.refusals++
		if u.refusals < masters { // the others may have room
			return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
		return err
	}
	u.sends++
	if err != nil {
		return err
	}
	if err = m.CommitUpload(ctx, u.key); errors.Is(err, model.ErrNotFound) {
		return fmt.Errorf("%w: the other masters cannot copy the file from the one that received it",
			model.ErrUnavailable)
	}
	return err
}

// exhausted records a failed attempt and reports whether it was the last.
func (u *upload) exhausted() bool {
	if u.failingSince.IsZero() {
		u.failingSince = time.Now()
	}
	return u.sends >= maxSends || time.Since(u.failingSince) > uploadRetryWindow
}

// Read reads the file and reports progress.
func (u *upload) Read(p []byte) (int, error) {
	n, err := u.data.ReadAt(p, u.sent)
	u.sent += int64(n)
	u.progress(u.sent)
	return n, err
}
