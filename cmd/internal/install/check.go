package install

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/cgroup"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/loopback"
	"github.com/hearthd/hearth/internal/proc"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/workerd/supervisor"
)

const (
	probeTimeout = 2 * time.Second
	// maxSkew is well below the five minutes for which the proxy's tokens for Spark UIs are valid.
	maxSkew     = time.Minute
	lowDiskGiB  = 10
	gibibyte    = 1 << 30
	fixTheClock = "synchronize the clocks, for example with timedatectl set-ntp true"
)

func (in *installer) check(ctx context.Context) {
	for _, role := range in.roles {
		in.checkPorts(ctx, role)
		in.checkRevocations(role)
	}
	in.checkClock(ctx)
	if in.runs(tlsconf.RoleMaster) {
		in.checkDisk(in.master.DataDir, false)
	}
	if in.runs(tlsconf.RoleWorker) {
		in.checkDisk(in.worker.Worker.WorkDir, true)
		in.checkCgroups()
		in.checkSoftware(ctx)
	}
	in.checkNeedrestart()
	if !in.Layout.root() {
		in.warn("account", "all work will run as you, and can read this host's keys: "+
			"to separate users, install as root")
	}
	if !in.Layout.systemd && !in.NoStart {
		in.warn("systemd", "without its units, nothing restarts the daemons: "+
			"run hearth cluster install again after a reboot")
	}
}

// checkAddress returns the address to listen on.
func (in *installer) checkAddress(ctx context.Context) string {
	b := in.Bundle
	for _, name := range append(slices.Clip(b.Masters), b.DNSName) {
		if name != "" && name != b.Host && len(in.resolve(ctx, name)) == 0 {
			in.warn("address", "%s does not resolve here: add it to DNS", name)
		}
	}
	own, bind := in.resolve(ctx, b.Host), cmp.Or(in.Bind, b.Host)
	alias := !loopback.Host(b.Host) && slices.ContainsFunc(own, netip.Addr.IsLoopback) // as in Debian's /etc/hosts
	if alias {
		bind = cmp.Or(in.Bind, "0.0.0.0")
	}
	const giveAddress = "give the name this host's real address in /etc/hosts"
	switch {
	case len(own) == 0:
		in.fail("address", "%s does not resolve: add it to DNS or /etc/hosts", b.Host)
	case tryListen(ctx, "tcp", bind, 0) != nil:
		in.fail("address", "%s is not an address of this host: "+
			"use this host's bundle or, behind NAT, add --bind 0.0.0.0", bind)
	case !alias:
		in.ok("address", "%s, in cluster %s", b.Host, b.Name)
	case !net.ParseIP(bind).IsUnspecified():
		in.fail("address", "%s has a loopback address here, so work on this host would not reach %s: "+
			"pass --bind 0.0.0.0, or %s", b.Host, bind, giveAddress)
	case loopback.Host(sparkconf.URLHost(ctx, in.lookup, b.Host, bind)):
		in.fail("address", "Spark does not accept the name %s, and would advertise its loopback address: %s",
			b.Host, giveAddress)
	default:
		in.ok("address", "%s, on all interfaces, because the name has a loopback address here", b.Host)
	}
	return bind
}

func (in *installer) resolve(ctx context.Context, host string) []netip.Addr {
	addrs, _ := in.lookup(ctx, "ip", host) // callers report an empty result
	return addrs
}

func tryListen(ctx context.Context, network, host string, port int) (err error) {
	var lc net.ListenConfig
	var socket io.Closer
	if network == "udp" {
		socket, err = lc.ListenPacket(ctx, network, bundle.HostPort(host, port))
	} else {
		socket, err = lc.Listen(ctx, network, bundle.HostPort(host, port))
	}
	if err != nil {
		return err
	}
	return socket.Close()
}

type port struct {
	network, key string
	number       int
	open         bool
}

func (in *installer) ports(role tlsconf.Role) (bind string, ports []port) {
	n := in.worker.Network
	startsShuffle := in.worker.Spark.ShuffleService && !in.supervisorRuns()
	ports = []port{{"tcp", "spark.shuffle_port", in.worker.Spark.ShufflePort, startsShuffle}}
	if s := in.master.Spark; role == tlsconf.RoleMaster {
		n, ports = in.master.Network.Network, []port{
			{"tcp", "network.raft_port", in.master.Network.RaftPort, true},
			{"tcp", "spark.port", s.Port.Number, !s.Port.Off},
			{"tcp", "spark.rest_port", s.RESTPort.Number, !s.RESTPort.Off},
			{"tcp", "spark.reverse_proxy_port", s.ReverseProxyPort.Number, s.ReverseProxy},
			{"tcp", "spark.connect_port", s.Connect.Port.Number, !s.Connect.Port.Off},
		}
	}
	ports = append(ports,
		port{"tcp", "network.grpc_port", n.GRPCPort, true}, port{"tcp", "network.http_port", n.HTTPPort, true},
		port{"tcp", "network.serf_port", n.SerfPort, true}, port{"udp", "network.serf_port", n.SerfPort, true})
	slices.SortStableFunc(ports, func(a, b port) int { return a.number - b.number })
	return n.Bind, slices.DeleteFunc(ports, func(p port) bool { return !p.open })
}

// supervisorRuns detects a worker that was stopped with --keep-executors, whose shuffle service still has its port.
func (in *installer) supervisorRuns() bool {
	return exists(supervisor.SocketPath(filepath.Join(in.Layout.dataDir(tlsconf.RoleWorker), "supervisor")))
}

func (in *installer) checkPorts(ctx context.Context, role tlsconf.Role) {
	if _, running := in.running(role); running {
		return
	}
	problem := in.fail
	if in.NoStart {
		problem = in.warn
	}
	var free []string
	bind, ports := in.ports(role)
	for _, p := range ports {
		var op *net.OpError
		if err := tryListen(ctx, p.network, bind, p.number); err == nil {
			free = append(free, strconv.Itoa(p.number))
		} else if errors.Is(err, unix.EADDRINUSE) && errors.As(err, &op) {
			addr, _ := netip.ParseAddrPort(op.Addr.String()) // it was bound, so it is valid
			problem("ports", "%s uses %s port %d: stop it, or install with --no-start and set %s in %s",
				proc.PortHolder(p.network == "udp", addr.Addr().AsSlice(), p.number),
				p.network, p.number, p.key, in.Layout.configFile(role))
		}
	}
	if len(free) == len(ports) {
		in.ok("ports", "%s: %s", role, strings.Join(slices.Compact(free), ", "))
	}
}

// credential returns a file of the first daemon's TLS directory, as it will be after this run.
func (in *installer) credential(base string) []byte {
	name := bundle.TLSDir(in.roles[0]) + "/" + base
	if i := slices.IndexFunc(in.files, func(f file) bool { return f.name == name && f.action != edited }); i >= 0 {
		return []byte(in.files[i].text)
	}
	data, _ := os.ReadFile(in.Layout.path(name)) // checkClock reports a missing certificate
	return data
}

// checkClock compares the clock with the certificate's validity, and with the first master that responds.
func (in *installer) checkClock(ctx context.Context) {
	block, _ := pem.Decode(in.credential(ca.NodeCertFile))
	cert, err := x509.ParseCertificate(cmp.Or(block, &pem.Block{}).Bytes)
	switch now := time.Now().UTC(); {
	case err != nil:
		in.fail("files", "%s has no valid certificate: install this host's bundle",
			in.Layout.path(bundle.TLSDir(in.roles[0])))
		return
	case now.Before(cert.NotBefore):
		in.fail("clock", "it is %s here, but the bundle is from %s: %s",
			now.Format(time.RFC3339), in.Bundle.Issued.Format(time.RFC3339), fixTheClock)
		return
	case now.After(cert.NotAfter):
		in.fail("clock", "it is %s here, and the certificate expired on %s: "+
			"run hearth cluster renew, or correct the clock",
			now.Format(time.RFC3339), cert.NotAfter.Format(time.DateOnly))
		return
	}
	for _, host := range in.otherMasters() {
		// The master may not be installed yet.
		header, _ := in.get(ctx, bundle.HostPort(host, config.DefaultMasterHTTPPort), "/healthz")
		if theirs, err := http.ParseTime(header.Get("Date")); err == nil {
			if skew := time.Since(theirs).Abs(); skew > maxSkew {
				in.warn("clock", "differs by %s from %s: %s", skew.Round(time.Second), host, fixTheClock)
				return
			}
			break
		}
	}
	in.ok("clock", "the certificates are valid until %s", cert.NotAfter.Format(time.DateOnly))
}

func (in *installer) otherMasters() []string {
	return slices.DeleteFunc(slices.Clone(in.Bundle.Masters), func(host string) bool { return host == in.Bundle.Host })
}

// get requests a daemon's health check. It sends no credential.
func (in *installer) get(ctx context.Context, addr, path string) (http.Header, error) {
	roots, err := x509.SystemCertPool() // for http.cert_file
	if err != nil {
		roots = x509.NewCertPool()
	}
	roots.AppendCertsFromPEM(in.credential(ca.BundleFile))
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+addr+path, nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	c := http.Client{Timeout: probeTimeout, Transport: transport}
	resp, err := c.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		body, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
		return resp.Header, errors.New(strings.TrimSpace(string(body)))
	}
	return resp.Header, nil
}

// closestExisting returns dir or, if it has yet to be created, the directory that will hold it.
func closestExisting(dir string) string {
	for !exists(dir) {
		dir = filepath.Dir(dir)
	}
	return dir
}

func checkWritable(dir string) error {
	return cmp.Or(unix.Access(dir+"/.", unix.W_OK), datadir.CheckHeadroom(dir, 0))
}

// checkDisk checks the volume of dir. With holdsPrograms, it must allow execution.
func (in *installer) checkDisk(dir string, holdsPrograms bool) {
	parent := closestExisting(dir)
	fix := "mount another volume there"
	if !in.Layout.root() {
		fix = "choose another --dir"
	}
	var st unix.Statfs_t
	err := cmp.Or(unix.Statfs(parent, &st), checkWritable(parent))
	switch free := float64(st.Bavail) * float64(st.Frsize) / gibibyte; {
	case err != nil:
		in.fail("disk", "cannot write to %s (%v): correct that, or %s", dir, err, fix)
	case holdsPrograms && st.Flags&unix.ST_NOEXEC != 0:
		in.fail("disk", "%s is mounted noexec, so jobs cannot load Parquet's codecs or Python libraries there: "+
			"remount it with exec, or %s", dir, fix)
	case st.Type == unix.NFS_SUPER_MAGIC || st.Type == unix.TMPFS_MAGIC:
		in.warn("disk", "%s is not on a local disk: %s", dir, fix)
	case free < lowDiskGiB:
		in.warn("disk", "%s has only %.1f GiB free: make room for %d GiB, or %s", dir, free, lowDiskGiB, fix)
	default:
		in.ok("disk", "%s has %.0f GiB free", dir, free)
	}
}

// checkNeedrestart warns if the units were copied from the tarball without the package's exception for needrestart.
func (in *installer) checkNeedrestart() {
	dir := in.Layout.needrestartDir
	if dir != "" && exists(dir+"/needrestart.conf") && !exists(dir+"/conf.d/hearth.conf") {
		in.warn("updates", "needrestart will restart the daemons after package updates, which stops jobs: "+
			"copy the tarball's share/hearth/needrestart.conf to %s/conf.d/hearth.conf", dir)
	}
}

func (in *installer) checkCgroups() {
	for _, controller := range []string{"memory", "cpu", "pids"} {
		if err := in.checkController(controller, unix.Access); err != nil {
			in.warn("cgroups", "the worker cannot enforce limits, because %v", err)
			return
		}
	}
	in.ok("cgroups", "memory, cpu, pids")
}

func (in *installer) checkController(name string, access func(path string, mode uint32) error) error {
	dir, v2, err := cgroup.Self("/", name)
	available, _ := cgroup.Dir(cgroup.Mount).Read("cgroup.controllers") // only v2 has it
	disabled := v2 && !slices.Contains(strings.Fields(available), name)
	// With v2, the worker cannot share the shell's cgroup.
	canShare := !v2 && access(string(dir), unix.W_OK) == nil
	switch {
	case err != nil || disabled:
		return fmt.Errorf("the %s controller is missing: enable it in the kernel or the container", name)
	case errors.Is(access(closestExisting(string(dir)), unix.W_OK), unix.EROFS):
		return fmt.Errorf("the %s controller is read-only: mount it read-write in %s", name, cgroup.Mount)
	case !in.Layout.systemd && !canShare:
		return errors.New("it has no cgroup of its own: " +
			"run it in a systemd unit with Delegate=yes, such as the package's")
	}
	return nil
}
