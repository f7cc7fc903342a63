package job

import (
	"testing"

	"github.com/hearthd/hearth/test/leaktest"
)

func TestMain(m *testing.M) { leaktest.Main(m) }
