//go:build linux

package logship

import (
	"encoding/json"
	"errors"
	"io/fs"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/workerd/jobfile"
)

// unarchivedDir has a file for each process whose output is not fully archived.
const unarchivedDir = ".unarchived"

// logOffsets says where to resume archiving each stream of a process.
type logOffsets map[api.LogStream]int64

// logSource is a process with its wire.LaunchRequest.LogTicket.
type logSource struct {
	Ref    model.ExecutorRef
	Ticket string
}

// path includes the ticket, because a power cut can tear the file's content.
func (s logSource) path() string {
	return strings.TrimSuffix(unarchivedDir+"/"+strings.ReplaceAll(s.Ref.String(), "/", "_")+"."+s.Ticket, ".")
}

// markUnarchived saves a process's offsets. It does not sync: without them, output is only sent again.
func markUnarchived(w jobfile.Tree, s logSource, offsets logOffsets) error {
	var data []byte
	if len(offsets) > 0 {
		data, _ = json.Marshal(offsets) // cannot fail
	}
	err := w.Root().WriteFile(s.path(), data, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		_ = w.Root().Mkdir(unarchivedDir, 0o700) // the write reports a failure
		err = w.Root().WriteFile(s.path(), data, 0o600)
	}
	return err
}

// markArchived undoes markUnarchived.
func markArchived(w jobfile.Tree, s logSource) error { return w.Root().Remove(s.path()) }

// loadUnarchived returns what markUnarchived has saved.
func loadUnarchived(w jobfile.Tree) map[logSource]logOffsets {
	all := map[logSource]logOffsets{}
	for _, name := range jobfile.Names(w.Root(), unarchivedDir) {
		name, ticket, _ := strings.Cut(name, ".")
		if ref, err := model.ParseExecutorRef(strings.ReplaceAll(name, "_", "/")); err == nil {
			s := logSource{ref, ticket}
			var offsets logOffsets
			data, _ := w.Root().ReadFile(s.path())
			_ = json.Unmarshal(data, &offsets) // a torn file has no offsets
			all[s] = offsets
		}
	}
	return all
}
