//go:build linux

package python

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testhost"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/python/uv"
)

func TestFindUV_SkipsOneThatJobsCanReplace(t *testing.T) {
	m := testhost.New(t)
	l := m.Launcher()
	m.Sh(nil, "mkdir -m 755 good bobs; cp /bin/true good/uv; cp good/uv bobs; chown 5002 bobs/uv; ln -s /bin/true open/uv")
	for dirs, want := range map[string]string{"@/bobs": "", "@/open": "", "@/bobs:@/open:@/good": m.Dir + "/good/uv"} {
		environ := []string{"PATH=" + strings.ReplaceAll(dirs, "@", m.Dir)}
		got, err := FindUV("uv", environ, l.Accounts)
		explained := strings.Contains(fmt.Sprint(err), "a job could replace")
		if got != want || explained != (want == "") {
			t.Errorf("%s: got %q (%v), want %q", dirs, got, err, want)
		}
	}
}

func TestFindUV_FollowsALinkThatAnUpdateMoves(t *testing.T) {
	m := testhost.New(t)
	l := m.Launcher()
	m.Sh(nil, "umask 022; mkdir bin v1 v2; cp /bin/true v1/uv; cp /bin/true v2/uv; ln -s ../v1/uv bin/uv")
	path, err := FindUV("uv", []string{"PATH=" + m.Dir + "/bin"}, l.Accounts)
	if err != nil {
		t.Fatal(err)
	}
	m.Sh(nil, "ln -sf ../v2/uv bin/uv; rm -r v1")
	if err := checkTool(l.Accounts, uv.Tool{Path: path}); err != nil {
		t.Errorf("after the update: %v", err)
	}
	m.Sh(nil, "chown 5002 v2/uv")
	if err := checkTool(l.Accounts, uv.Tool{Path: path}); !strings.Contains(fmt.Sprint(err), "a job could replace") {
		t.Errorf("got %v, want a refusal of the new uv, which a user owns", err)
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
			m := testhost.New(t)
			l := m.Launcher()
			tool := uv.Tool{Path: "/bin/true", Index: m.Dir + "/wheels"}
			builder := &Builder{Config: Config{Tool: tool, Accounts: l.Accounts, Cache: NewCache(nil, l.Dir, 0, nil)}}
			m.Sh(nil, "umask 022; mkdir wheels; touch wheels/a.whl; "+change)
			o := &wire.LaunchRequest{Ref: model.ExecutorRef{Job: testhost.App(1)}, Owner: "ann"}
			b, err := builder.newBuild(t.Context(), o, m.Account(l.Accounts, "ann"), uv.Command{Argv: []string{tool.Path}})
			if err == nil {
				b.close()
			}
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}
