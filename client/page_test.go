package client

import (
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/api"
)

func TestFollowPages_StopsAtTheLimitOrTheEnd(t *testing.T) {
	type response struct {
		Rows []int
		Next string
	}
	all := []int{0, 1, 2, 3, 4}
	for limit, want := range map[int]response{0: {all, ""}, 1: {all[:1], "1"}, 3: {all[:3], "3"}, 9: {all, ""}} {
		page := api.Page{PageSize: limit}
		got, err := followPages(&page, func() (r response, _ error) {
			from, _ := strconv.Atoi(page.PageToken)
			for i := from; i < len(all); i++ {
				full := len(r.Rows) == 2 || len(r.Rows) == page.PageSize
				if full && i > from {
					return response{r.Rows, strconv.Itoa(i)}, nil
				}
				r.Rows = append(r.Rows, all[i])
			}
			return r, nil
		}, func(r *response) (*[]int, string) { return &r.Rows, r.Next })
		if err != nil || !cmp.Equal(got, want) {
			t.Errorf("limit %d: got %v and %v, want %v", limit, got, err, want)
		}
	}
}

func TestWithoutRepeats_KeepsTheLastRow(t *testing.T) {
	got := withoutRepeats([]string{"a runs", "b runs", "a ended"}, func(row *string) byte { return (*row)[0] })
	if want := []string{"b runs", "a ended"}; !cmp.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
