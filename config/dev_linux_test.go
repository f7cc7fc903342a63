package config

import (
	"runtime"
	"syscall"
	"testing"
)

func TestLogins_DevSurvivesANewHostName(t *testing.T) {
	env := []string{"HOME=/home/ann"}
	before := FindLogins(env).Dir(DevCluster)
	runtime.LockOSThread() // never unlocked, so the thread and its namespace end with the test
	if err := syscall.Unshare(syscall.CLONE_NEWUTS); err != nil {
		t.Skip("needs root")
	}
	if err := syscall.Sethostname([]byte("guest-wifi-17")); err != nil {
		t.Fatal(err)
	}
	if after := FindLogins(env).Dir(DevCluster); after != before {
		t.Errorf("got %+v, want %+v", after, before)
	}
}
