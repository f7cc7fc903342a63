package client

import (
	"context"
	"slices"

	"github.com/hearthd/hearth/api"
)

// readPages follows the pages of a list until it has page.PageSize rows, or all rows if that is 0. It returns the
// last response with the rows of all pages. Each page is a read of its own, so it may come from another master.
//
// fn reads the page that page points to, which readPages advances. parts locates the rows and the token in a response.
func readPages[V, R any](
	ctx context.Context, c *Client, what string, page *api.Page, fn readFunc[V], parts func(*V) (*[]R, string),
) (V, error) {
	return followPages(page, func() (V, error) { return read(ctx, c, what, fn) }, parts)
}

// followPages is readPages with any way to read a page.
func followPages[V, R any](page *api.Page, next func() (V, error), parts func(*V) (*[]R, string)) (V, error) {
	var all []R
	limit := page.PageSize
	for {
		response, err := next()
		if err != nil {
			return response, err
		}
		rows, token := parts(&response)
		if all != nil {
			*rows = append(all, *rows...)
		}
		all = *rows
		enough := limit > 0 && len(all) >= limit
		if token == "" || enough {
			return response, nil
		}
		page.PageSize, page.PageToken = max(0, limit-len(all)), token
	}
}

// withoutRepeats keeps the last row with each ID. A job that terminates between two pages is listed as active, and
// then again as terminated.
func withoutRepeats[R any, ID comparable](rows []R, id func(*R) ID) []R {
	left := make(map[ID]int, len(rows))
	for i := range rows {
		left[id(&rows[i])]++
	}
	return slices.DeleteFunc(rows, func(row R) bool {
		left[id(&row)]--
		return left[id(&row)] > 0
	})
}
