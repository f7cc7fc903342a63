//go:build linux

package testcluster_test

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	apiv1 "github.com/hearthd/hearth/proto/api/v1"
	"github.com/hearthd/hearth/test/testcluster"
)

// callAPI sends "METHOD PATH" to a master's HTTP API, and returns the body of a response with the given status.
func callAPI(t *testing.T, c *testcluster.Cluster, m *testcluster.Master, token, target, body string, status int) string {
	t.Helper()
	method, path, _ := strings.Cut(target, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+m.HTTPAddr()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return c.Net.Host("client").Dial(ctx, addr)
	}}
	resp, err := (&http.Client{Transport: transport, Timeout: 20 * time.Second}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		t.Fatalf("%s: got status %d, %s, %v; want status %d", target, resp.StatusCode, text, err, status)
	}
	return string(text)
}

func TestSimHTTP_SubmitsAndKillsDriverAsItsOwner(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.Tune = openSparkPorts
		c.StartMasters(3)
		standbys := c.Masters(c.Settled(20 * time.Second))
		ann, bob := submitterToken(t, c.Client(), "ann"), submitterToken(t, c.Client(), "bob")
		const body = `{"spark": {"resource": "file:/etl.py"}, "request_id": "once"}`
		first := callAPI(t, c, standbys[0], ann, "POST /v1/jobs", body, http.StatusOK)
		if again := callAPI(t, c, standbys[1], ann, "POST /v1/jobs", body, http.StatusOK); again != first {
			t.Errorf("the retry got %s, want %s", again, first)
		}
		var ref apiv1.JobRef
		if err := json.Unmarshal([]byte(first), &ref); err != nil {
			t.Fatal(err)
		}
		path := "/v1/jobs/" + ref.GetId()
		callAPI(t, c, standbys[1], bob, "POST "+path+"/kill", "", http.StatusForbidden)
		callAPI(t, c, standbys[1], ann, "POST "+path+"/kill", "", http.StatusOK)
		got := callAPI(t, c, standbys[1], ann, "GET "+path, "", http.StatusOK)
		if !strings.Contains(got, `"state": "KILLED"`) || !strings.Contains(got, `"user": "ann"`) {
			t.Errorf("got %s, want ann's KILLED driver", got)
		}

		// Following the output waits for the first attempt. Simulated processes have no log files.
		if err := json.Unmarshal([]byte(callAPI(t, c, standbys[0], ann, "POST /v1/jobs",
			`{"command": ["sleep", "1"], "memory": "64m", "deploy_mode": "cluster"}`, http.StatusOK)), &ref); err != nil {
			t.Fatal(err)
		}
		c.StartWorkers(1)
		got = callAPI(t, c, standbys[0], ann, "GET /v1/logs/"+ref.GetId()+"/1/stdout?follow=true", "", http.StatusNotFound)
		if !strings.Contains(got, "from worker") {
			t.Errorf("got %s, want the response of the driver's worker", got)
		}
	})
}
