package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestTiers_RunEveryTestOnce shows that each test is in one step, so it is then in one shard.
func TestShards_HaveEachStepOnce(t *testing.T) {
	shards := strings.Fields(strings.TrimPrefix(recipes(t, "shards"), "echo"))
	var inShards []string
	for _, shard := range shards {
		steps := tierSteps(t, "check-all", "SHARD="+shard)
		if len(steps) == 0 {
			t.Errorf("the shard %s has no step", shard)
		}
		inShards = append(inShards, steps...)
	}
	all := tierSteps(t, "check-all")
	if diff := cmp.Diff(all, inShards); diff != "" {
		t.Errorf("the steps differ (-check-all +its shards):\n%s", diff)
	}
	// The tiers share their stamps, which are named after the steps.
	sorted := slices.Sorted(slices.Values(slices.Concat(all, tierSteps(t, "nightly"))))
	if diff := cmp.Diff(slices.Compact(slices.Clone(sorted)), sorted); diff != "" {
		t.Errorf("steps are repeated:\n%s", diff)
	}
	if diff := cmp.Diff(tierSteps(t, "ci"), tierSteps(t, "check-all", "SHARD=ci")); diff != "" {
		t.Errorf("the steps differ (-make ci +the shard ci):\n%s", diff)
	}
	reported := regexp.MustCompile(`\S+/`).ReplaceAllString(recipes(t, "check-status"), "")
	if diff := cmp.Diff(append([]string{"stamps.sh", "report"}, all...), strings.Fields(reported)); diff != "" {
		t.Errorf("the steps differ (-check-all +check-status):\n%s", diff)
	}
}

// A step without Go tests, such as lint-selftest, could otherwise drop out of its shard unnoticed.
func TestShards_HaveTheDocumentedSteps(t *testing.T) {
	const page = "docs/internals/adr/0007-test-tiers.md"
	text, err := os.ReadFile(filepath.Join(root, page))
	if err != nil {
		t.Fatal(err)
	}
	var documented []string
	_, table, _ := strings.Cut(string(text), "| shard | step |")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, row := range strings.Split(table, "\n")[2:] {
		for _, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(strings.Split(row, "|")[2], -1) {
			documented = append(documented, m[1])
		}
	}
	steps := tierSteps(t, "check-all")
	for i, step := range steps {
		steps[i] = regexp.MustCompile(`-\d+$`).ReplaceAllString(step, "-N")
	}
	slices.Sort(documented)
	slices.Sort(steps)
	if diff := cmp.Diff(documented, slices.Compact(steps)); diff != "" {
		t.Errorf("the steps differ (-%s +Makefile):\n%s", page, diff)
	}
}

func TestMakefile_NamesTheParametersThatCostTheStamp(t *testing.T) {
	for _, tc := range []struct{ env, args, want string }{
		{"SPARK_HOME=/opt/spark STRICT_SKIPS=false", "SHARD=ci STEPS=test FAILED=1 STAMP_DIR=/tmp TIMEOUT=1h TEST_JOBS=1", ""},
		{"", "RUN=x ONLY=y PACKAGES= SPARK_VERSION=4.0.5 STRICT_SKIPS=false", "ONLY PACKAGES RUN SPARK_VERSION STRICT_SKIPS"},
		{"RUN=x UPGRADE_FROM=v1 PACKAGES_FOR=amd64 PYTEST_ADDOPTS=-x", "", "PACKAGES_FOR PYTEST_ADDOPTS RUN UPGRADE_FROM"},
		{"GOFLAGS=-ldflags=-w", "", ""},
		{"GOFLAGS=--test.run=X", "", "GOFLAGS"},
		{"GOFLAGS=-short", "--ignore-errors RAPID_CHECKS=1", "-i GOFLAGS RAPID_CHECKS"},
	} {
		cmd := dryRunCommand(append(strings.Fields(tc.args), "check-all")...)
		cmd.Env = slices.Concat(cmd.Env, []string{"GOFLAGS=-trimpath"}, strings.Fields(tc.env))
		out, err := cmd.CombinedOutput()
		if want := "--parameters='" + tc.want + "'"; err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%+v: got %v, %s, want %s", tc, err, out, want)
		}
	}
}
