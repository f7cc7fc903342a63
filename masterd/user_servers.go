package masterd

import (
	"context"
	"net/http"

	"github.com/hearthd/hearth/masterd/userserver"
	"github.com/hearthd/hearth/security/limit"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/connect"
)

// ConnectConfig configures Spark Connect, which needs the Spark RPC port. The zero value turns it off.
type ConnectConfig struct {
	Port SparkPort
	// Servers applies to the servers that start while this master leads.
	Servers connect.Template
}

func (m *Master) wireUserServers() {
	m.userServers = userserver.New(userserver.Config{
		ServesConnect:     m.connectLis != nil,
		ServesHistory:     m.servesHistory(),
		Connect:           m.cfg.Spark.Connect.Servers,
		History:           m.cfg.Spark.History,
		ConnectNeedsToken: m.sparkSecured(),
		TLS:               m.deps.ServerTLS != nil,
	}, userserver.Deps{
		Addr: m.GRPCAddr(), View: m.fsm.View, Node: m.node, Leader: m.leader, Access: m.access,
		Source: m.webSource, Why: m.views.Why, Site: m.sparkSite,
		Client: m.localClient, Conn: m.conns.Get, Dial: m.deps.dial, Log: m.log,
	})
	m.views.Yield = m.userServers.Yield
	if m.connectLis == nil {
		return
	}
	m.connectProxy = connect.NewProxy(connect.Config{
		Listener:     m.connectLis,
		TLS:          tlsconf.Optional(m.deps.ServerTLS), // not HTTPTLS, because clients trust only the cluster's CA
		Cluster:      m.userServers.ConnectCluster(),
		Dial:         m.deps.dial,
		StartTimeout: m.cfg.Spark.Connect.Servers.StartTimeout,
		Limited:      m.limited,
		Log:          m.log.Named("connect"),
	})
}

// servesHistory reports whether this master starts History Servers. If viewers have credentials to protect,
// that needs the reverse proxy's own port.
func (m *Master) servesHistory() bool {
	enabled := m.cfg.Spark.RPC.Open && m.cfg.Spark.History.IdleTimeout > 0
	safeToView := m.cfg.SparkProxy.Open || !m.usersHaveCredentials()
	return enabled && safeToView
}

func (m *Master) sparkSite() connect.Site {
	return connect.Site{Masters: m.sparkMasters(), Workers: m.sparkWorkers(), Settings: m.fsm.View().Settings()}
}

func (m *Master) openConnect() error {
	if !m.cfg.Spark.Connect.Port.Open {
		return nil
	}
	l, err := m.listen(m.cfg.Spark.Connect.Port.Number)
	if err != nil {
		return err
	}
	m.connectLis = limit.Listen(l, limit.Port{
		Name:    "Spark Connect",
		Conns:   limit.OpenFiles() / connectShare,
		Timeout: connect.HandshakeTimeout,
		Observe: m.limited,
	})
	return nil
}

func (m *Master) closeConnect() error {
	if m.connectLis != nil {
		_ = m.connectLis.Close() // the proxy has usually closed it
	}
	return nil
}

// SparkConnectAddr is the advertised host:port for sc:// URLs, or empty if Spark Connect is off.
func (m *Master) SparkConnectAddr() string {
	if m.connectLis == nil {
		return ""
	}
	return m.cfg.advertised(m.connectLis)
}

// serveConnect runs the Spark Connect proxy until ctx is canceled.
func (m *Master) serveConnect(ctx context.Context) error {
	if m.connectLis == nil {
		<-ctx.Done()
		return nil
	}
	return m.connectProxy.Run(ctx)
}

// withThrift adds the address for BI tools to the web port, unless Spark Connect is off.
func (m *Master) withThrift(web http.Handler) http.Handler {
	if m.connectProxy == nil {
		return web
	}
	return m.connectProxy.WithThrift(web)
}
