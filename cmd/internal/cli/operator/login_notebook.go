package operator

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/loginfile"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/security/tlsconf"
)

const (
	usualConnectPort = "15002"
	probeTimeout     = 10 * time.Second
)

// notebook reads the token from the login, so that it can be shared and outlives the token.
const notebook = `import os, pathlib
from pyspark.sql import SparkSession

login = pathlib.Path(%q).expanduser()
os.environ["GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"] = str(login / "ca.pem")
os.environ["SPARK_CONNECT_AUTHENTICATE_TOKEN"] = (login / "token").read_text().strip()
spark = SparkSession.builder.remote(%q).getOrCreate()
spark.range(5).show()
`

// pythonAdvice is a comment, because users paste it with the code.
const pythonAdvice = "# If UDFs need your Python version: hearth spark connect restart --python 3.N\n"

// printNextSteps tells a user how to use the login that is stored in dir.
func printNextSteps(ctx context.Context, s cmdutil.Streams, dir string, cluster api.ClusterView) error {
	login, err := config.ReadLogin(dir)
	if err != nil {
		return err
	}
	var text strings.Builder
	p := loginfile.ReadProfile(dir)
	servesWebUI := func(m api.MasterView) bool { return m.Alive && m.HTTPAddr != "" }
	if i := slices.IndexFunc(cluster.Masters, servesWebUI); i >= 0 {
		url := cmp.Or(p.Web, "https://"+cluster.Masters[i].HTTPAddr)
		fmt.Fprintf(&text, "\nWeb UI: %s (paste the token in %s)\n", url, login.TokenFile)
	}
	if p.Role != model.RoleViewer {
		text.WriteString("A first job: hearth submit --private-dir --follow -- hostname\n\n")
		addr, err := findConnect(ctx, s, login, p.Connect)
		if addr == "" {
			fmt.Fprintf(&text, "Notebooks need Spark Connect, which is off or unreachable: %v\n"+
				"Ask an operator, then run hearth login --show.\n", err)
		} else {
			if err != nil && p.Connect != "" {
				fmt.Fprintf(&text, "The notebook below uses one master, because %s does not work from here: %v\n",
					p.Connect, err)
			}
			advice := clientAdvice(cluster)
			if dir == config.FindDevLogin(s.Env).Dir { // pyspark-client would overwrite the worker's own PySpark
				advice = "For a notebook, paste:"
			}
			fmt.Fprintf(&text, "%s\n\n"+notebook, advice, abbreviateHome(dir, s.Env), "sc://"+addr+"/;use_ssl=true")
			text.WriteString(pythonAdvice)
		}
	}
	_, err = io.WriteString(s.Out, safetext.Lines(text.String()))
	return err
}

// clientAdvice names the Python package for the Spark series that servers use by default.
func clientAdvice(cluster api.ClusterView) string {
	anySpark := map[string]string{model.SparkLabelAny: model.SparkLabelValue}
	for _, series := range cmdutil.WorkersInService(cluster).MatchingSeries(anySpark) {
		if release.Compare(series, "4.0") >= 0 {
			return "For a notebook, run pip install 'pyspark-client==" + series + ".*' and paste:"
		}
	}
	return "No worker has Spark 4 yet. Once one does, run pip install pyspark-client and paste this in a notebook:"
}

func abbreviateHome(dir string, env []string) string {
	for _, entry := range env {
		if home, ok := strings.CutPrefix(entry, "HOME="); ok && home != "" && strings.HasPrefix(dir, home+"/") {
			return "~" + dir[len(home):]
		}
	}
	return dir
}

// findConnect returns the first address at which a master passes the checks of Spark's client, or "". That
// client would retry a wrong one silently for ten minutes. It tries preferred, which may be empty, and then each
// master. The error is that of the first address, even if another one works.
func findConnect(ctx context.Context, s cmdutil.Streams, login config.ClientConfig, preferred string) (string, error) {
	source, err := tlsconf.Load(tlsconf.Files{CAFile: login.TLS.CAFile})
	if err != nil {
		return "", err
	}
	var addrs []string
	_, port, _ := net.SplitHostPort(preferred)
	if port != "" {
		addrs = append(addrs, preferred)
	}
	for _, master := range login.Masters {
		host, _, _ := net.SplitHostPort(master)
		addrs = append(addrs, net.JoinHostPort(host, cmp.Or(port, usualConnectPort)))
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	results := make([]chan error, len(addrs))
	for i, addr := range addrs {
		results[i] = make(chan error, 1)
		probes.Go(func() { results[i] <- handshake(ctx, s, addr, source.Client()) })
	}
	var first error
	for i, addr := range addrs {
		if err = <-results[i]; err == nil {
			return addr, first
		}
		first = cmp.Or(first, err)
	}
	return "", first
}

func handshake(ctx context.Context, s cmdutil.Streams, addr string, conf *tls.Config) error {
	dial := s.Dialer
	if dial == nil {
		dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
	}
	conn, err := dial(ctx, addr)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	host, _, _ := net.SplitHostPort(addr)
	conf = tlsconf.ForHost(tlsconf.Only(conf, tlsconf.RoleMaster), host)
	conf.NextProtos = []string{"h2"}
	return tls.Client(conn, conf).HandshakeContext(ctx)
}
