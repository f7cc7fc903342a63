package connect

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strconv"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/submit"
)

// This file has what the proxy knows of gRPC's framing (doc/PROTOCOL-HTTP2.md in the gRPC repository) and
// of Spark's messages (spark/connect/base.proto).

const (
	contentType = "application/grpc"
	// prefixBytes is the size of the compression flag and the length that precede a message.
	prefixBytes = 5
	// peekBytes covers the user ID, which comes early in every request, and the whole of most requests.
	peekBytes = 64 << 10
	// maxStatusBytes keeps an escaped message within the 8 KiB of metadata that clients accept.
	maxStatusBytes = 2 << 10

	userContextField = 2 // in every request
	userIDField      = 1 // in UserContext
)

// anonymousUser owns the server of clients that send neither a token nor a user ID.
const anonymousUser = "spark-client"

var errOtherService = errors.New("this port serves only Spark Connect; Hearth's own API is on the masters' gRPC port")

// sessionChanged is the error class after which Spark's clients replace their session in getOrCreate.
const sessionChanged = "INVALID_HANDLE.SESSION_CHANGED"

var errSessionEnded = errors.New("[" + sessionChanged + "] this session has ended with your Spark Connect server")

// sessionEnded wraps errSessionEnded. reason is empty if it is unknown why the server has stopped.
func sessionEnded(id model.JobID, reason string) error {
	const advice = "call hearth_spark.connect() or getOrCreate() for a new one"
	if reason != "" {
		return fmt.Errorf("%w %s (%s): %s", errSessionEnded, id, reason, advice)
	}
	return fmt.Errorf("%w, which was idle, had to leave its worker or Spark release, was stopped or has failed "+
		"(see `hearth job list --all`): %s", errSessionEnded, advice)
}

// interrupted explains why a call to a server has ended with err.
func interrupted(call *http.Request, err error) error {
	if errors.Is(context.Cause(call.Context()), model.ErrUnauthenticated) {
		// The client reattaches to its query. That succeeds if its user has logged in again meanwhile, and otherwise
		// fails with the reason.
		return fmt.Errorf("%w: the token of this call has expired or was revoked", model.ErrUnavailable)
	}
	return fmt.Errorf("%w: lost the connection to the Spark Connect server: %w", model.ErrUnavailable, err)
}

// statusOf returns the headers that end a call with err. Spark's clients silently retry UNAVAILABLE for ten
// minutes and DEADLINE_EXCEEDED forever, so an error that the user must read has neither code.
func statusOf(err error) http.Header {
	code := codes.FailedPrecondition
	switch {
	case errors.Is(err, errOtherService):
		code = codes.Unimplemented
	case errors.Is(err, model.ErrUnauthenticated):
		code = codes.Unauthenticated
	case submit.Unavailable(err):
		code = codes.Unavailable
	}
	text := safetext.Line(err.Error())
	text = "hearth: " + text[:min(len(text), maxStatusBytes)]
	header := http.Header{"Grpc-Status": {strconv.Itoa(int(code))}, "Grpc-Message": {url.PathEscape(text)}}
	if errors.Is(err, errSessionEnded) {
		// Encoding these constants cannot fail.
		detailed, _ := status.New(code, text).WithDetails(&errdetails.ErrorInfo{
			Reason: "org.apache.spark.SparkSQLException", Domain: "org.apache.spark",
			Metadata: map[string]string{"errorClass": sessionChanged, "classes": "[]"},
		})
		data, _ := proto.Marshal(detailed.Proto())
		header.Set("Grpc-Status-Details-Bin", base64.RawStdEncoding.EncodeToString(data))
	}
	return header
}

// peek returns up to peekBytes of the first message of r, and replaces r.Body with one that still has them.
func peek(r *http.Request) ([]byte, error) {
	var seen bytes.Buffer
	body := r.Body
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&seen, body), body}
	_, err := io.CopyN(&seen, body, prefixBytes)
	if err == nil {
		_, err = io.CopyN(&seen, body, int64(min(binary.BigEndian.Uint32(seen.Bytes()[1:]), peekBytes)))
	}
	if err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	if seen.Bytes()[0] != 0 {
		return nil, errors.New("cannot find the user in a compressed request: " +
			"use a token, or turn gRPC compression off")
	}
	return seen.Bytes()[prefixBytes:], nil
}

// peekUser returns the unverified name in a request. Python sends $USER, unless the URL has a user_id.
func peekUser(r *http.Request) (string, error) {
	message, err := peek(r)
	id := field(field(message, userContextField), userIDField)
	return unverifiedUser(string(id)), err
}

// unverifiedUser returns the name under which a client without a token gets its server.
func unverifiedUser(name string) string {
	return cmp.Or(safetext.ASCII(name[:min(len(name), model.MaxNameBytes)]), anonymousUser)
}

// continuesSession reports whether a call makes sense only to a server that its session has used before.
// If in doubt, it returns false, and Spark decides.
func continuesSession(r *http.Request) bool {
	if method := r.Header.Get(thriftHeader); method != "" {
		return method != openSession
	}
	var observedID protowire.Number // client_observed_server_side_session_id
	switch path.Base(r.URL.Path) {
	case "ReleaseSession", "ReleaseExecute", "Interrupt", "FetchErrorDetails":
		return true
	case "ExecutePlan", "Config":
		observedID = 8
	case "ReattachExecute":
		observedID = 6
	case "AnalyzePlan":
		observedID = 17
	default:
		return false
	}
	message, _ := peek(r)
	if len(field(message, observedID)) > 0 {
		return true
	}
	return path.Base(r.URL.Path) == "ExecutePlan" && cleansMLCache(message)
}

// cleansMLCache recognizes the plan that Python sends when it exits, even if no server has ever responded to it.
func cleansMLCache(request []byte) bool {
	const plan, command, mlCommand, cleanCache = 3, 2, 17, 7
	return field(field(field(field(request, plan), command), mlCommand), cleanCache) != nil
}

// field returns what a possibly truncated protobuf message has of a length-delimited field, or nil.
func field(message []byte, want protowire.Number) []byte {
	for {
		number, kind, tag := protowire.ConsumeTag(message)
		if tag > 0 && number == want && kind == protowire.BytesType {
			size, n := protowire.ConsumeVarint(message[tag:])
			if n < 0 {
				return nil
			}
			value := message[tag+n:]
			return value[:min(size, uint64(len(value)))]
		}
		_, _, n := protowire.ConsumeField(message)
		if n < 0 {
			return nil
		}
		message = message[n:]
	}
}
