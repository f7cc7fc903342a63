package simulate_test

import (
	"strings"
	"testing"
)

// Packing must not give all cores to one executor, or the gang could never start.
func TestGang_PackWithoutExecutorSize(t *testing.T) {
	t.Parallel()
	res, err := run(`{"settings":{"spread_out_apps":false},"steps":[
		{"op":"add_worker","id":"w1","cores":8,"memory_mib":8192},
		{"op":"add_worker","id":"w2","cores":8,"memory_mib":8192},
		{"op":"add_worker","id":"w3","cores":8,"memory_mib":8192},
		{"op":"submit_app","app":"G","cores_max":8,"min_executors":2}]}`)
	if err != nil {
		t.Fatal(err)
	}
	if got := res.Steps[3].Placements; len(got) != 2 || got[0].Cores != 4 || got[1].Cores != 4 {
		t.Errorf("placed %+v, want two executors of 4 cores", got)
	}
}

// Older gangs that can never start, for their size or a limit, must not take the reservation.
func TestGang_ReasonNamesReservation(t *testing.T) {
	t.Parallel()
	res, err := run(`{"settings":{"policy":"fair","users":[{"name":"dee","max_cores":2}]},"steps":[
		{"op":"add_worker","id":"w1","cores":4,"memory_mib":8192},
		{"op":"submit_app","app":"A","user":"ann","cores_max":2},
		{"op":"submit_app","app":"Capped","user":"dee","executor_cores":1,"min_executors":3},
		{"op":"submit_app","app":"Huge","user":"ben","executor_cores":1,"min_executors":9},
		{"op":"submit_app","app":"G","user":"ben","executor_cores":1,"min_executors":3},
		{"op":"submit_app","app":"B","user":"cy","executor_cores":1,"cores_max":3}]}`)
	if err != nil {
		t.Fatal(err)
	}
	if got := res.Final.Apps[4].Why; !strings.Contains(got, "2 executors are borrowing capacity that is reserved for ben's G") {
		t.Errorf("reason for B is %q", got)
	}
}
