package job

import (
	"fmt"
	"io"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// printStreams prints one line for each streaming query, and a second one if it has stalled.
func printStreams(w io.Writer, streams []model.Stream) {
	for _, s := range streams {
		text := fmt.Sprintf("%s: %s", s.Name, s.State)
		if s.ProgressAt != "" {
			text += fmt.Sprintf(", batch %d ended %s, input %.1f rows/s",
				s.Batch, cmdutil.TimeAndAge(s.ProgressAt), s.InputRate)
		}
		if s.BacklogUnit != "" {
			text += fmt.Sprintf(", backlog %d %s", s.Backlog, s.BacklogUnit)
		}
		field(w, "stream", text)
		if s.State == model.StreamStalled {
			field(w, "", s.DescribeStall())
		}
	}
}
