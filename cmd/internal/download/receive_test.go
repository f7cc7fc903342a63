package download

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// batchWorker has the files 000, 001 and so on. It sends its responses in chunks that end within files.
type batchWorker struct {
	count int
	bad   string                   // a file that cannot be read
	edit  func(next string) string // changes what follows the first file

	requests int
}

func contentOf(name string) string { return strings.Repeat(name, int(name[2]-'0')) } // every tenth file is empty

func (w *batchWorker) ReadLog(_ context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
	if req.Stream == api.LogFileList {
		var list []byte
		for i := range w.count {
			name := fmt.Sprintf("%03d", i)
			list = api.JobFile{Path: name, Size: int64(len(contentOf(name))), Version: 1}.AppendTo(list)
		}
		return send(api.LogChunk{Data: list})
	}
	w.requests++
	if req.Path == w.bad {
		return errors.New("unreadable")
	}
	files, err := api.ParseFileList([]byte(req.NextFiles))
	var next string
	for _, f := range files {
		if f.Path == w.bad {
			next += strings.Repeat("?", int(f.Size)) // the worker has noticed a change only after the last byte
			break
		}
		next += contentOf(f.Path) + string(api.EndOfNextFile)
	}
	if w.edit != nil {
		next = w.edit(next)
	}
	var offset int64
	for data := range slices.Chunk([]byte(contentOf(req.Path)+next), 7) {
		if err := send(api.LogChunk{Offset: offset, Data: data}); err != nil {
			return err
		}
		offset += int64(len(data))
	}
	return err
}

func TestSave_ReadsAhead(t *testing.T) {
	for name, tc := range map[string]struct {
		worker             batchWorker
		maxRequests, saved int
		wantErr            string
	}{
		"all":              {maxRequests: 2, saved: 100},
		"an older worker":  {worker: batchWorker{edit: func(string) string { return "" }}, maxRequests: 100, saved: 100},
		"a failover":       {worker: batchWorker{edit: func(s string) string { return s[:len(s)/2] }}, maxRequests: 10, saved: 100},
		"a changed file":   {worker: batchWorker{bad: "015"}, maxRequests: 4, saved: 99, wantErr: `"015": unreadable`},
		"a bad empty file": {worker: batchWorker{bad: "020"}, maxRequests: 4, saved: 99, wantErr: `"020": unreadable`},
		"too much":         {worker: batchWorker{edit: func(s string) string { return s + "?" }}, maxRequests: 11, wantErr: "other data"},
		"shifted":          {worker: batchWorker{edit: func(s string) string { return s[1:] }}, maxRequests: 11, wantErr: "other data"},
	} {
		t.Run(name, func(t *testing.T) {
			w, dir := &tc.worker, t.TempDir()
			w.count = 100
			files, _ := List(t.Context(), w, model.ExecutorRef{}, "")
			_, err := Save(t.Context(), w, files, Options{Dir: dir})
			if (err == nil) != (tc.wantErr == "") || !strings.Contains(fmt.Sprint(err), tc.wantErr) {
				t.Errorf("got the error %v, want %q", err, tc.wantErr)
			}
			saved, _ := os.ReadDir(dir)
			if len(saved) != tc.saved || w.requests > tc.maxRequests {
				t.Errorf("got %d files in %d requests, want %d in at most %d", len(saved), w.requests, tc.saved, tc.maxRequests)
			}
			for _, f := range saved {
				if got, _ := os.ReadFile(filepath.Join(dir, f.Name())); string(got) != contentOf(f.Name()) {
					t.Errorf("%s: got %q, want %q", f.Name(), got, contentOf(f.Name()))
				}
			}
		})
	}
}

func TestChooseAhead_StaysWithinTheLimits(t *testing.T) {
	small := File{JobFile: api.JobFile{Path: "a", Size: 1}}
	for name, tc := range map[string]struct {
		next []File
		want int
	}{
		"another process": {[]File{small, {Process: model.ExecutorRef{Executor: 1}}, small}, 1},
		"memory":          {slices.Repeat([]File{{JobFile: api.JobFile{Size: maxAheadBytes / 3}}}, 5), 2},
		"a forged size":   {[]File{small, {JobFile: api.JobFile{Size: 1<<63 - 1}}}, 1},
		"long paths":      {slices.Repeat([]File{{JobFile: api.JobFile{Path: strings.Repeat("a", api.MaxFilePath)}}}, 20), 15},
		"the first list":  {slices.Repeat([]File{small}, 1000), minAheadFiles},
	} {
		if got, _, _ := new(receiver).chooseAhead(small, tc.next); len(got) != tc.want {
			t.Errorf("%s: got %d files, want %d", name, len(got), tc.want)
		}
	}
}
