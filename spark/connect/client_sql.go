package connect

import (
	"bytes"
	"compress/zlib"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"google.golang.org/protobuf/types/known/anypb"
)

// This file has the client of SqlCommands.java. The server splits statements and renders values, so that both follow
// the rules of its own Spark release.

// The types of the extension messages.
const (
	sqlMessage = "hearth-sql"
	sqlRows    = "hearth-sql-rows"
)

// Script is a text that the server has split into statements.
type Script struct {
	Statements []Statement
	// IsComplete is false if the last statement has no semicolon yet.
	IsComplete bool
	// Exits is set if "exit" or "quit" follows the statements.
	Exits bool
	// Problem is why a SQL job would refuse the text, to follow the text's name in a message. It is usually empty.
	Problem string
}

// Statement is a statement of a Script, with the line in which it begins.
type Statement struct {
	Text string
	Line int
}

// Column describes a column of a result.
type Column struct {
	Name     string
	IsNumber bool
}

// CellKind says how to read the text of a Cell.
type CellKind byte

// The kinds of cells, as in SqlRows.java.
const (
	CellNull CellKind = iota
	CellText
	CellJSON // a number, a boolean or a nested value
)

// Cell is one value of a result. Its text may have any bytes.
type Cell struct {
	Kind CellKind
	Text string
}

// Result receives the result of a statement as it arrives. An error cancels the statement.
type Result interface {
	// Begin is called once, and only for a statement that has a result.
	Begin(columns []Column) error
	// Add takes the next rows.
	Add(rows [][]Cell) error
}

type sqlRequest struct {
	Operation string            `json:"operation"`
	Text      string            `json:"text"`
	Variables map[string]string `json:"variables"`
}

type sqlResponse struct {
	Error   string
	Script  Script
	Problem string
	Columns []Column
}

// Set defines variables, which are properties of the session to Spark.
func (s *Session) Set(ctx context.Context, variables map[string]string) error {
	return s.sql(ctx, sqlRequest{Operation: "set", Variables: variables}, func(sqlResponse) error { return nil }, nil)
}

// Parse splits and checks a text without running it.
func (s *Session) Parse(ctx context.Context, text string) (script Script, err error) {
	err = s.sql(ctx, sqlRequest{Operation: "parse", Text: text}, func(r sqlResponse) error {
		script = r.Script
		script.Problem = r.Problem
		return nil
	}, nil)
	return script, err
}

// Run runs one statement, at most once. When ctx is done, it cancels the statement on the cluster, and blocks for up
// to cancelTimeout until the server has confirmed that.
func (s *Session) Run(ctx context.Context, statement string, result Result) error {
	stream, stop := s.interruptWhenDone(ctx)
	defer stop()
	width := 0
	begin := func(r sqlResponse) error {
		width = len(r.Columns)
		return result.Begin(r.Columns)
	}
	err := s.sql(stream, sqlRequest{Operation: "run", Text: statement}, begin, func(batch []byte) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		rows, err := decodeRows(batch, width)
		if err != nil {
			return fmt.Errorf("read the result: %w", err)
		}
		return result.Add(rows)
	})
	switch {
	case err == nil || ctx.Err() == nil:
		return err
	case stream.Err() != nil:
		return fmt.Errorf("the server has not confirmed the cancellation, so the statement may still run "+
			"(`hearth kill %s` stops the server): %w", s.cfg.Server, ctx.Err())
	}
	return canceledError{ctx.Err()}
}

// canceledError wraps the error of a context.
type canceledError struct{ cause error }

func (e canceledError) Error() string {
	if errors.Is(e.cause, context.Canceled) {
		return "canceled the statement on the cluster"
	}
	return "canceled the statement on the cluster: " + e.cause.Error()
}

func (e canceledError) Unwrap() error { return e.cause }

// sql makes one request. onRows may be nil if the request has no result.
func (s *Session) sql(
	ctx context.Context, request sqlRequest, onResponse func(sqlResponse) error, onRows func([]byte) error,
) error {
	command, err := json.Marshal(request)
	if err != nil {
		return err
	}
	reported := "" // the server's own message precedes Spark's status
	err = s.execute(ctx, &anypb.Any{TypeUrl: sqlMessage, Value: command}, func(response *anypb.Any) error {
		if response.GetTypeUrl() == sqlRows && onRows != nil {
			return onRows(response.GetValue())
		}
		var r sqlResponse
		if err := json.Unmarshal(response.GetValue(), &r); err != nil {
			return fmt.Errorf("read the server's response: %w", err)
		}
		if r.Error != "" {
			reported = r.Error
			return nil
		}
		return onResponse(r)
	})
	switch {
	case reported != "":
		return errors.New(reported)
	case err != nil && strings.Contains(err.Error(), "No handler found for extension"):
		return fmt.Errorf("your server %s is from an older version of Hearth: run `hearth spark connect restart`",
			s.cfg.Server)
	}
	return err
}

// decodeRows reads a batch of SqlRows.java, whose rows have width cells.
func decodeRows(batch []byte, width int) (rows [][]Cell, err error) {
	const headBytes = 5
	inflater, err := zlib.NewReader(bytes.NewReader(batch))
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(inflater)
	if err != nil {
		return nil, err
	}
	text := string(data) // which the cells share
	row := make([]Cell, 0, width)
	for at := 0; at < len(data); {
		start := at + headBytes
		if start > len(data) {
			return nil, io.ErrUnexpectedEOF
		}
		end := start + int(binary.BigEndian.Uint32(data[at+1:]))
		if end > len(data) {
			return nil, io.ErrUnexpectedEOF
		}
		row = append(row, Cell{CellKind(data[at]), text[start:end]})
		if len(row) == width {
			rows, row = append(rows, row), make([]Cell, 0, width)
		}
		at = end
	}
	if len(row) > 0 {
		return nil, io.ErrUnexpectedEOF
	}
	return rows, nil
}
