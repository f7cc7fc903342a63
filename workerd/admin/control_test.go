//go:build linux

package admin

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/hearthd/hearth/internal/unixsocket"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestClient_TimesOut(t *testing.T) {
	testtier.Real(t)
	dir := t.TempDir()
	l, err := unixsocket.Listen(SocketPath(dir))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := NewClient(dir).Status(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("status of a worker that hangs: %v, want a timeout", err)
	}
}

func TestControlError_PreservesSentinels(t *testing.T) {
	for _, want := range []error{model.ErrNoLeader, model.ErrRejected, model.ErrConflict, model.ErrInvalid, context.DeadlineExceeded} {
		b, err := json.Marshal(newControlError(errors.Join(errors.New("x"), want)))
		if err != nil {
			t.Fatal(err)
		}
		var got controlError
		if err := json.Unmarshal(b, &got); err != nil || !errors.Is(&got, want) || got.Error() != "x\n"+want.Error() {
			t.Errorf("%v became %+v, %v", want, got, err)
		}
	}
	if other := newControlError(errors.New("broken")); other.Code != "failed" || other.Unwrap() != nil {
		t.Errorf("another error became %+v", other)
	}
}
