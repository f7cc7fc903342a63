package web

import (
	"io"
	"net/http"

	apiv1 "github.com/hearthd/hearth/proto/api/v1"
)

func v1OpenAPI(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	_, _ = io.WriteString(w, apiv1.OpenAPI)
	return nil
}
