package project

import (
	"cmp"
	"path"
	"slices"
)

// MaxUnaskedBytes limits the files of a project that the user has not included, because the whole archive is sent
// again after each edit.
const MaxUnaskedBytes = 250 << 20

// Oversized returns the largest paths that together bring a listing within MaxUnaskedBytes if the user includes or
// excludes them. It returns none if the listing is within that limit. The Size of a directory is that of its files.
//
// Including a directory also sends what Git ignores there. So for such a directory, the result names its entries.
func (r *Rules) Oversized(listing Listing) (paths []Entry) {
	hasIgnored := map[string]bool{}
	for _, name := range listing.LeftOut(Ignored, Downloaded) {
		for dir := path.Dir(path.Clean(name)); dir != "."; dir = path.Dir(dir) {
			hasIgnored[dir] = true
		}
	}
	sizes, total := map[string]int64{}, int64(0)
	for _, e := range listing {
		// A notebook is sent without the outputs that make it large.
		if e.LeftOut != "" || e.IsDir() || IsNotebook(e.Name) || r.isIncluded(e.Name) {
			continue
		}
		outermost := e.Name
		for dir := path.Dir(e.Name); dir != "." && !hasIgnored[dir]; dir = path.Dir(dir) {
			outermost = dir + "/"
		}
		sizes[outermost] += e.Size
		total += e.Size
	}
	for name, size := range sizes {
		paths = append(paths, Entry{Name: name, Size: size})
	}
	slices.SortFunc(paths, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(b.Size, a.Size), cmp.Compare(a.Name, b.Name))
	})
	needed := 0
	for ; total > MaxUnaskedBytes; needed++ {
		total -= paths[needed].Size
	}
	return paths[:needed]
}
