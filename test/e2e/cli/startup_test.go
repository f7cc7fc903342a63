//go:build e2e

package cli

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testport"
)

// Each error must name what is in the way and the fix. Package tlsconf tests expired certificates.
func TestDaemon_StartupErrors(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Masters: 1, Workers: 1})
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	busy := fmt.Sprint(tcp.Addr().(*net.TCPAddr).Port)
	busyUDP := holdUDPPort(t)
	dir := t.TempDir()
	e2e.StartWith(t, dir, "bash", []string{"PATH=" + filepath.Dir(e2e.Binary) + ":" + os.Getenv("PATH")}, "", "-euc", `
		touch file; mkdir mount shared foreign others; chmod 777 shared; install -m 0 /dev/null foreign/lock
		hearth operator ca init ca --cluster c
		for name in valid revoked; do hearth operator ca issue master/$name --san 127.0.0.1; done
		hearth operator ca issue master/other --san other.example
		hearth operator ca revoke master/revoked; cp ca/revoked.pem revoked
		for copy in keyless unreadable exposed; do cp -a valid $copy; done
		rm keyless/key.pem; chmod 0 unreadable/key.pem; chmod 644 exposed/key.pem`).Wait(t).WantCode(t, 0)

	self := fmt.Sprintf("pid %d (", os.Getpid())
	masterDir, workerDir := c.DataDir(c.Masters[0]), c.DataDir(c.Workers[0])
	var unprivileged []string // makes root obey file modes
	if os.Geteuid() == 0 {
		unprivileged = []string{"setpriv", "--inh-caps=-all", "--bounding-set=-all"}
	}
	readOnly := []string{"unshare", "--mount", "sh", "-c", `mount -t tmpfs -o ro,mode=700 tmpfs mount && exec "$@"`, "sh"}
	chowned := []string{"sh", "-c", `chown 65534 others && [ "$(id -u)" = 0 ] && exec "$@"`, "sh"}
	lowPorts := []string{"unshare", "--net", "setpriv", "--inh-caps=-all", "--bounding-set=-all"}
	const both = "master worker"
	for _, tc := range []struct {
		daemons, flags string
		code           int
		want           []string
		under          []string // wrapper command
	}{
		{both, "--grpc-port " + busy, 1, []string{self, "tcp port " + busy, "change --grpc-port"}, nil},
		{both, "--http-port " + busy, 1, []string{self, "change --http-port"}, nil},
		{both, "--serf-port " + busy, 1, []string{self, "change --serf-port"}, nil},
		{both, "--serf-port " + busyUDP, 1, []string{self, "udp port " + busyUDP, "change --serf-port"}, nil},
		{"master", "--raft-port " + busy, 1, []string{self, "change --raft-port"}, nil},
		{"master", "--spark-port " + busy, 1, []string{self, "change --spark-port"}, nil},
		{"master", "--spark-rest-port " + busy, 1, []string{self, "change --spark-rest-port"}, nil},
		{
			"master", "--tokens required " + e2e.Key("spark.reverse_proxy", "true") + " " + e2e.Key("spark.reverse_proxy_port", busy), 1,
			[]string{self, "change spark.reverse_proxy_port"},
			nil,
		},
		{"master", "--allow-insecure --bind 0.0.0.0 --advertise m1 --http-port 80", 1, []string{"port 80 is privileged", "--http-port"}, lowPorts},
		{both, "--allow-insecure --bind 192.0.2.1", 1, []string{"--bind must be an address of this machine", "--advertise"}, nil},
		{"master", "--allow-insecure --bind nowhere.invalid", 1, []string{"--bind nowhere.invalid does not resolve"}, nil},

		{"master", "--data-dir " + masterDir, 1, []string{masterDir, fmt.Sprintf("pid %d (", c.Masters[0].PID), "--data-dir"}, nil},
		{"worker", "--data-dir " + workerDir, 1, []string{workerDir, fmt.Sprintf("pid %d (", c.Workers[0].PID), "--data-dir"}, nil},
		{"master", "--data-dir " + workerDir, 1, []string{workerDir + " belongs to a worker", "--data-dir"}, nil},
		{"worker", "--data-dir " + masterDir, 1, []string{masterDir + " belongs to a master", "--data-dir"}, nil},
		{both, "--data-dir file", 1, []string{"/file is a file, but must be a directory"}, nil},
		{"worker", "--work-dir file/sub", 1, []string{"/file is a file, but must be a directory"}, nil},
		{"worker", "--data-dir same --work-dir same", 2, []string{"must differ from data_dir"}, nil},
		{both, "--data-dir shared", 1, []string{"must not be world-writable", "chmod 700"}, nil},
		{both, "--data-dir others", 1, []string{"must be owned by the current user (0), not 65534", "chown"}, chowned},
		{both, "--data-dir foreign", 1, []string{"foreign/lock has owner", "mode 0000", "chown"}, unprivileged},
		{both, "--data-dir mount", 1, []string{"/mount is on a read-only file system"}, readOnly},

		{"worker", "--tls-dir valid", 2, []string{"valid/cert.pem", "hearth operator ca issue worker/NAME"}, nil},
		{"master", "--tls-dir revoked", 2, []string{"revoked/cert.pem: is revoked", "hearth operator ca issue"}, nil},
		{"master", "--tls-dir keyless", 2, []string{"keyless/key.pem", "hearth operator ca issue master/NAME"}, nil},
		{"master", "--tls-dir unreadable", 2, []string{"unreadable/key.pem has owner", "chown"}, unprivileged},
		{"master", "--tls-dir exposed", 2, []string{"chmod 600", "exposed/key.pem"}, nil},
		{"master", "--tls-dir other --data-dir file", 1, []string{"issue it with --san 127.0.0.1"}, nil}, // a warning
	} {
		for daemon := range strings.FieldsSeq(tc.daemons) {
			t.Run(daemon+" "+strings.Fields(tc.flags)[0], func(t *testing.T) {
				if tc.under != nil {
					probe := exec.Command(tc.under[0], append(slices.Clone(tc.under[1:]), "true")...)
					probe.Dir = dir
					if err := probe.Run(); err != nil {
						t.Skipf("%s is not permitted here: %v", tc.under[0], err)
					}
				}
				defaults := "--grpc-port 0 --serf-port 0 --http-port 0 " + map[string]string{
					"master": "--raft-port 0 --spark-port 0 --spark-rest-port 0", "worker": "--masters 127.0.0.1:1",
				}[daemon]
				if strings.Contains(tc.flags, "--tls-dir") || strings.Contains(tc.flags, "--tokens") || strings.Contains(tc.flags, "--bind") {
					defaults, _, _ = strings.Cut(defaults, "--spark-port") // they would need a secret
				}
				argv := slices.Concat(tc.under, []string{e2e.Binary, daemon, "--data-dir", t.TempDir()}, strings.Fields(defaults+" "+tc.flags))
				argv, keys := e2e.SplitKeys(argv)
				t.Log(e2e.StartWith(t, dir, argv[0], keys, "", argv[1:]...).Wait(t).WantCode(t, tc.code).WantStderr(t, tc.want...).Stderr)
			})
		}
	}
}

// holdUDPPort occupies a UDP port whose TCP twin is free.
func holdUDPPort(t *testing.T) string {
	t.Helper()
	for range 10 {
		if udp, err := net.ListenPacket("udp", testport.Unused(t).String()); err == nil {
			t.Cleanup(func() { udp.Close() })
			return fmt.Sprint(udp.LocalAddr().(*net.UDPAddr).Port)
		}
	}
	t.Fatal("no free UDP port")
	return ""
}
