//go:build e2e

package ui

import (
	"os"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

func TestMain(m *testing.M) { os.Exit(e2e.Main(m)) }
