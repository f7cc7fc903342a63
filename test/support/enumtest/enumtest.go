package enumtest

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"testing"
)

// Values returns the non-empty constants of type T. It reads them from the source files in dir, so a
// new constant cannot be forgotten.
func Values[T ~string](t testing.TB, dir string) []T {
	t.Helper()
	name := reflect.TypeFor[T]().Name()
	constant := regexp.MustCompile(`(?m)^\t\w+ +` + name + ` = "([^"]+)"`)
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var out []T
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range constant.FindAllSubmatch(text, -1) {
			out = append(out, T(m[1]))
		}
	}
	if len(out) == 0 {
		t.Fatalf("no constants of type %s in %s", name, dir)
	}
	return out
}
