//go:build linux

package launcher

import (
	"errors"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/workdir"
)

func TestRemoveBlocks_KeepsServedFilesAndThoseOfOthers(t *testing.T) {
	all := []string{"rdd_1_0", "shuffle_0_0_0.data", "shuffle_0_0_0.index", "temp_local_1"}
	for spark, want := range map[*Spark][]string{{}: all[1:3], {KeepRDDs: true}: all[:3], {KeepFiles: true}: all} {
		w := testWorkDir(t)
		l := Launcher{Dir: w, Spark: *spark}
		for n := range 2 {
			_, err := w.Create(ref(n), "")
			o := &wire.LaunchRequest{Ref: ref(n), Spec: wire.LaunchSpec{Kind: model.KindSpark, Spark: &model.SparkSpec{}}}
			if err := errors.Join(err, w.CreateTemp(ref(n).String(), nil), l.RecordBlocks(o)); err != nil {
				t.Fatal(err)
			}
		}
		dirs, err := w.LocalDirs(app1, []string{t.TempDir()}, func(dir string) error { return os.MkdirAll(dir, 0o700) })
		if err != nil {
			t.Fatal(err)
		}
		dirs = append(dirs, w.Scratch(app1))
		for _, dir := range dirs { // executor 2 is alive, and both others have links to it
			sh(t, dir, `for d in executor-0/b executor-2/b; do
				mkdir -p $d; touch $d/rdd_1_0 $d/shuffle_0_0_0.data $d/shuffle_0_0_0.index $d/temp_local_1; done
				ln -s executor-2 executor-1; ln -s ../executor-2 executor-0/link`)
		}
		for id := range w.Launches() { // as after a restart
			if err := RemoveBlocks(w, id); err != nil {
				t.Error(err)
			}
		}
		for _, dir := range dirs {
			if diff := cmp.Diff([][]string{want, all}, [][]string{entries(t, dir+"/executor-0/b"), entries(t, dir+"/executor-2/b")}); diff != "" {
				t.Errorf("%+v: files in %s (-want +got):\n%s", spark, dir, diff)
			}
		}
	}
}

// A stream would otherwise collect one directory for each executor that it has ever had.
func TestRemoveBlocks_RemovesEmptyDirectory(t *testing.T) {
	w := testWorkDir(t)
	l := Launcher{Dir: w}
	_, err := w.Create(ref(0), "")
	o := &wire.LaunchRequest{Ref: ref(0), Spec: wire.LaunchSpec{Kind: model.KindSpark, Spark: &model.SparkSpec{}}}
	if err := errors.Join(err, w.CreateTemp(ref(0).String(), nil), l.RecordBlocks(o)); err != nil {
		t.Fatal(err)
	}
	sh(t, w.Scratch(app1), "mkdir -p executor-0/b; touch executor-0/b/temp_local_1")
	if err := RemoveBlocks(w, workdir.LaunchOf(ref(0).String())); err != nil {
		t.Fatal(err)
	}
	if got := entries(t, w.Scratch(app1)); len(got) > 0 {
		t.Errorf("got %q in the scratch directory, want nothing", got)
	}
}
