package download

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// driver lists files by names in which a colon ends the dataset, as in "t:d=1/part-0". Each file has the content
// "new", except that reading one named "bad" fails.
type driver struct {
	names  string
	onRead func()
}

func (d *driver) ReadLog(_ context.Context, req api.LogRequest, send func(api.LogChunk) error) error {
	if req.Stream == api.LogFile {
		if d.onRead != nil {
			d.onRead()
		}
		if filepath.Base(req.Path) == "bad" {
			return errors.New("connection lost")
		}
		return send(api.LogChunk{Data: []byte("new")})
	}
	var list []byte
	for name := range strings.FieldsSeq(d.names) {
		dataset := name[:max(0, strings.Index(name, ":"))]
		list = api.JobFile{Path: strings.Replace(name, ":", "/", 1), Size: 3, Dataset: dataset}.AppendTo(list)
	}
	return send(api.LogChunk{Data: list})
}

func (d *driver) save(ctx context.Context, o Options) (Result, error) {
	files, err := List(ctx, d, model.ExecutorRef{}, "")
	if err != nil {
		return Result{}, err
	}
	files = slices.DeleteFunc(files, func(f File) bool { return o.Paths != nil && !slices.ContainsFunc(o.Paths, f.Within) })
	return Save(ctx, d, files, o)
}

// tree describes the files below dir, and any staging directory.
func tree(dir string) string {
	var entries []string
	fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, _ error) error {
		if !e.IsDir() || strings.HasPrefix(e.Name(), ".hearth") {
			data, _ := os.ReadFile(filepath.Join(dir, name))
			entries = append(entries, name+":"+string(data))
		}
		return nil
	})
	return strings.Join(entries, " ")
}

func TestSave_ReplacesDatasetsWholeOrNotAtAll(t *testing.T) {
	force := Options{Force: true}
	forceAt := func(paths ...string) Options { return Options{Force: true, Paths: paths} }
	for name, tc := range map[string]struct {
		remote, remoteLater string
		local, localLater   string // scripts; "old" and "new" create files with that content
		cwd                 string
		options             Options
		interrupt           bool
		want                string // empty if nothing may change
		replaced, wantErr   string
	}{
		"new":              {remote: "a/t:d/p f", want: "a/t/d/p:new f:new"},
		"identical":        {remote: "t:p t:d/q", local: "new t/p t/d/q"},
		"empty directory":  {remote: "t:p", local: "mkdir -p t/d", want: "t/p:new"},
		"other content":    {remote: "f t:p", local: "old t/p", wantErr: "--force"},
		"extra partition":  {remote: "f t:d=1/p", local: "new t/d=1/p t/d=2/p", wantErr: "--force"},
		"missing file":     {remote: "t:p t:q", local: "new t/p", wantErr: "--force"},
		"appears meantime": {remote: "t:p", localLater: "old t/q", want: "t/q:old", wantErr: "--force"},
		"forced": {
			remote: "t:d=1/part-1", local: "old t/d=1/part-0 t/d=1/.part-1.crc t/d=2/p", options: force,
			want: "t/d=1/part-1:new", replaced: "t",
		},
		"over a file": {remote: "t:p", local: "old t", options: force, want: "t/p:new", replaced: "t"},
		"link inside": {remote: "t:p", local: "old k/p t/q; ln -s ../k t/l", options: force, want: "k/p:old t/p:new", replaced: "t"},
		"partition": {
			remote: "t:d=1/p t:d=2/p", local: "old t/d=1/q t/d=2/q", options: forceAt("t/d=1"),
			want: "t/d=1/p:new t/d=2/q:old", replaced: "t/d=1",
		},
		"partition and whole": {
			remote: "t:d=1/p", local: "old t/d=2/q", options: forceAt("t/d=1", "t"), want: "t/d=1/p:new", replaced: "t",
		},
		"path above": {
			remote: "data/t:p data/f", local: "old data/t/q data/raw/q data/f", options: forceAt("data"),
			want: "data/f:new data/raw/q:old data/t/p:new", replaced: "data/t",
		},
		"one part file":      {remote: "t:part-1", local: "old t/part-0", options: forceAt("t/part-1"), wantErr: "omit --out"},
		"failed file":        {remote: "f t:bad t:p u:p", local: "old f t/q u/q", options: force, wantErr: "connection lost"},
		"failure adds whole": {remote: "f t:a t:bad u:p", want: "f:new u/p:new", wantErr: "connection lost"},
		"failed list":        {remote: "f t:p", local: "old f t/q", options: Options{Force: true, Incomplete: true}, wantErr: "incomplete"},
		"interrupted":        {remote: "t:p", local: "old t/q", options: force, interrupt: true, wantErr: "incomplete"},
		"listed in a commit": {remote: "t:p", remoteLater: "t:p t:q", local: "old t/q", options: force, wantErr: "has changed"},
		"overwritten":        {remote: "t:p t:q", remoteLater: "t:q", wantErr: "has changed"},
		"another changes":    {remote: "t:p", remoteLater: "t:p tt:p log", want: "t/p:new"},
		"failed rename":      {remote: "a:p x x/y", local: "old a/q", options: force, wantErr: "x/y"},
		"link":               {remote: "t:p", local: "old k/q; ln -s k t", options: force, wantErr: "local link"},
		"link above":         {remote: "a/t:p", local: "old k/t/q; ln -s k a", options: force, wantErr: "is a link"},
		"repository":         {remote: "a:p t:p", local: "old a/q t/lib/.git", options: force, wantErr: "contains .git"},
		"current directory":  {remote: "t:p", local: "old t/d/q", cwd: "t/d", options: force, wantErr: "current directory"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			shell := func(script string) {
				const prelude = `cd "$0"; put() { c=$1; shift; for f; do mkdir -p $(dirname $f); printf $c >$f; done; }
					old() { put old "$@"; }; new() { put new "$@"; }; `
				if out, err := exec.Command("sh", "-ec", prelude+script, dir).CombinedOutput(); err != nil {
					t.Fatalf("%s: %v: %s", script, err, out)
				}
			}
			shell(tc.local)
			t.Chdir(filepath.Join(dir, tc.cwd))
			if tc.want == "" {
				tc.want = tree(dir)
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			d := &driver{names: tc.remote}
			d.onRead = func() {
				if tc.remoteLater != "" {
					d.names = tc.remoteLater
				}
				if tc.localLater != "" {
					shell(tc.localLater)
				}
				if tc.interrupt {
					cancel()
				}
			}
			tc.options.Dir = dir
			result, err := d.save(ctx, tc.options)
			if (err == nil) != (tc.wantErr == "") || !strings.Contains(fmt.Sprint(err), tc.wantErr) {
				t.Errorf("got the error %v, want %q", err, tc.wantErr)
			}
			if got := tree(dir); got != tc.want {
				t.Errorf("got the files %q, want %q", got, tc.want)
			}
			if got := strings.Join(result.Replaced, " "); got != tc.replaced {
				t.Errorf("got the replaced datasets %q, want %q", got, tc.replaced)
			}
		})
	}
}

func TestSave_RefusesADatasetFromSeveralProcesses(t *testing.T) {
	first, _ := List(t.Context(), &driver{names: "t:p"}, model.ExecutorRef{Executor: 1}, "")
	second, _ := List(t.Context(), &driver{names: "t/d:q"}, model.ExecutorRef{Executor: 2}, "")
	_, err := Save(t.Context(), &driver{}, slices.Concat(first, second), Options{Dir: t.TempDir()})
	if !strings.Contains(fmt.Sprint(err), "several processes") {
		t.Errorf("got the error %v, want one about several processes", err)
	}
}

func TestSave_NewDirIsAlwaysNew(t *testing.T) {
	t.Chdir(t.TempDir())
	options := Options{Dir: "job", NewDir: true}
	if _, err := (&driver{names: "a/t:bad"}).save(t.Context(), options); err == nil {
		t.Error("got no error for a failed transfer")
	}
	for _, want := range []string{"job", "job-2", "job-3"} {
		result, err := (&driver{names: "t:p"}).save(t.Context(), options)
		if err != nil || result.Dir != want || tree(want) != "t/p:new" {
			t.Errorf("got %+v and the error %v, want t/p in %s", result, err, want)
		}
	}
}
