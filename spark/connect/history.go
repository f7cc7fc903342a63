package connect

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"time"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/guard"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/submit"
)

const (
	// historyKeepAlive is shorter than the time after which Jetty closes an idle connection.
	historyKeepAlive = 20 * time.Second
	// browserConns is the number of requests that a browser makes in parallel.
	browserConns = 6
)

// HistoryTemplate holds the operator's settings for History Servers. Each shows one application, so that the
// right to read it opens no other. See docs/internals/adr/0036-history-servers.md.
type HistoryTemplate struct {
	HeapMiB int64 // 0 means Spark's default
	// IdleTimeout is how long a server runs without a request.
	IdleTimeout time.Duration
}

// Spec returns the driver that runs the History Server of rec, which must have an event log. It takes no
// property, file or secret from the application. It returns model.ErrUnavailable if no worker has Spark.
func (t HistoryTemplate) Spec(rec *model.HistoryRecord, site Site) (model.JobSpec, error) {
	offered := site.Workers.Matching(map[string]string{model.SparkLabelAny: model.SparkLabelValue})
	if len(offered) == 0 {
		return model.JobSpec{}, fmt.Errorf("%w: no worker in service has Spark", model.ErrUnavailable)
	}
	version, queue := rec.EventLog.Release, rec.Queue
	if !slices.Contains(offered, version) {
		version = slices.MaxFunc(offered, release.Compare) // Spark reads the logs of older releases
	}
	if !site.Settings.HasQueue(queue) {
		queue = queueOf(rec.Principal, site.Settings)
	}
	args := []string{string(rec.ID), milliseconds(t.IdleTimeout)}
	if !rec.EventLog.Archived() {
		args = append(args, rec.EventLog.Dir)
	}
	defaults := maps.Clone(site.Settings.SparkDefaults)
	maps.DeleteFunc(defaults, func(name, _ string) bool { return !historyDefault.MatchString(name) })
	spec, err := submit.Request{
		MainClass: jvm.HistoryUI, Args: args, User: rec.User,
		Properties: map[string]string{
			"spark.app.name":                  "History Server of " + string(rec.ID),
			"spark.driver.memory":             fmt.Sprintf("%dm", cmp.Or(t.HeapMiB, 1<<10)),
			"spark.driver.defaultJavaOptions": "-XX:+ExitOnOutOfMemoryError",
			"spark.eventLog.enabled":          "false",
			submit.VersionProperty:            version,
			submit.QueueProperty:              queue,
			submit.MaxRuntimeProperty:         "24h", // ends one that hangs
		},
	}.WithDefaults(defaults).Spec(site.Masters)
	spec.ExecutorProfile, spec.ExecutorRequire = model.Profile{}, nil
	return spec, err
}

// historyDefault matches the cluster's defaults that a History Server needs to read a log.
var historyDefault = regexp.MustCompile(`^spark\.(hadoop\.|history\.|driver\.extraClassPath$)`)

var historyPortLine = regexp.MustCompile(`The History Server listens on port (\d{1,5})\n`)

// HistoryPort returns the port that a History Server has written to its stdout, or "" while it is starting.
// Unlike a Connect server, it registers no application that could announce it.
func HistoryPort(stdout []byte) string {
	if m := historyPortLine.FindSubmatch(stdout); m != nil {
		return string(m[1])
	}
	return ""
}

// HistoryClient sends HTTP requests to one attempt of a History Server. It is safe for concurrent use.
type HistoryClient struct {
	transport *http.Transport
	token     string
}

// NewHistoryClient returns a client for the server's Addr and Secret. If secure is set, it uses TLS and verifies
// the attempt's key.
func NewHistoryClient(s Server, secure bool, dial func(context.Context, string) (net.Conn, error)) *HistoryClient {
	return &HistoryClient{token: guard.ServerToken(s.Secret), transport: &http.Transport{
		IdleConnTimeout: historyKeepAlive, MaxIdleConnsPerHost: browserConns, DisableCompression: true,
		MaxResponseHeaderBytes: maxHeaderBytes,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			conn, err := dial(ctx, s.Addr)
			if err == nil && secure {
				conn = tls.Client(conn, tlsconf.ToDriver(s.Secret.Reveal()))
			}
			return conn, err
		},
	}}
}

// RoundTrip sends r with the server's token. The URL must have the scheme http, and its host is not dialed.
func (c *HistoryClient) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+c.token)
	return c.transport.RoundTrip(r)
}

// Idle returns the time since the server's last request from any master.
func (c *HistoryClient) Idle(ctx context.Context) (time.Duration, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://history/", http.NoBody)
	if err != nil {
		return 0, err
	}
	r.Header.Set("Hearth-Heartbeat", "true")
	resp, err := c.RoundTrip(r)
	if err != nil {
		return 0, err
	}
	return activityOf(resp.Header).Idle, resp.Body.Close()
}

// Close closes the idle connections.
func (c *HistoryClient) Close() { c.transport.CloseIdleConnections() }
