package web

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/api"
)

// query holds the q, state, sort, page and rows parameters of a list. Invalid values are ignored.
type query struct {
	Text  string // lower case
	State string // upper case
	Sort  string // column name; a "-" prefix sorts in descending order
	Page  int    // from 1
	Rows  int

	path   string
	values url.Values
	trail  string // see tokenPager
}

// readQuery parses the parameters of a list. Links to other pages also keep the parameters in more.
func readQuery(r *http.Request, more ...string) query {
	v := r.URL.Query()
	q := query{
		Text:  strings.ToLower(trim(v.Get("q"), maxQuery)),
		State: strings.ToUpper(trim(v.Get("state"), maxQuery)),
		Sort:  trim(v.Get("sort"), maxQuery),
		Page:  1, Rows: PageRows, path: r.URL.Path, values: url.Values{}, trail: v.Get("trail"),
	}
	if n, err := strconv.Atoi(v.Get("page")); err == nil && n > 1 {
		q.Page = n
	}
	if n, err := strconv.Atoi(v.Get("rows")); err == nil && n > 0 {
		q.Rows = min(n, MaxPageRows)
	}
	for _, name := range append(more, "q", "state", "sort", "rows") {
		if text := trim(v.Get(name), maxQuery); text != "" {
			q.values.Set(name, text)
		}
	}
	return q
}

func trim(s string, limit int) string {
	s = strings.TrimSpace(s)
	if len(s) > limit {
		s = strings.ToValidUTF8(s[:limit], "")
	}
	return s
}

// with returns the list's URL with one parameter changed, or removed if value is empty.
func (q query) with(name, value string) string {
	v := url.Values{}
	maps.Copy(v, q.values)
	if value == "" {
		v.Del(name)
	} else {
		v.Set(name, value)
	}
	if len(v) == 0 {
		return q.path
	}
	return q.path + "?" + v.Encode()
}

// tokenPager has the position and the links of a list that the Source divides into pages. A URL is empty if there is
// no such page.
type tokenPager struct {
	PageNumber        int // from 1; 0 if there is only one page, or if the URL does not say
	First, Prev, Next string
}

// tokenPager returns the pager of the page with token. Tokens lead only forward, so each link carries those of the
// pages before its own in the parameter trail, the nearest first.
func (q query) tokenPager(token, nextToken string) (p tokenPager) {
	link := func(number int, token, trail string) string {
		other := query{path: q.path, values: maps.Clone(q.values)}
		if number > 1 {
			other.values.Set("page", strconv.Itoa(number))
		}
		if number > 1 && trail != "" {
			other.values.Set("trail", trail)
		}
		return other.with("page_token", token)
	}
	trail := ""
	switch {
	case token == "" && nextToken != "":
		p.PageNumber = 1
	case token != "" && q.Page > 1:
		p.PageNumber, trail = q.Page, q.trail
	}
	if token != "" {
		p.First = link(1, "", "")
	}
	if p.PageNumber == 2 {
		p.Prev = p.First
	} else if trail != "" {
		previous, earlier, _ := strings.Cut(trail, ".")
		p.Prev = link(p.PageNumber-1, previous, earlier)
	}
	if nextToken != "" {
		trail = strings.Trim(token+"."+trail, ".")
		if len(trail) > maxTrailBytes {
			trail = trail[:max(0, strings.LastIndexByte(trail[:maxTrailBytes], '.'))]
		}
		p.Next = link(p.PageNumber+1, nextToken, trail)
	}
	return p
}

// User returns the parameter user, if the list has it.
func (q query) User() string { return q.values.Get("user") }

// By returns the URL that sorts by column, or reverses the order if it is already sorted by it. A column with
// the prefix "-" starts in descending order.
func (q query) By(column string) string {
	if q.Sort != column {
		return q.with("sort", column)
	}
	if name, descending := strings.CutPrefix(column, "-"); descending {
		return q.with("sort", name)
	}
	return q.with("sort", "-"+column)
}

// Arrow returns the column's aria-sort value, or "" if the list is not sorted by it.
func (q query) Arrow(column string) string {
	column = strings.TrimPrefix(column, "-")
	switch q.Sort {
	case column:
		return "ascending"
	case "-" + column:
		return "descending"
	}
	return ""
}

// table is one page of a list.
type table[T any] struct {
	Rows    []T
	Total   int // rows before filtering
	Matches int // rows after filtering
	First   int // one-based index of the first row; 0 if empty
	Last    int
	Prev    string // URL; empty on the first page
	Next    string
	Query   query
}

// page filters, sorts and paginates list without modifying it.
func page[T any](
	list []T, q query, state func(*T) string, texts func(*T) []string, columns map[string]func(a, b *T) int,
) table[T] {
	matches := make([]*T, 0, len(list))
	for i := range list {
		if q.matches(state(&list[i]), func() []string { return texts(&list[i]) }) {
			matches = append(matches, &list[i])
		}
	}
	if order, ok := columns[strings.TrimPrefix(q.Sort, "-")]; ok {
		down := strings.HasPrefix(q.Sort, "-")
		slices.SortStableFunc(matches, func(a, b *T) int {
			if down {
				a, b = b, a
			}
			return order(a, b)
		})
	}
	t := table[T]{Total: len(list), Matches: len(matches), Query: q}
	pages := max(1, (len(matches)+q.Rows-1)/q.Rows)
	at := min(q.Page, pages)
	from := (at - 1) * q.Rows
	to := min(from+q.Rows, len(matches))
	t.Rows = make([]T, 0, to-from)
	for _, m := range matches[from:to] {
		t.Rows = append(t.Rows, *m)
	}
	if to > from {
		t.First, t.Last = from+1, to
	}
	if at > 1 {
		t.Prev = q.with("page", strconv.Itoa(at-1))
	}
	if at < pages {
		t.Next = q.with("page", strconv.Itoa(at+1))
	}
	return t
}

func (q query) matches(state string, texts func() []string) bool {
	if q.State != "" && q.State != state {
		return false
	}
	if q.Text == "" {
		return true
	}
	return slices.ContainsFunc(texts(), func(s string) bool { return strings.Contains(strings.ToLower(s), q.Text) })
}

// compareNames orders names as a dictionary does, in which capitals do not come first.
func compareNames(a, b string) int {
	return cmp.Or(cmp.Compare(strings.ToLower(a), strings.ToLower(b)), cmp.Compare(a, b))
}

func workerPage(list []api.WorkerView, q query) table[api.WorkerView] {
	type W = api.WorkerView
	return page(
		list, q,
		func(w *W) string { return string(w.State) },
		func(w *W) []string {
			return []string{string(w.ID), w.Name, w.Hostname, w.GRPCAddr, workerNote(*w), fieldText(w.Labels)}
		},
		map[string]func(a, b *W) int{
			"host": func(a, b *W) int {
				return cmp.Or(compareNames(a.Name, b.Name), compareNames(a.Hostname, b.Hostname))
			},
			"state":     func(a, b *W) int { return cmp.Compare(a.State, b.State) },
			"cores":     func(a, b *W) int { return cmp.Compare(a.CoresAllocated, b.CoresAllocated) },
			"cpu":       func(a, b *W) int { return compareUsed(a.Used.Cores, b.Used.Cores) },
			"memory":    func(a, b *W) int { return compareUsed(a.Used.MemoryMiB, b.Used.MemoryMiB) },
			"disk":      func(a, b *W) int { return compareUsed(a.Used.DiskMiB, b.Used.DiskMiB) },
			"executors": func(a, b *W) int { return cmp.Compare(a.Executors, b.Executors) },
		},
	)
}

func executorPage(list []api.ExecutorView, q query) table[api.ExecutorView] {
	type E = api.ExecutorView
	return page(
		list, q,
		func(e *E) string { return e.ShownState() },
		func(e *E) []string {
			return []string{string(e.Job), e.WorkerName, string(e.Worker), e.Reason, string(e.Cause)}
		},
		map[string]func(a, b *E) int{
			"executor": func(a, b *E) int { return cmp.Compare(a.ID, b.ID) },
			"index":    func(a, b *E) int { return cmp.Compare(a.JobIndex, b.JobIndex) },
			"state":    func(a, b *E) int { return cmp.Compare(a.ShownState(), b.ShownState()) },
			"worker": func(a, b *E) int {
				return cmp.Or(cmp.Compare(a.WorkerName, b.WorkerName), cmp.Compare(a.Worker, b.Worker))
			},
			"cores": func(a, b *E) int { return compareUsed(processCoresOf(a), processCoresOf(b)) },
			"memory": func(a, b *E) int {
				return cmp.Or(compareUsed(a.Used.MemoryMiB, b.Used.MemoryMiB), cmp.Compare(a.MaxRSSMiB, b.MaxRSSMiB))
			},
			"disk":   func(a, b *E) int { return compareUsed(a.Used.DiskMiB, b.Used.DiskMiB) },
			"placed": func(a, b *E) int { return cmp.Compare(a.PlacedAt, b.PlacedAt) },
		},
	)
}
