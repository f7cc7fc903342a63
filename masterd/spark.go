package masterd

import (
	"context"
	"crypto/tls"
	"errors"
	"net"

	"golang.org/x/sys/unix"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/masterd/acl"
	"github.com/hearthd/hearth/masterd/endpoint"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/connect"
	"github.com/hearthd/hearth/spark/gateway"
	"github.com/hearthd/hearth/spark/rest"
	"github.com/hearthd/hearth/spark/sizing"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/spark/submit"
	"github.com/hearthd/hearth/web/httpserver"
)

// SparkConfig configures the Spark gateway. The zero value opens no ports.
type SparkConfig struct {
	RPC SparkPort
	// REST is the port of the REST submission API. It is open only if RPC is.
	REST SparkPort
	// Secret, if it is set, makes drivers authenticate. Users' secrets are derived from it. Unless tokens
	// are required, it is also Standalone's shared spark.authenticate.secret.
	Secret model.Secret
	// TLS, if not nil, makes Spark RPC use TLS.
	TLS     *tls.Config
	Connect ConnectConfig
	// History applies to the History Servers that start while this master leads. The zero value starts none.
	History connect.HistoryTemplate
}

// SparkPort is an optional port.
type SparkPort struct {
	Open   bool
	Number int // 0 selects an ephemeral port
	// Fallback selects an ephemeral port if Number is in use, so that several masters can share a
	// host without further flags.
	Fallback bool
}

// pinned returns p with the port of its listener, which may be nil.
func (p SparkPort) pinned(l net.Listener) SparkPort {
	if l != nil {
		p.Number = gateway.AddressOf(l.Addr().String()).Port
	}
	return p
}

func (m *Master) openSparkListeners() (err error) {
	m.sparkLis, err = m.listenSpark(m.cfg.Spark.RPC, "--spark-port", "Spark RPC", sparkShare)
	if m.sparkLis == nil {
		return err
	}
	m.sparkHost = sparkconf.URLHost(context.Background(), net.DefaultResolver.LookupNetIP, m.cfg.Advertise, m.cfg.Bind)
	m.restLis, err = m.listenSpark(m.cfg.Spark.REST, "--spark-rest-port", "Spark REST", restShare)
	if err != nil {
		return errors.Join(err, m.sparkLis.Close())
	}
	return nil
}

// listenSpark returns nil if the port is closed.
func (m *Master) listenSpark(p SparkPort, option, name string, share int) (net.Listener, error) {
	if !p.Open {
		return nil, nil
	}
	l, err := m.listenLimited(p.Number, name, share)
	if p.Fallback && errors.Is(err, unix.EADDRINUSE) {
		l, err = m.listenLimited(0, name, share)
		if err == nil {
			m.log.Warn("default Spark port is in use; listening on a random port (set "+option+" to choose one)",
				"default", p.Number, "addr", m.cfg.advertised(l))
		}
	}
	return l, err
}

func (m *Master) closeSparkListeners() error {
	for _, l := range []net.Listener{m.sparkLis, m.restLis} {
		if l != nil {
			_ = l.Close() // the gateway has usually closed it
		}
	}
	return nil
}

// SparkAddr is the advertised host:port for spark:// URLs, or empty if that port is closed.
func (m *Master) SparkAddr() string { return m.sparkAddrOf(m.sparkLis) }

// SparkRESTAddr is the advertised host:port of the REST submission API, or empty if it is closed.
func (m *Master) SparkRESTAddr() string { return m.sparkAddrOf(m.restLis) }

func (m *Master) sparkAddrOf(l net.Listener) string {
	if l == nil {
		return ""
	}
	_, port, _ := net.SplitHostPort(l.Addr().String()) // the address of a TCP listener has a port
	return net.JoinHostPort(m.sparkHost, port)
}

// serveSpark runs the Spark gateway until ctx is canceled.
func (m *Master) serveSpark(ctx context.Context) error {
	if m.sparkLis == nil {
		<-ctx.Done()
		return nil
	}
	return gateway.New(gateway.Config{
		Listener: m.sparkLis, Address: gateway.AddressOf(m.SparkAddr()),
		WebUIURL: m.webURL(), ProxiesUIs: m.cfg.SparkProxy.Open,
		Secrets: m.access, TLS: m.cfg.Spark.TLS, ClusterTLS: m.deps.ServerTLS != nil,
		Dial: m.deps.dial, Connect: m.localClient, Log: m.log.Named("spark"),
		Drivers: m.sparkDrivers(m.cfg.TokensRequired), REST: m.sparkREST(), Limited: m.limited,
		Apps: func() []*model.Job { return endpoint.SparkApps(m.fsm.View()) },
		App:  func(id model.JobID) (*model.Job, bool) { return m.fsm.View().Job(id) },
		Site: func(t model.Tenant) sizing.Site { return endpoint.SizingSite(m.fsm.View(), t) },

		TimeZone:    func() string { return m.fsm.View().Settings().TimeZone },
		ChoosesSize: func() bool { return endpoint.ChoosesExecutorSize(m.fsm.View()) },
	}).Run(ctx)
}

// sparkREST chooses the handlers of the REST submission API, for its own port and for the Spark RPC port.
func (m *Master) sparkREST() (r gateway.REST) {
	turns := limit.NewQueue("Spark REST requests", m.limited)
	if m.sparkSecured() {
		r.OnRPCPort = rest.Handler{Service: m.sparkDrivers(true), BySubmissionID: true, Turns: turns}
	}
	if m.restLis == nil {
		return r
	}
	// REST has no client certificates, so with TLS the caller needs a token or its own Spark secret.
	needsToken := m.usersHaveCredentials()
	knowsLeader := func() bool {
		leader, _ := m.node.Leader()
		return leader != ""
	}
	r.Listener = m.restLis
	r.Handler = rest.Handler{
		Service: m.sparkDrivers(needsToken), User: m.access.RESTUser, Ready: knowsLeader, Turns: turns,
	}
	if !needsToken {
		r.Handler = httpserver.RequireLocalHost(r.Handler, m.cfg.Advertise)
	}
	// Anonymous requests must not bypass Spark's own authentication on the RPC port.
	if needsToken || !m.sparkSecured() {
		r.OnRPCPort = r.Handler
	}
	if m.deps.ServerTLS != nil {
		r.TLS = tlsconf.Optional(m.deps.ServerTLS)
	}
	return r
}

// sparkSecured reports whether Spark's clients need any credential.
func (m *Master) sparkSecured() bool {
	return m.usersHaveCredentials() || m.cfg.Spark.Secret != "" || m.cfg.Spark.TLS != nil
}

func (m *Master) sparkDrivers(needsToken bool) submit.Service {
	return submit.Service{
		Connect: func(token model.Secret, user string) (submit.Cluster, error) {
			return m.localClient(token, user)
		},
		TokenRequired: needsToken,
		Secured:       m.sparkSecured(),
		Masters:       m.sparkMasters,
		Workers:       m.sparkWorkers,
		Defaults:      func() map[string]string { return m.fsm.View().Settings().SparkDefaults },
		WorkerAddr: func(id model.WorkerID) string {
			if w, ok := m.fsm.View().Worker(id); ok {
				return w.Offer.GRPCAddr
			}
			return ""
		},
	}
}

func (m *Master) sparkWorkers() release.Workers { return endpoint.SparkWorkers(m.fsm.View()) }

func (m *Master) sparkMasters() []string {
	return endpoint.SparkMasters(m.fsm.View(), m.ID(), m.SparkAddr())
}

// localClient returns a client that finds the leader through this master, and calls it for a Spark
// client with the given token or, without one, the unverified name user.
func (m *Master) localClient(token model.Secret, user string) (*client.Client, error) {
	if err := acl.CheckSparkToken(token); err != nil {
		return nil, err
	}
	return client.New(client.Config{
		Masters: []string{m.GRPCAddr()}, TLS: m.deps.ClientTLS, Dialer: m.dialSelfDirectly,
		Gateway: true, Token: token, Principal: user,
	})
}

// initialSparkDefaults returns the Spark defaults of a new cluster.
func (c Config) initialSparkDefaults() map[string]string {
	if !c.InitialGCM {
		return nil
	}
	return map[string]string{sparkconf.Cipher: "AES/GCM/NoPadding", sparkconf.AuthEngineVersion: "2"}
}
