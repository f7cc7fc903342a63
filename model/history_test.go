package model

import (
	"strings"
	"testing"
)

func TestSettings_ValidatesHistoryServerURL(t *testing.T) {
	for valid, urls := range map[bool][]string{
		true: {"", "http://h:18080", "https://example.org/a%20b/spark/", "http://[fd00::1]:18080/", "http://10.0.0.4"},
		false: {
			"h:18080", "//h", "http://", "javascript://h/%0aalert(1)", "http://ann:hunter2@h", "http://h?a=1", "http://h/#a",
			"http://h:port", "http://h/a b", "http://h/%zz", "http://h\n", "http://h/\x1b", "http://h/" + strings.Repeat("a", 256),
		},
	} {
		for _, url := range urls {
			s := DefaultSettings()
			s.HistoryServerURL = url
			if err := s.Validate(); (err == nil) != valid || err != nil && strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%q: got %v, want valid=%t and no password", url, err, valid)
			}
		}
	}
}
