package logs

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// findTail reads a log backwards in windows. Each is four times as large as the one before, up to maxTailWindow.
const (
	firstTailWindow = 16 << 10
	maxTailWindow   = 4 << 20
)

// logTail selects the end of each log. The zero value selects the whole log.
type logTail struct {
	byLines bool
	lines   int   // with byLines, which allows 0
	bytes   int64 // the bound of a search without --tail
}

// parseTail parses the value of --tail, which is empty if the flag is absent.
func parseTail(text string) (logTail, error) {
	if text == "" || strings.EqualFold(text, "all") {
		return logTail{}, nil
	}
	n, err := model.ParseInt(text)
	if err != nil || strings.ContainsAny(text, "+-") { // tail's +N starts at a line
		return logTail{}, cmdutil.Usagef(
			"--tail %s: must be a number of lines, such as 100, or all; it does not take a size", text)
	}
	return logTail{byLines: true, lines: min(n, math.MaxInt32)}, nil
}

// findTail returns the offsets at which the last n lines of a log start and end. A last line without a newline counts.
//
// If output within those lines has been deleted, start is the last deleted byte. A read from there gets all that is
// left, and reports the truncation.
func findTail(ctx context.Context, c cmdutil.LogReader, log api.LogRequest, n int) (start, end int64, err error) {
	window := int64(firstTailWindow)
	chunks, err := readWindow(ctx, c, log, -window, window)
	if err != nil || len(chunks) == 0 {
		return 0, 0, err
	}
	last := chunks[len(chunks)-1]
	end = chunkEnd(last)
	if n == 0 {
		return end, end, nil
	}
	if bytes.HasSuffix(last.Data, []byte("\n")) {
		n++ // this newline ends the last line, and starts none
	}

	scanned := end // the log has been searched from this offset to its end
	for len(chunks) > 0 {
		for _, chunk := range slices.Backward(chunks) {
			if chunkEnd(chunk) < scanned {
				return scanned - 1, end, nil
			}
			for i := bytes.LastIndexByte(chunk.Data, '\n'); i >= 0; i = bytes.LastIndexByte(chunk.Data[:i], '\n') {
				n--
				if n == 0 {
					return chunk.Offset + int64(i) + 1, end, nil
				}
			}
			scanned = chunk.Offset
		}
		if scanned == 0 {
			return 0, end, nil
		}
		window = min(4*window, maxTailWindow, scanned)
		chunks, err = readWindow(ctx, c, log, scanned-window, window)
		if err != nil {
			return 0, 0, err
		}
	}
	return scanned - 1, end, nil
}

// readWindow returns the chunks that have data within size bytes from offset. A negative offset counts from the end.
func readWindow(
	ctx context.Context, c cmdutil.LogReader, log api.LogRequest, offset, size int64,
) ([]api.LogChunk, error) {
	var chunks []api.LogChunk
	log.Offset, log.Follow = offset, false
	err := c.ReadLog(ctx, log, func(chunk api.LogChunk) error {
		if offset < 0 {
			offset = chunk.Offset
		}
		beyond := cutChunk(&chunk, offset+size)
		if len(chunk.Data) > 0 {
			chunks = append(chunks, chunk)
		}
		if beyond {
			return errTailRead
		}
		return nil
	})
	if errors.Is(err, errTailRead) {
		err = nil
	}
	return chunks, err
}

func chunkEnd(chunk api.LogChunk) int64 { return chunk.Offset + int64(len(chunk.Data)) }

// cutChunk removes the data from the offset end on, and reports whether the chunk has reached beyond end.
func cutChunk(chunk *api.LogChunk, end int64) bool {
	if chunkEnd(*chunk) <= end {
		return false
	}
	chunk.Data = chunk.Data[:max(0, end-chunk.Offset)]
	return true
}
