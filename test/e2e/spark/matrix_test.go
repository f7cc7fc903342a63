//go:build e2e && spark

package spark

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/test/e2e"
)

// sparkVariable lists the Spark releases to test, oldest first and separated by spaces.
const sparkVariable = "HEARTH_E2E_SPARK"

// sparkTopic is a row of the matrix. Its tests are named TestSpark<name>_Scenario.
type sparkTopic struct {
	name       string
	capability string
	// everyVersion is false if only the first and the last release are tested: the oldest and the recommended one.
	everyVersion bool
}

var sparkTopics = []sparkTopic{
	{"ClientMode", "client mode: PySpark, several versions", true},
	{"Masters", "any subset of masters", true},
	{"Failover", "failover", true},
	{"Resources", "cores, memory, GPUs, environment, queues", false},
	{"Defaults", "jobs with no settings, a heap that borrows", false},
	{"Allocation", "dynamic allocation, shuffle service, drains", false},
	{"Preemption", "preemption, with and without the shuffle service", false},
	{"Sharing", "a busy cluster, smaller executors", false},
	{"ClusterMode", "cluster mode over RPC and REST", false},
	{"Failures", "executor, worker and driver failures", false},
	{"UI", "web UI, reverse proxy, monitoring", false},
	{"Security", "SASL, AES, TLS, tokens", false},
	{"Java", "the code that runs inside Spark", true},
	{"Connect", "Spark Connect: start, failure, idle stop", true},
	{"Tools", "spark-shell, Connect, streaming, the integration guides", false},
	{"Deployment", "three hosts: the cases below, install guide, streaming", false},
}

// sparkCell counts the tests of one topic on one release.
type sparkCell struct{ passed, failed, skipped int }

var sparkResults = struct {
	sync.Mutex
	cells map[[2]string]sparkCell // by topic and version
	// deployments has a row for each case of the deployment matrix that has run.
	deployments []string
}{cells: map[[2]string]sparkCell{}}

// sparkInstalls returns the releases under test.
func sparkInstalls(t testing.TB) []e2e.SparkInstall {
	t.Helper()
	return installsListedIn(t, sparkVariable)
}

// smokeInstalls returns the releases that get only a smoke test. They are also the second release of
// the tests that need two.
func smokeInstalls(t testing.TB) []e2e.SparkInstall {
	t.Helper()
	return installsListedIn(t, smokeVariable)
}

// allInstalls returns each release of sparkInstalls and smokeInstalls once.
func allInstalls(t testing.TB) []e2e.SparkInstall {
	t.Helper()
	all := sparkInstalls(t)
	for _, s := range smokeInstalls(t) {
		if !slices.ContainsFunc(all, func(other e2e.SparkInstall) bool { return other.Version == s.Version }) {
			all = append(all, s)
		}
	}
	return all
}

func byRelease(a, b e2e.SparkInstall) int { return release.Compare(a.Version, b.Version) }

func installsListedIn(t testing.TB, variable string) []e2e.SparkInstall {
	t.Helper()
	var out []e2e.SparkInstall
	for version := range strings.FieldsSeq(os.Getenv(variable)) {
		out = append(out, e2e.FindSpark(t, version))
	}
	if len(out) == 0 {
		t.Fatalf("%s lists no Spark release: run make -C test/e2e spark", variable)
	}
	return out
}

// forEachSpark runs test as a subtest for each release that the test's topic covers, and records
// the results in the matrix.
func forEachSpark(t *testing.T, test func(*testing.T, e2e.SparkInstall)) {
	t.Helper()
	i := slices.IndexFunc(sparkTopics, func(topic sparkTopic) bool { return strings.HasPrefix(t.Name(), "TestSpark"+topic.name+"_") })
	if i < 0 {
		t.Fatalf("%s: the name must contain a topic from sparkTopics", t.Name())
	}
	topic, installs := sparkTopics[i], sparkInstalls(t)
	if !topic.everyVersion && len(installs) > 2 {
		installs = []e2e.SparkInstall{installs[0], installs[len(installs)-1]}
	}
	for _, s := range installs {
		t.Run(s.Version, func(t *testing.T) {
			countInMatrix(t, s.Version)
			e2e.ShareStartupCaches(t, s)
			test(t, s)
		})
	}
}

// countInMatrix records the test's result for a release, under the topic in the test's name. Call it before
// starting a cluster, so that the result includes the cluster's final checks.
func countInMatrix(t *testing.T, version string) {
	topic, _, _ := strings.Cut(strings.TrimPrefix(t.Name(), "TestSpark"), "_")
	t.Cleanup(func() { recordSpark(t, topic, version) })
}

func recordSpark(t *testing.T, topic, version string) {
	sparkResults.Lock()
	defer sparkResults.Unlock()
	cell := sparkResults.cells[[2]string{topic, version}]
	switch {
	case t.Failed():
		cell.failed++
	case t.Skipped():
		cell.skipped++
	default:
		cell.passed++
	}
	sparkResults.cells[[2]string{topic, version}] = cell
}

func recordDeployment(t *testing.T, c deploymentCase, version string, took time.Duration) {
	recordSpark(t, "Deployment", version)
	outcome, values := "ok", c.values()
	if t.Failed() {
		outcome = "FAIL"
	} else if t.Skipped() {
		outcome = "skipped"
	}
	if !c.usesSpark() {
		version = "-"
	}
	sparkResults.Lock()
	defer sparkResults.Unlock()
	sparkResults.deployments = append(sparkResults.deployments,
		strings.Join(append(values[:], version, took.Round(time.Second).String(), outcome), "\t"))
}

func (c sparkCell) String() string {
	text := "-"
	if c.failed > 0 {
		text = fmt.Sprintf("FAIL %d/%d", c.passed, c.passed+c.failed)
	} else if c.passed > 0 {
		text = fmt.Sprintf("ok %d/%d", c.passed, c.passed)
	}
	if c.skipped > 0 {
		text += fmt.Sprintf(" (%d skipped)", c.skipped)
	}
	return text
}

// totalOfRelease adds up a release's results under all topics.
func totalOfRelease(version string) sparkCell {
	var total sparkCell
	for _, topic := range sparkTopics {
		cell := sparkResults.cells[[2]string{topic.name, version}]
		total.passed += cell.passed
		total.failed += cell.failed
		total.skipped += cell.skipped
	}
	return total
}

// reportSpark prints the results by capability and by deployment. It fails if releases were selected
// but no test used one, because go test succeeds when -run matches nothing.
func reportSpark(out io.Writer) error {
	versions := strings.Fields(os.Getenv(sparkVariable))
	if len(versions) == 0 {
		return nil
	}
	ran := 0
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintf(w, "\nCAPABILITY\t%s\n", strings.Join(versions, "\t"))
	for n, topic := range sparkTopics {
		fmt.Fprintf(w, "%2d %s", n+1, topic.capability)
		for _, version := range versions {
			cell := sparkResults.cells[[2]string{topic.name, version}]
			ran += cell.passed + cell.failed
			fmt.Fprintf(w, "\t%s", cell)
		}
		fmt.Fprintln(w)
	}
	if rows := sparkResults.deployments; len(rows) > 0 {
		fmt.Fprintf(w, "\nSUBMISSION\tSECURITY\tADDRESSES\tEVENT\tSPARK\tTIME\tRESULT\n%s\n", strings.Join(rows, "\n"))
	}
	for version := range strings.FieldsSeq(os.Getenv(smokeVariable)) {
		cell := totalOfRelease(version)
		ran += cell.passed + cell.failed
		fmt.Fprintf(w, "\nsmoke test of %s: %s", version, cell)
	}
	fmt.Fprintln(w)
	if ran == 0 {
		return errors.New("no test ran with Spark")
	}
	return w.Flush()
}
