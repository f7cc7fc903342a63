package archtest

import (
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestListeners_HaveFuzzTargets(t *testing.T) {
	// simnet is in-memory, unixsocket listens on behalf of its callers, the benchmark probe
	// accepts only its own connection, the installer accepts none, and only tests link the rest.
	exempt := []string{"test/support/simnet", "internal/unixsocket", "test/bench", "cmd/internal/install", "test/e2e", "test/testcluster", "test/support/testport"}
	got, err := CheckListeners(root, Listeners(), exempt)
	if err != nil {
		t.Fatal(err)
	}
	for _, violation := range got {
		t.Error(violation)
	}
}

func TestCheckListeners_Violations(t *testing.T) {
	got, err := CheckListeners(filepath.Join("testdata", "listeners"), []Listener{
		{"known", "known", []string{"known.FuzzKnown", "known.FuzzGone"}},
		{"closed", "closed", nil},
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"closed: no fuzz target: every listener needs one",
		"closed: package closed no longer opens a listener: update Listeners()",
		"known: fuzz target known.FuzzGone does not exist",
		filepath.Join("testdata", "listeners", "stray", "stray.go") + ":6:44: package stray opens a listener that is not in Listeners(): add it with a fuzz target",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("violations (-want +got):\n%s", diff)
	}
}
