//go:build linux

package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/testtier"
)

// Together, the labels of these drivers exceed the largest response if a list has them twice.
func TestSimPages_LongLabelsBreakNoCommand(t *testing.T) {
	testtier.Long(t)
	const drivers = 1050
	runTeam(t, 1, func(t *testing.T, x team) {
		bob := x.invite("add bob")
		submit := []string{"submit", "--deploy-mode", "cluster", "--detach"}
		for i := range model.MaxLabels - 2 {
			submit = append(submit, "--require", fmt.Sprintf("l%0255d=%0256d", i, i))
		}
		submit = append(submit, "--masters", x.addr, "--", "true")
		for range drivers {
			if code := execute(t.Context(), submit, withoutOutput(bob.s)); code != cmdutil.ExitOK {
				t.Fatalf("submit: exit code %d", code)
			}
		}
		x.want("status", 0, "and 1040 more (hearth job list --masters '"+x.addr+"')")
		if got := len(runJSON[api.JobsResponse](x.simCLI, "job", "list").Jobs); got != drivers {
			t.Errorf("job list has %d jobs, want %d", got, drivers)
		}
		waiting := runJSON[api.JobsResponse](x.simCLI, "job", "list", "--state", "waiting").Jobs
		if len(waiting) != drivers || waiting[drivers-1].Wait.Position != drivers {
			t.Errorf("job list --state waiting has %d jobs, want %d in order", len(waiting), drivers)
		}
		x.invite("add ann")
		x.want("user remove bob --yes", 0, "removed bob")
		if got := len(runJSON[api.JobsResponse](x.simCLI, "job", "list", "--all", "--limit", "0").Jobs); got != drivers {
			t.Errorf("job list --all has %d jobs, want %d", got, drivers)
		}
	})
}

func withoutOutput(s cmdutil.Streams) cmdutil.Streams {
	s.Out, s.Err = io.Discard, io.Discard
	return s
}

func TestSimPages_HTTP(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		m := s.c.AwaitLeader(time.Second)
		var want []string
		for range 3 {
			want = append(want, string(s.submitDriver(false, 99, 1, "sleep", "forever")))
		}
		var got []string
		for token, more := "", true; more; more = token != "" {
			var page api.JobsResponse
			if err := json.Unmarshal([]byte(s.httpGet(m, "/v1/jobs?page_size=2&state=waiting&page_token="+url.QueryEscape(token))), &page); err != nil {
				t.Fatal(err)
			}
			for _, job := range page.Jobs {
				got = append(got, string(job.ID))
			}
			token = page.NextPageToken
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		for path, hasNext := range map[string]bool{
			"/v1/jobs?page_size=2": true, "/v1/jobs?page_size=2&state=waiting": true, "/v1/jobs?page_size=3": false,
			"/v1/jobs?page_size=1&user=other": false, "/v1/jobs?page_size=1&state=running": false,
		} {
			var page api.JobsResponse
			if err := json.Unmarshal([]byte(s.httpGet(m, path)), &page); err != nil || (page.NextPageToken != "") != hasNext {
				t.Errorf("%s: got the token %q and %v, want a next page: %t", path, page.NextPageToken, err, hasNext)
			}
		}
	})
}

func TestSimUser_RemoveNeedsNoPreview(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		x.invite("add zoe").want("submit --detach -- true", 0)
		// The preview takes more round trips than fit into the timeout, and the removal takes fewer.
		x.c.Net.SetLinkLatency("operator", x.master.Host, 50*time.Millisecond)
		x.want("user remove zoe --timeout 600ms --dry-run", cmdutil.ExitTimeout, "not done within --timeout 600ms", "pass --yes")
		x.want("user remove zoe --timeout 600ms --yes", 0, "without a preview", "removed zoe")
		x.wantNoTrace("zoe")
	})
}
