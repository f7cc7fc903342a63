//go:build linux

package launcher

import (
	"archive/zip"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
)

func TestComet_IsFetchedOnceAndOnlyOnRequest(t *testing.T) {
	if !comet.SupportsCPU() {
		t.Skip("this CPU cannot run Comet")
	}
	home := t.TempDir()
	sh(t, home, "mkdir jars comet; touch jars/spark-core_2.13-4.1.4.jar java; chmod +x java")
	in := &launch.Installation{Home: home, Version: "4.1.4", Scala: "2.13", Java: home + "/java"}
	l := &Launcher{Dir: testWorkDir(t), Spark: Spark{Installed: []*launch.Installation{in}, MavenRepository: "https://mirror/m2/"}}
	wantSource := func(mode comet.Mode, want string) {
		t.Helper()
		var lr wire.LaunchRequest
		lr.Spec.Kind, lr.Spec.Spark = model.KindDriver, &model.SparkSpec{}
		lr.Spec.SparkProperties = map[string]string{comet.Property: string(mode)}
		if jar, missing := l.MissingComet(&lr); jar.URL != want || missing != (want != "") {
			t.Errorf("%q: got %+v and %t, want the URL %q", mode, jar, missing, want)
		}
	}
	wantSource("", "")
	wantSource(comet.Required, "https://mirror/m2/org/apache/datafusion/comet-spark-spark4.1_2.13/"+comet.Version+"/"+comet.JarName)

	var jar bytes.Buffer
	archive := zip.NewWriter(&jar)
	library, _ := archive.Create(comet.LibraryEntry())
	_, err := io.WriteString(library, "native")
	if err := errors.Join(err, archive.Close(), os.WriteFile(in.LocalCometJar(), jar.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	wantSource(comet.Optional, "file://"+in.LocalCometJar())
	before := len(l.cacheBuilders(in))

	sh(t, l.Dir.Path(), "mkdir -p comet/0.9.0")
	if err := l.InstallComet(in.LocalCometJar()); err != nil {
		t.Fatal(err)
	}
	wantSource(comet.Required, "")
	got, err := os.ReadFile(filepath.Join(l.cometDir(), comet.LibraryName))
	if string(got) != "native" || slices.Contains(entries(t, filepath.Dir(l.cometDir())), "0.9.0") {
		t.Errorf("got the library %q (%v), want that of the jar and no other release", got, err)
	}
	if after := len(l.cacheBuilders(in)); after != before+1 {
		t.Errorf("got %d kinds of cache, want one more than the %d without Comet", after, before)
	}
}
