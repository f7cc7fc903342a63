package simulate_test

import (
	"strings"
	"testing"
)

func TestGang_NoReservationBeyondLimit(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{
		`"queues":[{"name":"q","max_cores":2}]`,
		`"queues":[{"name":"q"}],"user_cores":2`,
		`"queues":[{"name":"q"}],"default_cores":2`,
	} {
		got := placedAt(t, `{"settings":{"gang_after":"1s",`+limit+`},"steps":[
			{"op":"add_worker","id":"w1","cores":4,"memory_mib":8192},
			{"op":"submit_app","app":"G","queue":"q","executor_cores":1,"min_executors":3},
			{"op":"advance","seconds":2},
			{"op":"submit_app","app":"A","user":"ann","cores_max":2},
			{"op":"submit_app","app":"B","user":"bob","cores_max":2}]}`)
		wantPlaced(t, got, "", "", "", "A", "B")
	}
}

// The gang_after timer restarts when a gang loses its executors.
func TestGang_ReservesAfterExecutorLoss(t *testing.T) {
	t.Parallel()
	after := func(seconds string) []string {
		got := placedAt(t, `{"settings":{"gang_after":"60s"},"steps":[
			{"op":"add_worker","id":"w1","cores":2,"memory_mib":8192},
			{"op":"submit_app","app":"G","executor_cores":1,"cores_max":2,"min_executors":2},
			{"op":"add_worker","id":"w2","cores":2,"memory_mib":8192},
			{"op":"submit_app","app":"A","cores_max":1},
			{"op":"submit_app","app":"B","cores_max":1},
			{"op":"submit_app","app":"C","executor_cores":1},
			{"op":"advance","seconds":1000},
			{"op":"remove_worker","id":"w1"},
			{"op":"advance","seconds":`+seconds+`},
			{"op":"finish_app","app":"A"},
			{"op":"finish_app","app":"B"}]}`)
		return got[len(got)-2:]
	}
	wantPlaced(t, after("50"), "C", "C")
	wantPlaced(t, after("60"), "", "G G")
}

// Reserving all memory would also block all cores.
func TestGang_ReservesAtMostHalfOfMemory(t *testing.T) {
	t.Parallel()
	got := placedAt(t, `{"settings":{"gang_after":"1s"},"steps":[
		{"op":"add_worker","id":"w1","cores":8,"memory_mib":8192},
		{"op":"submit_app","app":"A","cores_max":1},
		{"op":"submit_app","app":"G","executor_cores":1,"executor_memory_mib":4096,"min_executors":2},
		{"op":"advance","seconds":2},
		{"op":"submit_app","app":"B","executor_cores":1}]}`)
	wantPlaced(t, got, "", "A", "", "", "B B B")
}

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

// The reason must name the gang that holds the reservation, not an older one that was skipped.
func TestGang_ReasonNamesReservation(t *testing.T) {
	t.Parallel()
	res, err := run(`{"settings":{"gang_after":"1s"},"steps":[
		{"op":"add_worker","id":"w1","cores":4,"memory_mib":8192},
		{"op":"submit_app","app":"A","cores_max":2},
		{"op":"submit_app","app":"Huge","executor_cores":1,"min_executors":9},
		{"op":"submit_app","app":"G","executor_cores":1,"min_executors":3},
		{"op":"advance","seconds":2},
		{"op":"submit_app","app":"B"}]}`)
	if err != nil {
		t.Fatal(err)
	}
	if got := res.Final.Apps[3].Why; !strings.Contains(got, "reserved for G, a gang of 3") {
		t.Errorf("reason for B is %q", got)
	}
}
