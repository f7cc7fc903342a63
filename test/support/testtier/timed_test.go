package testtier

import "testing"

// recorder notes what a test reports.
type recorder struct {
	testing.TB
	failed, logged, skipped bool
}

func (r *recorder) Error(...any) { r.failed = true }
func (r *recorder) Log(...any)   { r.logged = true }
func (r *recorder) Skip(...any)  { r.skipped = true }

func TestTimed_FailsOnlyInNightly(t *testing.T) {
	for _, tc := range []struct {
		timed, full string
		want        recorder
	}{
		{"", "", recorder{TB: t, logged: true, skipped: true}},
		{"1", "", recorder{TB: t, failed: true}},
		{"", "1", recorder{TB: t, failed: true}},
	} {
		t.Setenv("HEARTH_TEST_TIMED", tc.timed)
		t.Setenv("HEARTH_TEST_FULL", tc.full)
		got := recorder{TB: t}
		Timed(&got).Errorf("too slow")
		Nightly(&got)
		if got != tc.want {
			t.Errorf("TIMED=%q FULL=%q: got %+v, want %+v", tc.timed, tc.full, got, tc.want)
		}
	}
}
