package bench

import (
	"errors"
	"testing"
)

func TestCheckDurable_RejectsTmpfs(t *testing.T) {
	if err := CheckDurable("/dev/shm"); !errors.Is(err, ErrNotDurable) {
		t.Errorf("got %v", err)
	}
}
