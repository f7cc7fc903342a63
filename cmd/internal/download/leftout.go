package download

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/model"
)

// LeftOut lists the files and directories of the user's project that a job did not get. If the job has written one of
// them, it began with nothing, so its version lacks the user's data.
type LeftOut []string

// ReadLeftOut returns what the project of a process lacks, or nothing if the process has no project.
func ReadLeftOut(ctx context.Context, c Source, process model.ExecutorRef) (LeftOut, error) {
	for _, dir := range []string{".", api.ExecutorProjectDir} {
		name := path.Join(dir, projectzip.LeftOutFile)
		files, err := List(ctx, c, process, name)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(files, func(f File) bool { return f.Path == name })
		if i < 0 {
			continue
		}
		if files[i].Size > api.MaxFileList {
			return nil, fmt.Errorf("%s of %s is too large", name, process)
		}
		var text strings.Builder
		r := receiver{source: c}
		if err := r.receive(ctx, files[i], nil, &text); err != nil {
			return nil, err
		}
		// The default catalog's tables are never sent. The list lacks them, because a job starts with an empty catalog.
		list := LeftOut{"spark-warehouse"}
		for line := range strings.SplitSeq(text.String(), "\n") {
			list = append(list, path.Clean(strings.TrimSuffix(line, "/"+projectzip.Unlisted)))
		}
		return list, nil
	}
	return nil, nil
}

// NotSent returns the LeftOut of a job without a project, which was sent none of its datasets.
func NotSent(files []File) (list LeftOut) {
	for _, f := range files {
		if f.Dataset != "" {
			list = append(list, f.Dataset)
		}
	}
	return slices.Compact(list)
}

// overlaps reports whether a file or dataset is, contains or lies within a path of the list.
func (l LeftOut) overlaps(name string) bool {
	return slices.ContainsFunc(l, func(entry string) bool {
		return entry == name || strings.HasPrefix(entry, name+"/") || strings.HasPrefix(name, entry+"/")
	})
}
