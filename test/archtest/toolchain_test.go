package archtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A higher go line would refuse a distribution's Go. Another toolchain line would download a second one.
func TestModules_AskForTheSameGo(t *testing.T) {
	versions := func(module string) string {
		text, _ := os.ReadFile(filepath.Join(root, module, "go.mod")) // without it, nothing matches
		return regexp.MustCompile(`(?m)^go \d+\.\d+\.0\n\ntoolchain go\S+$`).FindString(string(text))
	}
	want := versions(".")
	if want == "" {
		t.Fatal("go.mod needs a go line that ends in .0, and a toolchain line")
	}
	for _, module := range []string{"tools", "tools/goverter", "tools/nfpm", "tools/openapi", "test/bench/peers"} {
		if versions(module) != want {
			t.Errorf("%s/go.mod lacks these lines of go.mod:\n%s", module, want)
		}
	}
}

func TestRelease_RefusesAnOlderGo(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(`(?m)^toolchain ((go\d+\.\d+)\.\d+)$`).FindStringSubmatch(string(text))
	if m == nil {
		t.Fatal("go.mod has no toolchain line")
	}
	for version, refused := range map[string]bool{
		"go1.26.8": true, m[2] + "rc1": true, "devel go1.99-abcdef": true, m[1]: false, m[1] + "-X:nodwarf5": false, m[2] + ".100": false,
	} {
		// No such tag exists, so the release stops at its next check.
		cmd := exec.Command("make", "-C", filepath.Join(root, "deploy"), "release", "TAG=v999.0.0", "GO=f() { echo '"+version+"'; }; f")
		cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
		want := map[bool]string{true: "a release needs " + m[1], false: "HEAD is not v999.0.0"}[refused]
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %v, %s, want an error with %q", version, err, out, want)
		}
	}
}
