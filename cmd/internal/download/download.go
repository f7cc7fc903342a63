package download

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// Source is the part of client.Client that a download needs.
type Source interface {
	ReadLog(ctx context.Context, req api.LogRequest, w func(api.LogChunk) error) error
}

// File is a file of one process.
type File struct {
	api.JobFile
	Process model.ExecutorRef

	listing *listing // the response that had the file
}

// listing is one request for a list of files, and its response.
type listing struct {
	process model.ExecutorRef
	below   string
	files   []api.JobFile
}

// Within reports whether f is the file with that name, or is below that directory.
func (f File) Within(name string) bool { return strings.HasPrefix(f.Name()+"/", name+"/") }

// List returns the files of a process at or below a path, or all of them if that is empty. It never returns a part.
func List(ctx context.Context, c Source, process model.ExecutorRef, below string) ([]File, error) {
	var list []byte
	req := api.LogRequest{Ref: process, Stream: api.LogFileList, Path: below}
	err := c.ReadLog(ctx, req, func(chunk api.LogChunk) error {
		if chunk.Offset == 0 { // also after a failover
			list = nil
		}
		list = append(list, chunk.Data...)
		if chunk.Truncated || len(list) > api.MaxFileList {
			return fmt.Errorf("%s has too many files to list, or a directory that is unreadable or too deep; "+
				"name the paths that you need", process)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	listed, err := api.ParseFileList(list)
	from := &listing{process: process, below: below, files: listed}
	var files []File
	for _, f := range listed {
		files = append(files, File{JobFile: f, Process: process, listing: from})
	}
	slices.SortFunc(files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	return files, err
}

// changes lists the files again. It returns the names of those that are new, changed or gone, and of all directories
// above them.
func (l *listing) changes(ctx context.Context, c Source) (map[string]bool, error) {
	now, err := List(ctx, c, l.process, l.below)
	if err != nil {
		return nil, err
	}
	balance := map[api.JobFile]int{}
	for _, f := range l.files {
		balance[f]++
	}
	for _, f := range now {
		balance[f.JobFile]--
	}
	changed := map[string]bool{}
	for f, count := range balance {
		for name := f.Name(); count != 0 && name != "."; name = path.Dir(name) {
			changed[name] = true
		}
	}
	return changed, nil
}
