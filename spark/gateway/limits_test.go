package gateway

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/spark/auth"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/test/support/leaktest"
)

// ownSecrets takes each secret for a user of its own.
type ownSecrets struct{ noSecrets }

func (ownSecrets) SparkUser(_ context.Context, s model.Secret) (string, error) {
	return s.Reveal(), nil
}

// Driver knows a verified owner only for the driver of connectAs.
func (ownSecrets) Driver(_ context.Context, name string) (string, bool, error) {
	return "", strings.Contains(name, "-0003"), nil
}

// connectAs returns the peer's end of an authenticated connection that has sent input.
func connectAs(t *testing.T, g *Gateway, user string, input []byte) net.Conn {
	near, far := net.Pipe()
	secret := model.NewSparkSecret("key", "driver-20261130061500-0003/1", []byte(user))
	go g.serve(t.Context(), &conn{nc: near, auth: auth.Peer{Secret: secret}, closed: make(chan struct{})})
	go far.Write(input)
	synctest.Wait()
	return far
}

func isOpen(nc net.Conn) bool { return nc.SetDeadline(time.Time{}) == nil }

func TestServe_BoundsPartialFrames(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		g := New(Config{Secrets: ownSecrets{}, Log: hclog.NewNullLogger()})
		partial := framed(frame.Request, make([]byte, maxFrameBytes-1024))[:100]
		idle := connectAs(t, g, "bob", nil)
		var last net.Conn
		for range maxBufferedBytes / maxFrameBytes {
			last = connectAs(t, g, "bob", partial)
		}
		other := connectAs(t, g, "ann", partial)
		if isOpen(last) || !isOpen(other) {
			t.Errorf("open: bob's last %t, ann's %t; want only ann's", isOpen(last), isOpen(other))
		}
		time.Sleep(frameTimeout + time.Second)
		if isOpen(other) || !isOpen(idle) {
			t.Errorf("open after the timeout: partial %t, idle %t; want only the idle one", isOpen(other), isOpen(idle))
		}
	})
}

func TestServe_OneUserCannotTakeAllConnections(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		g := New(Config{Secrets: ownSecrets{}, Log: hclog.NewNullLogger()})
		g.drivers = limit.NewPool("Spark drivers", 8, nil)
		for range 8 {
			connectAs(t, g, "bob", nil)
		}
		for user, refused := range map[string]bool{"bob": true, "ann": false} {
			f, err := frame.Read(connectAs(t, g, user, greeting()), maxFrameBytes)
			if err != nil || strings.Contains(string(f.Body), "too many Spark drivers") != refused {
				t.Errorf("%s: got %q, %v; want refused = %t", user, f.Body, err, refused)
			}
		}
	})
}

func TestServe_CountsSharedSecretAndUnhandledFrames(t *testing.T) {
	leaktest.Bubble(t, func(t *testing.T) {
		g := New(Config{Secrets: ownSecrets{}, ClusterTLS: true, Log: hclog.NewNullLogger()})
		near, far := net.Pipe()
		c := &conn{nc: near, closed: make(chan struct{}), replies: make(chan frame.Frame, 1)}
		go g.serve(t.Context(), c)
		body := make([]byte, 2*smallFrame)
		_, _ = far.Write(framed(frame.Response, body))
		for range 3 {
			_, _ = far.Write(framed(frame.Request, body))
		}
		synctest.Wait()
		if n := len((<-c.replies).Body); n > smallFrame {
			t.Errorf("kept a reply of %d bytes", n)
		}
		held := g.buffered.Held(limit.Unverified)
		_ = far.Close()
		synctest.Wait()
		if after := g.buffered.Held(limit.Unverified); held < 3*len(body) || after != 0 {
			t.Errorf("held %d bytes, then %d; want three requests, then 0", held, after)
		}
	})
}

func TestUserOf_UnverifiedOwnerHasNoShareOfItsOwn(t *testing.T) {
	secret := model.NewSparkSecret("key", "driver-20261130061500-0004/1", []byte("ann"))
	if got := New(Config{Secrets: ownSecrets{}}).userOf(t.Context(), secret); got != limit.Unverified {
		t.Errorf("got %q, want the unverified share", got)
	}
}
