package spark

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	sparksubmit "github.com/hearthd/hearth/spark/submit"
)

// parseSparkURL returns the addresses in a spark:// URL, or nil for other URLs.
func parseSparkURL(url string) ([]string, error) {
	list, ok := strings.CutPrefix(url, "spark://")
	if !ok {
		return nil, nil
	}
	var addrs []string
	for entry := range strings.SplitSeq(list, ",") {
		addr, err := config.HostPort(strings.TrimPrefix(entry, "spark://"), config.DefaultSparkPort)
		if err != nil {
			return nil, fmt.Errorf("%s %q: %w", masterProperty, url, err)
		}
		addrs = append(addrs, addr)
	}
	return addrs, nil
}

// checkSparkURL refuses a spark:// URL that has none of the cluster's masters, because its job is meant for another
// cluster. One master is enough, since a properties file may still list masters that were replaced.
func checkSparkURL(ctx context.Context, c *cmdutil.Session, url string) error {
	addrs, err := parseSparkURL(url)
	if len(addrs) == 0 {
		return err
	}
	cluster, err := c.Status(ctx)
	if err != nil {
		return err
	}
	own := sparkMasters(cluster)
	if len(own) == 0 {
		return sparksubmit.ErrNoSparkPort
	}
	if namesMaster(ctx, addrs, cluster, c.Config.Masters) {
		return nil
	}
	return cmdutil.Usagef("%s is not the chosen cluster (%s), which is spark://%s\n"+
		"choose its cluster with --cluster or --masters, or else remove the URL from --master, $MASTER, "+
		"or %s in your properties file or spark-defaults.conf",
		url, cmp.Or(c.Config.Cluster, c.Config.Masters[0]), strings.Join(own, ","), masterProperty)
}

// namesMaster reports whether one of addrs has a master's host and Spark port. dialed are the gRPC addresses that the
// client uses, whose hosts may be public names or a load balancer.
func namesMaster(ctx context.Context, addrs []string, cluster api.ClusterView, dialed []string) bool {
	var ports, named, own []string
	for _, addr := range sparkMasters(cluster) {
		host, port, _ := net.SplitHostPort(addr)
		own, ports = append(own, host), append(ports, port)
	}
	if slices.Contains(ports, strconv.Itoa(config.DefaultSparkPort)) { // the masters do not report their REST port
		ports = append(ports, strconv.Itoa(config.DefaultSparkRESTPort))
	}
	for _, addr := range dialed {
		host, _, _ := net.SplitHostPort(addr)
		own = append(own, host)
	}
	for _, addr := range addrs {
		if host, port, _ := net.SplitHostPort(addr); slices.Contains(ports, port) {
			named = append(named, host)
		}
	}
	return overlap(named, own) || overlap(resolveHosts(ctx, named), resolveHosts(ctx, own))
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

func resolveHosts(ctx context.Context, hosts []string) (ips []string) {
	for _, host := range hosts {
		found, _ := net.DefaultResolver.LookupHost(ctx, host) // an unknown name matches nothing
		ips = append(ips, found...)
	}
	return ips
}
