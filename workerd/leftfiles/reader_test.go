//go:build linux

package leftfiles_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/leftfiles"
	"github.com/hearthd/hearth/workerd/workdir"
)

type process struct {
	*testing.T
	work *workdir.Dir
	dir  string

	timeLeft time.Duration // 0 if the worker keeps the files
}

// launch returns a process whose inputs a script has created.
func launch(t *testing.T, inputs string) process {
	work := testhost.WorkDir(t)
	dir, err := work.Create(testhost.Ref(0), "")
	if err != nil {
		t.Fatal(err)
	}
	p := process{T: t, work: work, dir: dir}
	p.shell(inputs)
	if err := leftfiles.RecordInputs(t.Context(), work, testhost.Ref(0)); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p process) shell(script string) {
	p.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = p.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		p.Fatalf("%s: %v: %s", script, err, out)
	}
}

// read knows the right version of any file, as a job does. It runs a script after each chunk.
func (p process) read(stream api.LogStream, name, script string) (got string, err error) {
	return p.request(api.LogRequest{Stream: stream, Path: name}, script)
}

func (p process) versionOf(name string) int64 {
	var st unix.Stat_t
	_ = unix.Stat(filepath.Join(p.dir, name), &st)
	return st.Ctim.Nano() ^ st.Size
}

// withNext returns a request for a file and further files.
func (p process) withNext(first string, next ...string) api.LogRequest {
	var list []byte
	for _, name := range next {
		list = api.JobFile{Path: name, Version: p.versionOf(name)}.AppendTo(list)
	}
	return api.LogRequest{Stream: api.LogFile, Path: first, NextFiles: string(list)}
}

func (p process) request(req api.LogRequest, script string) (got string, err error) {
	req.Ref, req.Version = testhost.Ref(0), p.versionOf(req.Path)
	timeLeft := func(context.Context, model.JobID) (time.Duration, bool) { return p.timeLeft, p.timeLeft > 0 }
	err = leftfiles.NewReader(p.work, timeLeft, nil).Read(p.Context(), req, func(c api.LogChunk) error {
		if c.Offset != req.Offset+int64(len(got)) || len(c.Data) > api.MaxLogChunk {
			p.Errorf("got %d bytes at the offset %d, after %d bytes", len(c.Data), c.Offset, len(got))
		}
		got += string(c.Data)
		p.shell(script)
		return nil
	})
	return got, err
}

func (p process) wantSummary(want string) {
	p.Helper()
	if got, err := p.read(api.LogFileSummary, "", ""); got != want || err != nil {
		p.Errorf("got the summary %q and the error %v, want %q", got, err, want)
	}
}

func TestSummary_NamesOnlyOutput(t *testing.T) {
	for script, want := range map[string]string{
		"chmod +x in; mkdir spark-warehouse __pycache__; touch __pycache__/a .a.crc stdout stderr.1 .hearth-x": "",
		"ln -s /etc etc; ln -s in link; mkfifo fifo":                                                           "",
		"touch outdated; chmod 200 outdated":                                                                   "",
		"echo more >>in":                                                                                       "1 file: in",
		"touch -d 2001-01-01 old":                                                                              "1 file: old",
		"mkdir -p a/b/c; touch a/b/1 a/b/c/2 z":                                                                "3 files: a/b/ (2 files), z",
		"touch 1 2 3 4 5 6 7":                                                                                  "7 files: 1, 2, 3, 4, 5, 6 and others",
		"touch 'a\x1b[2J'":                                                                                     "1 file: a [2J",
		"touch a; mkdir -p " + strings.Repeat("d/", 70):                                                        "at least 1 file: a",
		"mkdir -p .hearth-project/.hearth; cd .hearth-project; touch .hearth/a b":                              "1 file: b",
	} {
		p := launch(t, "echo 1 >in")
		p.shell(script)
		p.wantSummary(want)
	}
}

func TestSummary_HasTheTimeLeft(t *testing.T) {
	p := launch(t, "")
	p.timeLeft = time.Minute
	p.wantSummary("")
	p.shell("touch f")
	data, err := p.read(api.LogFileSummary, "", "")
	want := api.FileSummary{Text: "1 file: f", TooLarge: true, TimeLeft: time.Minute}
	if got := api.ParseFileSummary([]byte(data)); got != want || err != nil {
		t.Errorf("got %+v and the error %v, want %+v", got, err, want)
	}
}

func TestSummary_AnAppendLeavesTheWholeDataset(t *testing.T) {
	p := launch(t, "mkdir -p t/d=1 read; touch t/d=1/part-0 read/part-0 read/_SUCCESS")
	p.shell("mkdir t/d=2; touch t/d=2/part-1 t/_SUCCESS; echo +t >.hearth-datasets")
	rel, _ := workdir.RefPath(testhost.Ref(0))
	leftfiles.RemoveInputs(p.work, rel)
	p.wantSummary("3 files: t/ (3 files)")
}

func TestList_NamesTheRecordedDatasets(t *testing.T) {
	const none, whole = "t/d/new= t/d/_SUCCESS=", "t/d/new=t t/d/_SUCCESS=t t/old=t"
	for record, want := range map[string]string{
		`true`:                             none,
		`printf '+t\n+read\n'`:             whole,
		`printf '+t/d\n+t\n+t\n'`:          whole,
		`printf '+t\n-t\n+t\n'`:            whole,
		`printf '+t\n-t\n'`:                none,
		`printf '+t\n+t/d\n-t\n'`:          "t/d/new=t/d t/d/_SUCCESS=t/d",
		`printf '+t'`:                      none,
		`printf '\nt\n+\n+.\n+/\n+t/\n'`:   none,
		`printf '+t/d/new\n+../0/t\n'`:     none,
		`echo +t; head -c 10000 /dev/zero`: none,
		`echo +t; seq -f +%g 100001`:       none,
	} {
		p := launch(t, "mkdir -p t/d read; touch t/old read/part-0")
		p.shell("touch t/d/new t/d/_SUCCESS; (" + record + ") >.hearth-datasets")
		list, err := p.read(api.LogFileList, "", "")
		files, parseErr := api.ParseFileList([]byte(list))
		var got []string
		for _, f := range files {
			got = append(got, f.Path+"="+f.Dataset)
		}
		slices.Sort(got)
		if !slices.Equal(got, slices.Sorted(strings.FieldsSeq(want))) || err != nil || parseErr != nil {
			t.Errorf("%s: got %q and the errors %v and %v, want %q", record, got, err, parseErr, want)
		}
	}
}

func TestList_MarksUnfinishedDatasets(t *testing.T) {
	p := launch(t, "")
	p.shell(`mkdir -p t/d=1 t/_temporary/0 dynamic/.spark-staging-1 empty/_temporary whole
		touch t/d=1/part-0 dynamic/part-0 whole/part-0; echo +t >.hearth-datasets`)
	for below, want := range map[string]string{
		"": "dynamic/_temporary= t/_temporary=t", "t/d=1": "t/_temporary=t", "whole": "", "empty": "",
	} {
		list, err := p.read(api.LogFileList, below, "")
		files, parseErr := api.ParseFileList([]byte(list))
		var got []string
		for _, f := range files {
			if f.Version == 0 {
				got = append(got, f.Path+"="+f.Dataset)
			}
		}
		slices.Sort(got)
		if strings.Join(got, " ") != want || err != nil || parseErr != nil {
			t.Errorf("below %q: got %q and the errors %v and %v, want %q", below, got, err, parseErr, want)
		}
	}
}

func TestList_HasNoPrivateFileButTheLeftOutList(t *testing.T) {
	p := launch(t, "mkdir .hearth; echo data >.hearth/left-out; touch .hearth/roots")
	for below, want := range map[string]bool{".hearth/left-out": true, ".hearth/roots": false, ".hearth": false, "": false} {
		if got, err := p.read(api.LogFileList, below, ""); (got != "") != want || err != nil {
			t.Errorf("below %q: got %q and the error %v", below, got, err)
		}
	}
}

func TestSummary_OmitsWhatSparkHasFetched(t *testing.T) {
	p := launch(t, "")
	p.shell("touch f")
	info, _ := os.Stat(filepath.Join(p.dir, "f"))
	before, after := info.ModTime().UnixMilli()-1000, info.ModTime().UnixMilli()+1000
	for record, want := range map[string]string{
		"begin %[1]d\nend %[2]d":              "",
		"begin %[1]d":                         "",
		"begin %[1]d\nend %[1]d\nend %[2]d":   "",
		"begin %[1]d\nend %[1]d\nbegin %[2]d": "1 file: f",
		"begin %[1]d\nend %[1]d":              "1 file: f",
	} {
		p.shell("echo '" + fmt.Sprintf(record, before, after) + "' >.hearth-fetches")
		p.wantSummary(want)
	}
}

func TestSummary_RecognizesFetchedFilesWithoutARecord(t *testing.T) {
	p := launch(t, "")
	p.shell("touch app.jar; chmod +x app.jar")
	p.wantSummary("1 file: app.jar") // a batch job may build a program
	p.shell("touch .hearth-agent.jar f")
	p.wantSummary("1 file: f")
}

func TestRead_ServesOnlyTheJobsRegularFiles(t *testing.T) {
	p := launch(t, "mkdir .hearth-tls; for f in ../outside ../linked .hearth-secret .hearth-tls/key stdout; do echo secret >$f; done")
	p.shell("echo mine >own; ln -s ../outside soft; ln -s .hearth-tls dir; ln ../linked hard; mkfifo fifo")
	refused := []string{"soft", "dir/key", "hard", "fifo", "../outside", "/etc/passwd", ".hearth-secret", "./stdout", "stdout", ".hearth-tls/key", ""}
	if os.Geteuid() == 0 {
		p.shell("echo secret >foreign; chown 12345 foreign")
		refused = append(refused, "foreign")
	}
	for _, name := range refused {
		if got, err := p.read(api.LogFile, name, ""); got != "" || err == nil {
			t.Errorf("%q: got %q and the error %v, want only an error", name, got, err)
		}
		if got, _ := p.request(p.withNext("own", name, "own"), ""); !strings.HasPrefix("mine\n", got) {
			t.Errorf("%q as the next file: got %q, want at most the first file", name, got)
		}
	}
	for _, name := range []string{"dir", ".hearth-tls", ".."} {
		if got, _ := p.read(api.LogFileList, name, ""); got != "" {
			t.Errorf("the list of %q: got %q, want nothing", name, got)
		}
	}
	if got, err := p.read(api.LogFile, "own", ""); got != "mine\n" || err != nil {
		t.Errorf("got %q and the error %v", got, err)
	}
	if got, err := p.read(api.LogFile, "own", "echo more >>own; ln -sf ../outside own"); got != "mine\n" || err == nil {
		t.Errorf("a change during the read: got %q and the error %v, want the old content and an error", got, err)
	}
}

func TestRead_ConfirmsOnlyUnchangedNextFiles(t *testing.T) {
	p := launch(t, "")
	p.shell("mkdir d; printf first >a; printf second >d/b; touch empty; head -c 600000 /dev/zero >large")
	large := strings.Repeat("\x00", 600_000)
	resumed := p.withNext("a", "d/b")
	resumed.Offset = 7
	for _, tc := range []struct {
		name, want string
		req        api.LogRequest
	}{
		{name: "all", req: p.withNext("a", "empty", "large", "d/b"), want: "first\x01" + large + "\x01second\x01"},
		{name: "a missing file", req: p.withNext("a", "d/b", "gone", "a"), want: "firstsecond\x01"},
		{name: "resumed", req: resumed},
	} {
		if got, err := p.request(tc.req, ""); got != tc.want || err != nil {
			t.Errorf("%s: got %d bytes (%.20q) and the error %v, want %d bytes", tc.name, len(got), got, err, len(tc.want))
		}
	}
	got, err := p.request(p.withNext("empty", "large", "a"), "echo more >>large")
	if got == "" || !strings.HasPrefix(large, got) || err != nil {
		t.Errorf("a change during the read: got %d bytes and the error %v, want a part of the file and no end", len(got), err)
	}
}

func TestRead_SaysThatTheFilesWereRemoved(t *testing.T) {
	p := launch(t, "touch stdout")
	rel, _ := workdir.RefPath(testhost.Ref(0))
	jobfile.RemoveBut(p.work.Root(), rel, workdir.IsOutput)
	if _, err := p.read(api.LogFileList, "", ""); !errors.Is(err, model.ErrNotFound) || !strings.Contains(err.Error(), "no longer has") {
		t.Errorf("got %v", err)
	}
}

func TestRemoveInputs_KeepsOutput(t *testing.T) {
	p := launch(t, "mkdir src; touch src/same changed")
	p.shell("echo 1 >changed; touch src/new")
	rel, _ := workdir.RefPath(testhost.Ref(0))
	leftfiles.RemoveInputs(p.work, rel)
	p.shell("test ! -e src/same")
	p.wantSummary("2 files: changed, src/new")
}
