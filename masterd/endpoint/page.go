package endpoint

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// list turns records of type R into pages of rows of type V.
type list[R, V any] struct {
	// name keeps the tokens of different lists apart.
	name string
	// from iterates over the records in the order of the list, with their keys. It starts at a key, which may be
	// any string, or at the beginning if the key is empty.
	from func(key string) iter.Seq2[string, R]
	// matches is the filter of the request. nil matches every record.
	matches func(R) bool
	row     func(R) V
}

// page returns the rows that p selects, and the token of the next page if there is one. That token holds the key
// of the first row that is left out. It builds at most one row that it does not return.
func (l list[R, V]) page(p api.Page) (rows []V, nextToken string, err error) {
	if err := p.Validate(); err != nil {
		return nil, "", err
	}
	from, err := keyOfToken(l.name, p.PageToken)
	if err != nil {
		return nil, "", err
	}
	size := min(cmp.Or(p.PageSize, api.MaxPageSize), api.MaxPageSize)
	rows = []V{}
	var budget api.PageBudget
	for key, record := range l.from(from) {
		if l.matches != nil && !l.matches(record) {
			continue
		}
		row := l.row(record)
		if len(rows) == size || !budget.Admit(&row) {
			return rows, base64.RawURLEncoding.EncodeToString([]byte(l.name + ":" + key)), nil
		}
		rows = append(rows, row)
	}
	return rows, "", nil
}

// keyOfToken returns the key in a token of the named list, or "" for an empty token.
func keyOfToken(name, token string) (string, error) {
	if token == "" {
		return "", nil
	}
	data, err := base64.RawURLEncoding.DecodeString(token)
	key, sameList := strings.CutPrefix(string(data), name+":")
	if err != nil || !sameList {
		return "", fmt.Errorf("%w: page_token %.64q: must be the next_page_token of an earlier page of %s; "+
			"omit it to start again", model.ErrInvalid, token, name)
	}
	return key, nil
}

// inKeyOrder is list.from for records that have no index.
func inKeyOrder[R any](records map[string]R) func(string) iter.Seq2[string, R] {
	return func(from string) iter.Seq2[string, R] {
		return func(yield func(string, R) bool) {
			for _, key := range slices.Sorted(maps.Keys(records)) {
				if key >= from && !yield(key, records[key]) {
					return
				}
			}
		}
	}
}

// passes reports whether value passes a filter. An empty filter matches everything.
func passes[T ~string](filter, value T) bool { return filter == "" || filter == value }
