//go:build linux

package launcher

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/test/support/leaktest"
)

func TestKeepStartupCaches_FollowsUpdates(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		home := t.TempDir()
		sh(t, home, `mkdir -p jars python/lib; touch jars/spark-core_2.13-4.1.4.jar python/lib/pyspark.zip java
			printf '#!/bin/sh\necho old >bytecode.zip' >python3; chmod +x java python3`)
		in := &launch.Installation{
			Home: home, Version: "4.1.4", Scala: "2.13", Java: home + "/java",
			Env: launch.Env{"PATH": home + ":/usr/bin:/bin"},
		}
		l := &Launcher{Dir: testWorkDir(t), Spark: Spark{Installed: []*launch.Installation{in}}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go l.KeepStartupCaches(ctx, hclog.NewNullLogger())
		want := func(after time.Duration, content string) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			got, err := os.ReadFile(l.caches.path(in, bytecodeCache))
			kept := entries(t, filepath.Join(l.Dir.Path(), startupCachesDir))
			if string(got) != content || len(kept) != 1 {
				t.Fatalf("got the cache %q (%v) among %q, want only %q", got, err, kept, content)
			}
		}
		want(0, "old\n")
		sh(t, home, "sed -i s/old/newer/ python3")
		want(updateCheckInterval, "old\n") // the update may not have finished
		want(updateCheckInterval, "newer\n")

		for _, updated := range []string{"java", "jars/added.jar", "python/lib/pyspark.zip"} {
			before := in.CacheInputs()
			sh(t, home, "echo new >"+updated)
			if in.CacheInputs() == before {
				t.Errorf("an update of %s is not noticed", updated)
			}
		}
	})
}
