package logs

import (
	"slices"
	"testing"
)

func TestQuietFilter_ResultDoesNotDependOnChunks(t *testing.T) {
	const (
		routine = "27/01/03 02:00:59 INFO spark/DAGScheduler: Job 0 finished\n"
		kept    = "27/01/03 02:00:59 INFO DAGScheduler: the program's\n\tat Main.run\n\n27\n27/01/03 02:00:59 WARN TaskSetManager: Lost task\n"
		log     = routine + kept + routine + routine + "27/01"
	)
	for size := 1; size <= len(log); size++ {
		var q quietFilter
		var got []byte
		for chunk := range slices.Chunk([]byte(log), size) {
			got = append(got, q.filter(chunk)...)
		}
		got = append(got, q.flush()...)
		if want := kept + "27/01"; string(got) != want {
			t.Fatalf("chunks of %d bytes: got %q, want %q", size, got, want)
		}
	}
}

func TestQuietFilter_KeepsUnfinishedLines(t *testing.T) {
	for chunk, want := range map[string]string{
		"\r 10%|#": "\r 10%|#",
		"loading...27/01/03 02:00:59 INFO spark/Utils: x\n done":       "loading... done",
		"WARNING: Using incubator modules: jdk.incubator.vector\nWARN": "WARN",
	} {
		if got := new(quietFilter).filter([]byte(chunk)); string(got) != want {
			t.Errorf("%q: got %q, want %q", chunk, got, want)
		}
	}
}
