package web

import (
	_ "embed"
	"io"
	"net/http"

	apiv1 "github.com/hearthd/hearth/proto/api/v1"
)

// schemaJSON is the recorded API schema. A test fails if a field is removed or changes type.
//
//go:embed schema.json
var schemaJSON []byte

func v1OpenAPI(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	_, _ = io.WriteString(w, apiv1.OpenAPI)
	return nil
}

func (h *Handler) v1Schema(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	_, _ = w.Write(schemaJSON)
	return nil
}
