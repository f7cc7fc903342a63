//go:build linux

package workdir

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/uv"
)

func TestFindUV_SkipsOneThatJobsCanReplace(t *testing.T) {
	m := newMachine(t)
	l := m.launcher()
	m.run(nil, "mkdir -m 755 good bobs; cp /bin/true good/uv; cp good/uv bobs; chown 5002 bobs/uv; ln -s /bin/true open/uv")
	for dirs, want := range map[string]string{"@/bobs": "", "@/open": "", "@/bobs:@/open:@/good": m.dir + "/good/uv"} {
		l.Environ = []string{"PATH=" + strings.ReplaceAll(dirs, "@", m.dir)}
		got, err := l.FindUV("uv")
		explained := strings.Contains(fmt.Sprint(err), "a job could replace")
		if got != want || explained != (want == "") {
			t.Errorf("%s: got %q (%v), want %q", dirs, got, err, want)
		}
	}
}

func TestPreparePython_RefusesWheelsThatJobsCanChange(t *testing.T) {
	for change, want := range map[string]string{
		"true":                         "<nil>",
		"chown 5002 wheels":            "/wheels must be neither",
		"chmod 1777 wheels":            "a job could add files",
		"chown 5002 wheels/a.whl":      "/a.whl must be neither",
		"ln -s ../open/b wheels/b.whl": "/open must be neither",
		"rm -r wheels":                 "no such file",
	} {
		t.Run(change, func(t *testing.T) {
			m := newMachine(t)
			l := m.launcher()
			l.Python.Tool = uv.Tool{Path: "/bin/true", Index: m.dir + "/wheels"}
			m.run(nil, "umask 022; mkdir wheels; touch wheels/a.whl; "+change)
			o := &wire.LaunchRequest{Ref: model.ExecutorRef{App: appN(1)}, Owner: "ann"}
			b, err := l.PreparePython(o, m.account(l.Accounts, "ann"), uv.Command{Argv: []string{l.Python.Path}})
			if err == nil {
				b.Close()
			}
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}
