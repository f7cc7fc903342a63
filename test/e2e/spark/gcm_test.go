//go:build e2e && spark

package spark

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

// shuffleBlocks shuffles random blocks of 1 MiB, which do not compress, and counts those that arrive intact.
// The executors that wrote them are gone by then, so only the shuffle service can have served them.
const shuffleBlocks = `
def shuffled(mib):
    import random
    block = lambda i: random.Random(i).randbytes(1 << 20)
    written = sc.accumulator(0)
    def write(i):
        written.add(1)
        return i, block(i)
    rdd = sc.range(mib, numSlices=4).map(write).partitionBy(4)
    rdd.take(1)
    return rdd.map(lambda pair: int(pair[1] == block(pair[0]))), written
`

// One shuffle service serves applications with either cipher. Spark 3.4 lacks the fix for SPARK-56227.
func TestSparkSecurity_GCM(t *testing.T) {
	for _, s := range allInstalls(t) {
		t.Run(s.Version, func(t *testing.T) { testGCM(t, s) })
	}
}

func testGCM(t *testing.T, s e2e.SparkInstall) {
	t.Setenv(e2e.SecureVariable, "1")
	c := e2e.NewSparkCluster(t, e2e.Size{Masters: 1, Workers: 1}, s)
	w := c.RestartWith(t, c.Workers[0], "--spark-shuffle-service", "--spark-shuffle-port", unusedPort(t))
	awaitShuffleService(t, c, w, 1)
	token, url := c.CreateToken(t, model.RoleSubmitter, "ann"), e2e.SparkURL(c.Masters...)
	c.Run(t, "settings", "set", sparkconf.Cipher+"=AES/GCM/NoPadding", sparkconf.AuthEngineVersion+"=2").WantCode(t, 0)
	conf := c.SparkConfOf(t, token, e2e.SparkConf{
		"spark.dynamicAllocation.enabled": "false", "spark.cores.max": "2", "spark.executor.cores": "2",
		"spark.shuffle.readHostLocalDisk": "false", // or executors would bypass the service
	})
	fixed := !strings.HasPrefix(s.Version, "3.4")
	if got := conf[sparkconf.ShuffleService] == "true"; got != fixed || conf[sparkconf.Cipher] != "AES/GCM/NoPadding" {
		t.Fatalf("got the shuffle service %t and the cipher %q, want %t and GCM", got, conf[sparkconf.Cipher], fixed)
	}
	d := s.StartIdleDriver(t, conf)
	if !fixed {
		d.Send(t, e2e.StartSnippet(url, nil))
		d.AwaitLog(t, "rejected the registration: this Spark release loses messages with AES-GCM")
		if v, err := c.Leader(t).View(); err != nil || len(v.Jobs) != 0 {
			t.Errorf("got the jobs %+v (error %v), want none", v.Jobs, err)
		}
		return
	}
	d.Eval(t, shuffleBlocks)
	wantShuffle := func(conf e2e.SparkConf, mib int) {
		d.StartContext(t, url, conf)
		writers := d.AwaitExecutors(t, 1)
		d.Eval(t, fmt.Sprintf("intact, written = shuffled(%d)", mib))
		d.Eval(t, fmt.Sprintf(`sc._jsc.sc().killAndReplaceExecutor("%d")`, writers[0]))
		e2e.Eventually(t, e2e.SparkWithin, "another executor replaces the writer", func() string {
			if d.AwaitExecutors(t, 1)[0] == writers[0] {
				return "not yet"
			}
			return ""
		})
		d.Want(t, "[intact.sum(), written.value]", fmt.Sprintf("[%d,%[1]d]", mib))
		d.Eval(t, "sc.stop()")
	}
	wantShuffle(nil, testtier.Scale(64, 1024))
	wantShuffle(e2e.SparkConf{sparkconf.Cipher: "AES/CTR/NoPadding", sparkconf.AuthEngineVersion: "1"}, 8)
}
