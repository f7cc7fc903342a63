//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

func TestMain(m *testing.M) {
	code := e2e.Main(m)
	if err := reportSpark(os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}
