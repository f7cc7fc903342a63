//go:build packages

package main

import (
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// podmanSetup lets Podman work on an overlay, and keeps it out of the host's cgroups.
const podmanSetup = `
mount -t cgroup2 -o ro cgroup2 /sys/fs/cgroup
mkdir -p /var/lib/containers /dist
mount -t tmpfs containers /var/lib/containers
printf '[storage]\ndriver = "vfs"\nrunroot = "/run/containers"\ngraphroot = "/var/lib/containers"\n' >/etc/containers/storage.conf
cat >/etc/containers/containers.conf <<END
[containers]
cgroups = "disabled"
default_ulimits = []
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
runtime = "crun"
END
`

// hostSetup configures a cluster with one master from the shipped examples, and creates a minimal base image.
const hostSetup = `
ip address add 10.0.0.1 dev lo
ip address add 10.0.0.9 dev lo
cd /etc/hearth
sed -i -e /join/d -e 's/bootstrap_expect = 3/bootstrap_expect = 1/' master.hcl
hearth operator ca init /ca
hearth operator ca issue master/m --ca-dir /ca --san 10.0.0.1 --out master-tls
hearth operator ca issue worker/w --ca-dir /ca --san 10.0.0.9 --out worker-tls
hearth operator ca issue client/me --ca-dir /ca --out /me

programs='/bin/sh /usr/bin/getent /usr/bin/id /usr/bin/uname'
mkdir -p /base/etc /base/var /base/usr/bin
mkdir -m 1777 /base/tmp /base/var/tmp
cp -L --parents $programs $(ldd $programs | grep -o '/lib[^ ]*' | sort -u) /base
echo root:x:0:0::/: >/base/etc/passwd
tar -cC /base . | podman import -q - base
`

// clientEnv configures the CLI, which runs outside the containers.
const clientEnv = "export HEARTH_MASTERS=10.0.0.1 HEARTH_TLS_DIR=/me HEARTH_TOKEN_FILE=/ann.token\n"

// Follows "Containers" in deploy/README.md.
func TestContainer_RunsJob(t *testing.T) {
	m := newMachine(t)
	m.sh(t, podmanSetup+"mkdir -p /etc/hearth")
	m.put(t, built(t, "hearth_*_"+runtime.GOARCH+".oci.tar"), "/dist/hearth_0_amd64.oci.tar")
	m.put(t, built(t, "hearth_*_linux_"+runtime.GOARCH+".tar.gz"), "/hearth.tar.gz")
	m.sh(t, "tar -xzf /hearth.tar.gz -C /usr --strip-components=1 && cp /usr/share/hearth/*.hcl /etc/hearth")
	m.sh(t, hostSetup)

	const logOnFailure = "trap '[ $? = 0 ] || for c in $(podman ps -aq); do podman logs --tail 20 $c; done' EXIT\n"
	guide := readmeBlocks(t, "Containers")
	m.sh(t, logOnFailure+"base=localhost/base\n"+strings.Join(guide, ""))
	m.sh(t, logOnFailure+clientEnv+`until podman cp hearth-master:/var/lib/hearth/operator.token /; do sleep 0.2; done
hearth operator token create --token-file /operator.token --role submitter --user ann --out /ann.token`)
	wantJobOutput(t, m.sh(t, logOnFailure+clientEnv+submitScript), runtime.GOARCH)

	// The state is in the volume, so a new container accepts Ann's token.
	wantLines(t, m.sh(t, "podman stop hearth-master && podman wait hearth-master && podman rm hearth-master"), "0")
	m.sh(t, guide[0])
	wantJobOutput(t, m.sh(t, logOnFailure+clientEnv+submitScript), runtime.GOARCH)
}

// readmeBlocks returns the shell blocks under a heading of deploy/README.md.
func readmeBlocks(t *testing.T, heading string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, match[1])
	}
	if blocks == nil {
		t.Fatalf("the README has no commands under %q", heading)
	}
	return blocks
}
