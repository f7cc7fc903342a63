package metrics

import (
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/security/limit"
)

// MaxScrapes limits concurrent scrapes.
const MaxScrapes = 4

// FastBuckets returns histogram buckets in seconds for operations that usually take milliseconds. They are few because
// each adds a series per method.
func FastBuckets() []float64 { return []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, 1} }

// NewRegistry returns a registry with Go runtime, process and build metrics. The global registry is
// not used, because tests run several daemons in one process.
func NewRegistry(daemon, build string) *prometheus.Registry {
	reg := prometheus.NewRegistry()
	reg.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "hearth_build_info", Help: "Always 1; the labels identify the daemon and its version.",
			ConstLabels: prometheus.Labels{"daemon": daemon, "version": build},
		}, func() float64 { return 1 }),
	)
	return reg
}

// Handler serves the metrics in reg.
func Handler(reg *prometheus.Registry) http.Handler {
	return promhttp.HandlerFor(reg, promhttp.HandlerOpts{MaxRequestsInFlight: MaxScrapes, Registry: nil})
}

// RegisterCertificate exports the validity period of the daemon's certificate.
func RegisterCertificate(reg *prometheus.Registry, validity func() (from, until time.Time)) {
	stamp := func(t time.Time) float64 {
		if t.IsZero() {
			return 0
		}
		return float64(t.Unix())
	}
	reg.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "hearth_tls_certificate_not_before_timestamp_seconds",
			Help: "Start of the local certificate's validity; 0 without TLS.",
		}, func() float64 { from, _ := validity(); return stamp(from) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "hearth_tls_certificate_not_after_timestamp_seconds",
			Help: "Expiry of the local certificate; 0 without TLS.",
		}, func() float64 { _, until := validity(); return stamp(until) }),
	)
}

// ObserveLimits returns an observer that counts refusals in reg, and logs one per limit and minute.
func ObserveLimits(reg *prometheus.Registry, log hclog.Logger) limit.Observer {
	refusals := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "hearth_limit_refusals_total",
		Help: "Requests refused and connections closed because a limit was reached.",
	}, []string{"limit"})
	reg.MustRegister(refusals)
	refusals.WithLabelValues("gRPC connections") // export the family before the first refusal
	var mu sync.Mutex
	logged := map[string]time.Time{}
	return func(name string, reason error) {
		refusals.WithLabelValues(name).Inc()
		mu.Lock()
		defer mu.Unlock()
		if time.Since(logged[name]) >= time.Minute {
			logged[name] = time.Now()
			log.Warn("limit reached", "err", reason)
		}
	}
}

// RPC records the rate, status and duration of served gRPC calls.
type RPC struct {
	calls   *prometheus.CounterVec
	seconds *prometheus.HistogramVec
}

// NewRPC registers the gRPC metrics with reg.
func NewRPC(reg *prometheus.Registry) *RPC {
	r := &RPC{
		calls: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "hearth_rpc_served_total", Help: "Completed gRPC calls, including streams.",
		}, []string{"method", "code"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "hearth_rpc_served_seconds", Help: "Duration of unary gRPC calls.", Buckets: FastBuckets(),
		}, []string{"method"}),
	}
	reg.MustRegister(r.calls, r.seconds)
	// Export both families before the first call.
	r.calls.WithLabelValues("Cluster/Status", "OK")
	r.seconds.WithLabelValues("Cluster/Status")
	return r
}

// Observe records one call. Pass it as rpc.ServerConfig.Observe.
func (r *RPC) Observe(c rpc.Served) {
	r.calls.WithLabelValues(c.Method, c.Code).Inc()
	if !c.Stream {
		r.seconds.WithLabelValues(c.Method).Observe(c.Took.Seconds())
	}
}
