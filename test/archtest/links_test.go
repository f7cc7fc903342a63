package archtest

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// repositoryURL starts the links from docs to other files of the repository, which the site does not contain.
const repositoryURL = "https://github.com/hearthd/hearth/blob/main/"

func TestDocs_RelativeLinksResolve(t *testing.T) {
	code := regexp.MustCompile("(?s)```.*?```|`[^`\n]*`")
	link := regexp.MustCompile(`\]\(((?:` + repositoryURL + `)?[^):#]*)(?:#([^)]+))?\)`)
	links := 0
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == ".cache" || d.Name() == "trial" || path == "../../dist"):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".md"):
			return nil
		}
		text, err := os.ReadFile(path)
		for _, m := range link.FindAllSubmatch(code.ReplaceAll(text, nil), -1) {
			links++
			target := filepath.Join(filepath.Dir(path), cmp.Or(string(m[1]), d.Name()))
			if file, ok := strings.CutPrefix(string(m[1]), repositoryURL); ok {
				target = filepath.Join(root, file)
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s links to %s, which does not exist", path, m[1])
			} else if len(m[2]) > 0 && !slices.Contains(anchorsIn(t, target), string(m[2])) {
				t.Errorf("%s links to %s#%s, which is not a heading", path, m[1], m[2])
			}
		}
		return err
	})
	if err != nil || links == 0 {
		t.Fatalf("checked %d links: %v", links, err)
	}
}

var (
	headingLine = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\w -]`)
)

// anchorsIn returns the anchors that GitHub gives the headings of a Markdown file.
func anchorsIn(t *testing.T, path string) (anchors []string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range headingLine.FindAllStringSubmatch(string(text), -1) {
		anchors = append(anchors, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return anchors
}
