package web

import (
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
)

func (h *Handler) v1JobSubmission(w http.ResponseWriter, r *http.Request, _ *Snapshot) error {
	return h.writeSubmission(w, r, api.SubmissionRequest{Job: r.PathValue("id")})
}

func (h *Handler) v1ScheduleSubmission(w http.ResponseWriter, r *http.Request, _ *Snapshot) error {
	return h.writeSubmission(w, r, api.SubmissionRequest{Schedule: scheduleRefOf(r)})
}

func (h *Handler) writeSubmission(w http.ResponseWriter, r *http.Request, req api.SubmissionRequest) error {
	v, err := findCaughtUp(h, r, req, h.cfg.Source.Submission)
	if err != nil {
		return err
	}
	return writeJSON(w, v)
}

// shownSubmission returns a submission for a page, or nil if there is none that the viewer may read. It does not ask
// for what would be refused, because each refusal is audited.
func (h *Handler) shownSubmission(r *http.Request, job api.Ownership, req api.SubmissionRequest) *api.SubmissionView {
	if !readerOf(r).Owns(job) {
		return nil
	}
	v, err := h.cfg.Source.Submission(readerOf(r), req)
	if err != nil { // the job's driver ran elsewhere, or the history has dropped its submission
		return nil
	}
	return &v
}

// submissionFields lists the fields that are set, by their names in the API.
func submissionFields(v *api.SubmissionView) []Field {
	var out []Field
	value := reflect.ValueOf(*v)
	for _, f := range reflect.VisibleFields(value.Type()) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		field := value.FieldByIndex(f.Index)
		if f.Anonymous || name == "version" || field.IsZero() {
			continue
		}
		text := submissionText(field.Interface())
		if name == "command" { // lines would hide where an argument with a newline ends
			text = fieldText(v.Command)
		}
		if text != "" {
			out = append(out, Field{name, text})
		}
	}
	return out
}

// submissionText is like fieldText, but gives each element of a list or a map its own line.
func submissionText(value any) string {
	var lines []string
	switch v := value.(type) {
	case []string:
		lines = v
	case map[string]string:
		lines = assignments(v)
	case map[string]int:
		lines = assignments(v)
	case []api.SubmittedFile:
		lines = mapped(v, func(f api.SubmittedFile) string { return f.Name + " (" + f.Source + ")" })
	default:
		return fieldText(v)
	}
	return strings.Join(lines, "\n")
}

func assignments[V any](values map[string]V) []string {
	assignment := func(name string) string { return fmt.Sprintf("%s=%v", name, values[name]) }
	return mapped(slices.Sorted(maps.Keys(values)), assignment)
}
