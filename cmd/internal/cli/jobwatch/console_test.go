package jobwatch

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
)

func TestConsole_LiveLineYieldsToOutput(t *testing.T) {
	var screen strings.Builder
	c, columns := NewConsole(cmdutil.Streams{Out: &screen, Err: &screen, Merged: true}), 80
	c.columns = func() int { return columns }
	for _, step := range []struct {
		name string
		do   func()
		want string // < stands for eraseLive
	}{
		{"draw", func() { c.setLive("one") }, "<one\r"},
		{"whole line", func() { fmt.Fprint(c.Out, "row\n") }, "<row\n<one\r"},
		{"progress bar", func() { fmt.Fprint(c.Err, "10%\r") }, "<10%\r"},
		{"update during the bar", func() { c.setLive("two") }, ""},
		{"end of the bar", func() { fmt.Fprint(c.Err, "100%\n") }, "100%\n<two\r"},
		{"narrow window", func() { columns = 8; c.setLive("日本語の行") }, "<日本...\r"},
		{"remove", func() { c.setLive("") }, "<"},
		{"background", func() { columns = 0; c.setLive("three") }, ""},
	} {
		screen.Reset()
		step.do()
		if got := strings.ReplaceAll(screen.String(), eraseLive, "<"); got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
}
