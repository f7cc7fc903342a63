package jobwatch

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestNoteChosenJob_DoesNotPrintASubmissionKey(t *testing.T) {
	job := api.JobView{ID: "driver-20261130061500-0003"}
	var note strings.Builder
	NoteChosenJob(&note, model.SubmissionID(job.ID, "1234567890").Reveal(), job)
	if note.Len() > 0 {
		t.Errorf("got %q, want no note for an ID", &note)
	}
}
