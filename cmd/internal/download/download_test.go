package download

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// worker sends a list of its choice, twice as after a failover. Each file's content is its version.
type worker string

func (w worker) ReadLog(_ context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
	if req.Stream == api.LogFile {
		return send(api.LogChunk{Data: fmt.Append(nil, req.Version)})
	}
	send(api.LogChunk{Data: []byte("1 1 0 stale\x00")})
	return send(api.LogChunk{Data: []byte(w), Truncated: w == ""})
}

func TestSave_TrustsNothing(t *testing.T) {
	const empty = `test -z "$(find . -type f)"`
	for _, tc := range []struct {
		list, before, after, wantErr string
		force                        bool
	}{
		{list: "1 7 0 a/b c", after: "grep 7 'a/b c'; test ! -x 'a/b c'; test ! -e stale"},
		{list: "1 7 0 ../a", after: empty, wantErr: "invalid entry"},
		{list: "1 7 0 /a", after: empty, wantErr: "invalid entry"},
		{list: "1 7 1 ab/c", after: empty, wantErr: "invalid entry"},
		{list: "1 7 3 a/b", after: empty, wantErr: "invalid entry"},
		{list: "1 7 -1 a/b", after: empty, wantErr: "invalid entry"},
		{list: "1 7 1 ./b", after: empty, wantErr: "invalid entry"},
		{list: "", after: empty, wantErr: "too many files"},
		{list: "1 77 0 a", after: empty, wantErr: "other data"},
		{list: "2 7 0 a", after: empty, wantErr: "other data"},
		{list: "1 7 0 a", before: "printf 7 >a"},
		{list: "1 7 0 a", before: "printf 8 >a", after: "grep 8 a", wantErr: "--force"},
		{list: "1 7 0 a", before: "printf 8 >a; ln a b; touch .a.crc", force: true, after: "grep 7 a; grep 8 b; test ! -e .a.crc"},
		{list: "1 7 0 a", before: "ln -s b a", force: true, after: empty, wantErr: "local link"},
		{list: "1 7 0 a/f", before: "mkdir b; ln -s b a", force: true, after: empty, wantErr: "is a link"},
		{list: "1 7 0 a\x001 8 0 a", force: true, after: "grep 7 a", wantErr: "several processes"},
		{list: "1 7 0 t/part-1", before: "mkdir t; touch t/part-0", force: true, after: "test ! -e t/part-1", wantErr: "part files"},
	} {
		dir := t.TempDir()
		shell := func(script string) {
			if out, err := exec.Command("sh", "-ec", `cd "$0"; `+script, dir).CombinedOutput(); err != nil {
				t.Errorf("%+v: %s: %v: %s", tc, script, err, out)
			}
		}
		shell(tc.before)
		files, err := List(t.Context(), worker(tc.list), model.ExecutorRef{}, "")
		if err == nil {
			_, err = Save(t.Context(), worker(tc.list), files, Options{Dir: dir, Force: tc.force})
		}
		if (err == nil) != (tc.wantErr == "") || !strings.Contains(fmt.Sprint(err), tc.wantErr) {
			t.Errorf("%+v: got the error %v", tc, err)
		}
		shell(tc.after)
	}
}
