package connect

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/submit"
)

// This file serves BI tools, which speak HiveServer2's protocol: Thrift messages in HTTP requests. The proxy wraps
// each message in a Spark Connect call, so it takes the route, the encryption and the token of any other call.
// ThriftCalls.java unwraps it for Spark's own Thrift service.

const (
	// ThriftPath is where HiveServer2 has its HTTP transport.
	ThriftPath = "/cliservice"

	thriftContentType = "application/x-thrift"
	// thriftHeader marks a wrapped message, and names its method.
	thriftHeader = "Hearth-Thrift"
	// openSession is the only method that makes sense to a new server.
	openSession = "OpenSession"
	// maxThriftBytes bounds a request, which is mostly the text of a statement.
	maxThriftBytes = 16 << 20
	// maxUserAgentBytes is enough for the server to recognize PyHive.
	maxUserAgentBytes = 64
	// thriftWriteTimeout is how long a client may take to read copyBytes of a response.
	thriftWriteTimeout = 30 * time.Second
)

var (
	errThriftToken = fmt.Errorf("%w: the password must be a Hearth token that has not expired or been revoked",
		model.ErrUnauthenticated)
	errThriftSessionEnded = errors.New("this session has ended with your Spark Connect server, which was idle, " +
		"had to move, was stopped or has failed (see `hearth job list --all`): open a new connection")
)

// WithThrift returns a handler that serves BI tools at ThriftPath, and passes other requests to next. It works
// until Close.
func (p *Proxy) WithThrift(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.TrimSuffix(r.URL.Path, "/") == ThriftPath {
			p.serveThrift(w, r)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

func (p *Proxy) serveThrift(w http.ResponseWriter, r *http.Request) {
	// A web page must not run SQL on a cluster without tokens, even if its own name resolves to this master.
	fromBrowser := r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != ""
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	isThrift := kind == thriftContentType || kind == "application/vnd.apache.thrift.binary"
	if r.Method != http.MethodPost || !isThrift || fromBrowser {
		http.Error(w, "this address is for BI tools: connect to it as to HiveServer2 in HTTP mode",
			http.StatusUnsupportedMediaType)
		return
	}
	head, err := readThriftHead(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	// Each write sets its own deadline. A query may take any time.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
	w.Header().Set("Content-Type", thriftContentType)
	if err = p.forwardThrift(w, r, head); err == nil {
		return
	}
	p.cfg.Log.Debug("Thrift call failed", "from", r.RemoteAddr, "err", err)
	// Hive's JDBC driver shows only the number of any status but 200.
	switch {
	case errors.Is(err, model.ErrUnauthenticated):
		w.WriteHeader(http.StatusUnauthorized)
	case errors.Is(err, errSessionEnded):
		err = errThriftSessionEnded
	}
	_, _ = deadlineWriter{w}.Write(head.exception("hearth: " + safetext.Line(err.Error())))
}

// onlyToken returns a copy of r whose only credential is the token in its password, if there is one. Clients
// send some password even to a cluster that needs none.
func onlyToken(r *http.Request) *http.Request {
	out := r.Clone(r.Context())
	out.Header = http.Header{}
	_, password, _ := r.BasicAuth()
	if token, err := model.ParseBearer(strings.TrimSpace(password)); err == nil {
		out.Header.Set("Authorization", "Bearer "+token.Reveal())
	}
	if r.TLS != nil {
		state := *r.TLS
		state.PeerCertificates, state.VerifiedChains = nil, nil
		out.TLS = &state
	}
	return out
}

// forwardThrift serves one message. It returns an error only if it has written nothing.
func (p *Proxy) forwardThrift(w http.ResponseWriter, r *http.Request, head thriftHead) error {
	size := r.ContentLength
	if size < 0 || size > maxThriftBytes {
		size = maxThriftBytes
	}
	credentials := onlyToken(r)
	caller, release, err := p.admit(credentials, 1+int(size/window))
	if errors.Is(err, model.ErrUnauthenticated) {
		return errThriftToken
	} else if err != nil {
		return err
	}
	defer release()
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	if caller.Token != "" {
		go p.watchToken(credentials, cancel)
	} else {
		name, _, _ := r.BasicAuth()
		caller.User = unverifiedUser(name)
	}
	message, err := io.ReadAll(io.LimitReader(io.MultiReader(bytes.NewReader(head.raw), r.Body), maxThriftBytes+1))
	if err != nil {
		return fmt.Errorf("read the request: %w", err)
	}
	if len(message) > maxThriftBytes {
		return fmt.Errorf("%w: a statement may have at most %d MiB", model.ErrTooLarge, maxThriftBytes>>20)
	}
	agent := r.UserAgent()
	header := http.Header{
		"Content-Type": {contentType}, "Te": {"trailers"},
		thriftHeader: {head.method}, "Hearth-User-Agent": {safetext.ASCII(agent[:min(len(agent), maxUserAgentBytes)])},
	}

	// Unlike Spark's clients, BI tools do not retry during an election, or if an idle server has just begun to stop.
	// Opening a session is safe to repeat, because Spark closes one that is never used.
	deadline := time.Now().Add(p.cfg.StartTimeout)
	for {
		err = p.exchangeThrift(ctx, w, header, message, caller)
		mayRepeat := head.method == openSession && submit.Unavailable(err) && time.Now().Before(deadline)
		if !mayRepeat || retry.Sleep(ctx, pollInterval) != nil {
			break
		}
	}
	if err != nil && errors.Is(context.Cause(ctx), model.ErrUnauthenticated) {
		return errThriftToken
	}
	return err
}

// exchangeThrift sends a message to the caller's server, and copies the response to w. It returns an error only if
// it has written nothing.
func (p *Proxy) exchangeThrift(
	ctx context.Context, w http.ResponseWriter, header http.Header, message []byte, caller Caller,
) error {
	call, err := http.NewRequestWithContext(ctx, http.MethodPost, servicePath+"Config", wrapThrift(message))
	if err != nil {
		return err
	}
	call.Header = header
	resp, err := p.send(call, caller)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	size, err := unwrapThrift(resp)
	if err != nil {
		return err
	}
	// The length lets a client notice a response that is cut short.
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	buffer, _ := p.buffers.Get().(*[copyBytes]byte)
	if _, err := io.CopyBuffer(deadlineWriter{w}, io.LimitReader(resp.Body, size), buffer[:]); err == nil {
		p.buffers.Put(buffer)
	}
	return nil
}

// deadlineWriter disconnects a client that does not read.
type deadlineWriter struct{ w http.ResponseWriter }

func (d deadlineWriter) Write(data []byte) (int, error) {
	_ = http.NewResponseController(d.w).SetWriteDeadline(time.Now().Add(thriftWriteTimeout))
	return d.w.Write(data)
}
