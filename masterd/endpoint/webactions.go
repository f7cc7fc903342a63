package endpoint

import (
	"crypto/rand"
	"net/http"

	"github.com/hearthd/hearth/masterd/acl"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/web"
)

// WebActions turns HTTP requests into RPCs to this master, with the credentials of the request. They
// are therefore authorized, audited, forwarded and held during elections like any other RPC.
type WebActions struct {
	Policy *acl.Policy
	Conn   func() (*rpc.Conn, error) // returns a pooled connection to this master
}

var _ web.Actions = WebActions{}

// Call implements web.Actions.
func (k WebActions) Call(r *http.Request, token string, send web.SendFunc) error {
	ctx, err := auth.ForwardHTTP(k.Policy, withToken(r, token))
	if err != nil {
		return err
	}
	conn, err := k.Conn()
	if err != nil {
		return err
	}
	call := rpc.CallInfo{RequestID: "web-" + rand.Text(), Base: k.Policy.View().Index()}
	if err := send(ctx, rpc.NewMasterClient(conn), call); err != nil { //nolint:contextcheck // ctx derives from r
		return err
	}
	// Let the client read its write from this master. The write stands even if this times out.
	_ = k.Policy.CatchUp(r.Context())
	return nil
}
