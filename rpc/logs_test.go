package rpc

import (
	"errors"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestCheckLogRequest_LimitsTheNextFiles(t *testing.T) {
	for size, want := range map[int]error{api.MaxNextFiles: nil, api.MaxNextFiles + 1: model.ErrInvalid} {
		req := api.LogRequest{Stream: api.LogFile, Path: "a", NextFiles: strings.Repeat("a", size)}
		if got := checkLogRequest(req); !errors.Is(got, want) {
			t.Errorf("%d bytes: got %v, want %v", size, got, want)
		}
	}
}
