//go:build e2e

package system

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// nfsSetUp gives Ann a private home on the VM's own NFS export, with a login and a project.
const nfsSetUp = `mkdir -p /export/ann/shop /export/open /nfs; chmod 700 /export/ann; chmod 1777 /export/open
useradd -U -d /nfs/ann ann
echo '/export 127.0.0.1(rw,root_squash,fsid=0,no_subtree_check)' >/etc/exports
printf '[nfsd]\ngrace-time=10\nlease-time=10\n' >/etc/nfs.conf
systemctl start nfs-server; mount -t nfs4 127.0.0.1:/ /nfs
cp -r /etc/hearth/me /export/ann/tls; echo 'touch out ~/out; echo ran in $PWD' >/export/ann/shop/run.sh
HEARTH_MASTERS=127.0.0.1 HEARTH_TLS_DIR=/etc/hearth/me HEARTH_TOKEN_FILE=/var/lib/hearth-master/operator.token \
	hearth operator token create --role submitter --user ann --out /export/ann/token
chown -R ann: /export/ann`

func TestSystemd_NFSWithRootSquash(t *testing.T) {
	install(t)
	want := func(script, text string) {
		t.Helper()
		if out := e2e.StartIn(t, "", "sh", "-ec", "exec 2>&1; "+script).Wait(t).WantCode(t, 0).Stdout; !strings.Contains(out, text) {
			t.Errorf("%s: got %q, want %q", script, out, text)
		}
	}
	want(nfsSetUp, "for ann")
	defer want("umount -l /nfs; systemctl stop nfs-server; userdel -f ann", "")
	const ann = "setpriv --reuid ann --regid ann --init-groups env -C /nfs/ann/shop HOME=/nfs/ann HEARTH_MASTERS=127.0.0.1 " +
		"HEARTH_TLS_DIR=/nfs/ann/tls HEARTH_TOKEN_FILE=/nfs/ann/token hearth "
	want(ann+"submit --follow -- sh -e run.sh", "ran in /nfs/ann/shop")
	want(ann+"submit --follow --project . -- sh -e run.sh", "left 1 file: out")
	want(ann+"run 'sh -e {}' ::: run.sh", "ran in /nfs/ann/shop")

	for _, dir := range []string{"/nfs/work", "/nfs/open/work"} {
		want("systemctl stop hearth-worker; ! timeout 60 hearth worker --work-dir "+dir+" --config /etc/hearth/worker.hcl "+
			"--data-dir /var/lib/hearth-worker --run-as hearth-jobs", dir+" is on NFS with root_squash")
	}
}
