package config

import (
	"runtime"
	"syscall"
	"testing"
)

func TestFindDevLogin_SurvivesANewHostName(t *testing.T) {
	env := []string{"HOME=/home/ann"}
	before := FindDevLogin(env)
	runtime.LockOSThread() // never unlocked, so the thread and its namespace end with the test
	if err := syscall.Unshare(syscall.CLONE_NEWUTS); err != nil {
		t.Skip("needs root")
	}
	if err := syscall.Sethostname([]byte("guest-wifi-17")); err != nil {
		t.Fatal(err)
	}
	if after := FindDevLogin(env); after != before {
		t.Errorf("got %+v, want %+v", after, before)
	}
}
