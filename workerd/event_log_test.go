//go:build linux

package workerd

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/spark/launch"
)

func TestWriteEvents_MarksWhatIsMissing(t *testing.T) {
	var got strings.Builder
	for _, c := range []api.LogChunk{{Data: []byte("a")}, {Data: []byte("b"), Truncated: true}, {Unfinished: true}} {
		if err := writeEvents(&got, c); err != nil {
			t.Fatal(err)
		}
	}
	if want := "a\n" + launch.EventLogGap + "\nb\n" + launch.EventLogUnfinished + "\n"; got.String() != want {
		t.Errorf("got %q, want %q", got.String(), want)
	}
}
