package acl

import (
	"testing"

	"github.com/hearthd/hearth/test/support/leaktest"
)

func TestMain(m *testing.M) { leaktest.Main(m) }
