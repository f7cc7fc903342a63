package web

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// large has 5,000 workers and 10,000 applications.
func large() *fakeSource {
	s := newFake()
	s.snap.Cluster.Workers, s.snap.Cluster.Jobs = nil, nil
	for i := range 5000 {
		s.snap.Cluster.Workers = append(s.snap.Cluster.Workers,
			fakeWorker(model.WorkerID(fmt.Sprintf("worker-%06d", i)), fmt.Sprint("node-", i), model.WorkerAlive, ""))
	}
	for i := range 10_000 {
		s.snap.Cluster.Jobs = append(s.snap.Cluster.Jobs, fakeApp(i, fmt.Sprint("app ", i), model.JobRunning, "", ""))
	}
	return s
}

func BenchmarkPage_LargeCluster(b *testing.B) {
	h := handlerOf(large())
	for _, target := range []string{"/", "/workers?sort=-cores", "/jobs?sort=-cores", "/v1/workers?rows=100", "/v1/cluster"} {
		b.Run(target, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if w := request(h, http.MethodGet, target); w.Code != http.StatusOK {
					b.Fatal(w.Code)
				}
			}
		})
	}
}

func BenchmarkOverview_User(b *testing.B) {
	s := large()
	for range 4 {
		s.snap.Cluster.Jobs = append(s.snap.Cluster.Jobs, s.snap.Cluster.Jobs[:10_000]...)
	}
	h := handlerOf(s, func(c *Config) { c.Gate = readerGate{who: api.Reader{Principal: "ada", Role: model.RoleSubmitter}} })
	request(h, http.MethodGet, "/")
	b.ReportAllocs()
	for b.Loop() {
		request(h, http.MethodGet, "/")
	}
}
