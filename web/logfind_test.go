package web

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestFind_CrossesWindowsInBothDirections(t *testing.T) {
	t.Parallel()
	const needle = "\x1b[31mERROR\x1b[0m disk full"
	filler := func(n int) string {
		return strings.Repeat(strings.Repeat("x", 999)+"\n", n/1000) + strings.Repeat("x", n%1000)
	}
	s := newFake()
	// The edge of the first window divides the match, whichever way the search goes.
	s.log = filler(findWindow-10) + " " + needle + "\n" + filler(findWindow-10)
	h := handlerOf(s)
	find := func(text, direction string, offset int64) int64 {
		for next := &offset; next != nil; {
			var result findResult
			if err := json.Unmarshal([]byte(get(t, h, fmt.Sprintf("%s/find?q=%s&%s=%d", someLog, text, direction, *next))), &result); err != nil {
				t.Fatal(err)
			}
			if result.At != nil {
				return *result.At
			}
			next = result.Next
		}
		return -1
	}
	at, size := int64(strings.Index(s.log, "ERROR")), int64(len(s.log))
	for _, tc := range []struct {
		text, direction string
		offset, want    int64
	}{
		{"error+disk", "offset", 0, at},
		{"error+disk", "before", size, at},
		{"error+disk", "before", 500, -1},
		{"31m", "offset", at - 100, -1},
	} {
		if got := find(tc.text, tc.direction, tc.offset); got != tc.want {
			t.Errorf("%+v: got %d", tc, got)
		}
	}
}

func TestKindOf(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"27/01/09 06:00:00 INFO Executor: no ERROR here":            kindSparkInfo,
		`{"ts":"2027-01-09T06:00:00.000Z","level":"INFO","msg":""}`: kindSparkInfo,
		"INFO:root:0 rows with an ERROR":                            "",
		"2027-01-09 06:00:00,123 WARNING etl: late rows":            kindWarning,
		"27/01/09 06:00:00 ERROR TaskSetManager: Task 0 failed":     kindError,
		"Traceback (most recent call last):":                        kindError,
		"ValueError: bad":                                           kindError,
		`Exception in thread "main" java.lang.OutOfMemoryError`:     kindError,
		"Caused by: java.io.IOException: closed":                    kindError,
		"error: no such file":                                       kindError,
		"0 errors, see ErrorHandler":                                "",
		"\tat java.base/java.lang.Thread.run(Thread.java:840)":      kindFrame,
		"\t... 12 more":     kindFrame,
		"  at noon (maybe)": "",
	} {
		found := errorLines{}.FindAllIndex([]byte(line), 1) != nil
		if got := kindOf([]byte(line)); got != want || found != (want == kindError) {
			t.Errorf("%q is of the kind %q, and found=%t, want %q", line, got, found, want)
		}
	}
}
