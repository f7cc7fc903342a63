package api

import (
	"encoding/json"
	"fmt"

	"github.com/hearthd/hearth/model"
)

// Limits on one page of a list.
const (
	// MaxPageSize is the most rows, and the default.
	MaxPageSize = 1000
	// MaxPageBytes bounds the rows as compact JSON.
	MaxPageBytes = 1 << 20
)

// Page selects one page of a list. The response's NextPageToken is empty on the last page.
//
// A token is a position in the list's order, and is valid on every master. A row that exists from the first request
// to the last is on some page, whatever else is added or removed meanwhile.
type Page struct {
	// PageSize is the most rows to return. A master returns fewer if they exceed MaxPageSize or MaxPageBytes.
	// Package client follows pages until it has PageSize rows, or all rows if PageSize is 0.
	PageSize int
	// PageToken is the NextPageToken of the previous page, or empty for the first page.
	PageToken string
}

// Validate checks the size. Errors wrap ErrInvalid.
func (p Page) Validate() error {
	if p.PageSize < 0 {
		return fmt.Errorf("%w: page_size %d: must not be negative", model.ErrInvalid, p.PageSize)
	}
	return nil
}

// PageBudget counts rows against MaxPageBytes. The zero value is an empty page.
type PageBudget struct{ bytes int }

// Admit counts row and reports whether it fits. The first row always does, so that a reader makes progress.
func (b *PageBudget) Admit(row any) bool {
	first := b.bytes == 0
	data, _ := json.Marshal(row) // if a view cannot be encoded, writing the response reports it
	b.bytes += len(data)
	return first || b.bytes <= MaxPageBytes
}

// maxListedURL bounds a URL in a list that a submitter has chosen.
const maxListedURL = 1024

// Row returns v without the bulky fields that only the view of a single job has.
func (v JobView) Row() JobView {
	v.Require, v.Prefer, v.Sizing = nil, nil, ""
	stalled, hasStalled := model.StalledStream(v.Streams)
	v.Streams = nil
	if hasStalled {
		v.Streams = []model.Stream{stalled}
	}
	if len(v.UIURL) > maxListedURL {
		v.UIURL = ""
	}
	if v.Batch != nil {
		job := *v.Batch
		job.FailedIndexes, v.Batch = nil, &job
	}
	if v.Driver != nil {
		driver := *v.Driver
		driver.Command, v.Driver = nil, &driver
	}
	return v
}
