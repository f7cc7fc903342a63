package explain

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/enumtest"
)

func TestSummary_FitsATableForEveryCode(t *testing.T) {
	for _, code := range enumtest.Values[api.WhyCode](t, "../../api") {
		huge := api.WhyReason{Code: code, Resource: strings.Repeat("x", 64), Need: 1 << 60, Have: 1 << 60, LeftMs: model.MaxRetryDelayMs - 1000}
		for _, r := range []api.WhyReason{{Code: code, Resource: api.ResourceCores}, huge} {
			for _, state := range []model.JobState{model.JobWaiting, model.JobRunning} {
				if got := summary(&api.Why{State: string(state)}, []api.WhyReason{r}); got == "" || utf8.RuneCountInString(got) > api.MaxWaitSummary {
					t.Errorf("%s: got %q, want 1 to %d characters", code, got, api.MaxWaitSummary)
				}
			}
		}
	}
}

func TestSummary_NamesTheAmount(t *testing.T) {
	for want, r := range map[string]api.WhyReason{
		"no worker has 64 cores":    {Code: api.WhyNeverFits, Resource: api.ResourceCores, Need: 64},
		"no worker is large enough": {Code: api.WhyNeverFits},
		"waiting for 16 GiB":        {Code: api.WhyBusy, Resource: api.ResourceMemory, Need: 16384},
		"retrying in 25s":           {Code: api.WhyBackoff, LeftMs: 24_001},
		"behind 1 job":              {Code: api.WhyAhead, Have: 1},
	} {
		if got := reasonSummary(&r); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWaits_AgreesWithTheExplanation(t *testing.T) {
	check := func(name string, s *state, id string, opt Options) {
		j, _ := s.Job(model.JobID(id))
		why, position := explain(t, s, id, opt), New(s, opt).Position(j.ID)
		if Waits(s, j) != why.Waiting || (position > 0) != why.Waiting || (why.Summary != "") != why.Waiting {
			t.Errorf("%s: Waits is %t at position %d, but the explanation is %+v", name, Waits(s, j), position, why)
		}
	}
	for _, tc := range cases {
		s := newState()
		id, opt := tc.build(s)
		check(tc.name, s, id, opt)
	}
	for _, tc := range sparkCases {
		s, a := sparkState()
		tc.change(s, a)
		check(tc.name, s, "a", Options{})
	}
}
