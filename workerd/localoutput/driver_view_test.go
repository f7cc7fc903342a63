//go:build linux

package localoutput

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/test/support/testport"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/supervisor/shim"
)

// The test's own process is the driver.
func TestShareDriversTemps_ClientModeGetsHosts(t *testing.T) {
	req := supervisor.StartRequest{RunAs: &supervisor.User{Mounts: shim.Mounts{Tmp: "/own/tmp", VarTmp: "/own/var"}}}
	ShareDriversTemps(&req, netip.MustParseAddrPort(testport.Listen(t).Addr().String()))
	if diff := cmp.Diff(shim.Mounts{Tmp: "/tmp", VarTmp: "/var/tmp"}, req.RunAs.Mounts); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestShareDriversTemps_ClusterModeKeepsSameEntries(t *testing.T) {
	got := shim.Mounts{Tmp: "/own/tmp", VarTmp: "/own/var"}
	matchDriverMounts(&got, []*proc.Mount{
		{MountID: 2, ParentID: 1, Root: "/", MountPoint: "/tmp"},
		{MountID: 3, ParentID: 2, Root: "/", MountPoint: "/tmp/hidden"},
		{MountID: 4, ParentID: 2, Root: "/work/user-tmp/ann/tmp", MountPoint: "/tmp"},
		{MountID: 5, ParentID: 4, Root: `/my\040logs`, MountPoint: `/tmp/my\040logs`},
		{MountID: 6, ParentID: 1, Root: "/work/user-tmp/ann/var-tmp", MountPoint: "/var/tmp"},
	})
	want := shim.Mounts{Tmp: "/own/tmp", VarTmp: "/own/var", Keep: []string{"/tmp/my logs"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// Otherwise a user outside the sandbox could make another's executors write to the host's /tmp.
func TestShareDriversTemps_IgnoresAmbiguousPort(t *testing.T) {
	addr := netip.MustParseAddrPort(testport.Listen(t).Addr().String())
	impostor, err := new(net.ListenConfig).Listen(t.Context(), "tcp6", fmt.Sprintf("[::]:%d", addr.Port()))
	if err != nil {
		t.Skipf("needs IPv6: %v", err)
	}
	defer impostor.Close()
	req := supervisor.StartRequest{RunAs: &supervisor.User{Mounts: shim.Mounts{Tmp: "/own/tmp"}}}
	ShareDriversTemps(&req, addr)
	if req.RunAs.Mounts.Tmp != "/own/tmp" {
		t.Errorf("got %+v, want the owner's /tmp", req.RunAs.Mounts)
	}
}
