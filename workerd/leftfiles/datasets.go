//go:build linux

package leftfiles

import (
	"bufio"
	"errors"
	"io"
	"os"
	"path"
	"strings"

	"github.com/hearthd/hearth/api"
)

// maxDatasetsFileBytes exceeds maxRecordBytes, because the record may repeat a dataset for every write.
const maxDatasetsFileBytes = 64 << 20

// datasets is a set of root directories, relative to a process's directory.
type datasets map[string]bool

// readDatasets returns the entries of datasetsFile that have not been withdrawn. It skips invalid lines, and a last
// line that the JVM has not finished. It returns nothing if the record is too large, because the rest could withdraw
// any entry, and a client may replace a local dataset with one that is listed.
func readDatasets(dir *os.File) datasets {
	f, err := openOwn(dir, datasetsFile)
	if err != nil {
		return nil // only a Spark driver has the record
	}
	defer f.Close()
	limited := &io.LimitedReader{R: f, N: maxDatasetsFileBytes}
	lines := bufio.NewReaderSize(limited, 2*api.MaxFilePath)
	roots, rootBytes := datasets{}, 0
	for rootBytes <= maxRecordBytes && len(roots) <= maxFiles {
		line, err := lines.ReadSlice('\n')
		if errors.Is(err, io.EOF) && limited.N > 0 {
			return roots
		} else if err != nil {
			return nil
		}
		root := strings.TrimSuffix(string(line[1:]), "\n")
		switch {
		case line[0] == '+' && !roots[root] && api.CheckFilePath(root) == nil:
			roots[root] = true
			rootBytes += len(root)
		case line[0] == '-':
			delete(roots, root)
		}
	}
	return nil
}

// rootOf returns the outermost dataset that contains a file, or "".
func (d datasets) rootOf(name string) (root string) {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if d[dir] {
			root = dir
		}
	}
	return root
}

// nameFor returns the value of f.Dataset, which is in terms of f.Name rather than f.Path.
func (d datasets) nameFor(f api.JobFile) string {
	name := api.JobFile{Path: d.rootOf(f.Path)}.Name()
	if !strings.HasPrefix(f.Name(), name+"/") {
		return ""
	}
	return name
}
