package web

import (
	"cmp"
	"net/http"
	"time"

	"github.com/hearthd/hearth/security/limit"
)

// awaitTurn blocks until it is the turn of the user whom identify has found, for at most limit.MaxWait.
func (h *Handler) awaitTurn(r *http.Request, cost time.Duration) (*limit.Turn, error) {
	ctx := r.Context()
	return h.turns.Wait(ctx, limit.UserFrom(ctx).Named(cmp.Or(readerOf(r).Principal, limit.HostOf(r))), cost)
}

// paceDenial delays the response to a request that has failed authentication.
func (h *Handler) paceDenial(r *http.Request) {
	h.turns.PaceDenial(r.Context(), limit.HostOf(r), limit.CommitCost)
}

// inTurn makes f compute in its user's turn.
func (h *Handler) inTurn(f handlerFunc) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		turn, err := h.awaitTurn(r, 0) // identify has charged for the request itself
		if err != nil {
			return err
		}
		defer turn.End()
		return f(turnWriter{w, turn}, r.WithContext(limit.WithTurn(r.Context(), turn)))
	}
}

// turnWriter ends a turn before it writes, because a slow reader must not keep other users waiting.
type turnWriter struct {
	http.ResponseWriter
	turn *limit.Turn
}

func (w turnWriter) Write(p []byte) (int, error) {
	w.turn.End()
	w.turn.Charge(time.Duration(len(p)) * limit.ByteCost)
	return w.ResponseWriter.Write(p)
}

// Unwrap serves http.ResponseController.
func (w turnWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
