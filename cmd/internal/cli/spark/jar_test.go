package spark

import (
	"archive/zip"
	"strings"
	"testing"

	"github.com/hearthd/hearth/cmd/internal/cli/clitest"
)

func TestSparkSubmit_RefusesAMainClassUnderBootInf(t *testing.T) {
	const flat, nested = "com/example/Sales.class", "BOOT-INF/classes/com/example/Sales.class"
	for _, tc := range []struct {
		flags   string
		entries []string
		refused bool
	}{
		{"--class com.example.Sales", []string{nested}, true},
		{"--class com.example.Sales", []string{flat}, false},
		{"--class com.example.Sales", []string{flat, nested}, false},
		{"--class org.springframework.boot.loader.JarLauncher", []string{nested}, false},
		{"--name from-manifest", []string{nested}, false},
	} {
		var jar strings.Builder
		w := zip.NewWriter(&jar)
		for _, name := range tc.entries {
			if _, err := w.Create(name); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		clitest.ChdirWith(t, map[string]string{"sales.jar": jar.String()})
		_, _, _, err := tryParseSpark(t, tc.flags+" sales.jar")
		advises := err != nil && strings.Contains(err.Error(), "Shade plugin")
		if tc.refused && !advises {
			t.Errorf("%s with %q: got %v, want the advice to use Shade", tc.flags, tc.entries, err)
		}
		if !tc.refused && err != nil {
			t.Errorf("%s with %q: got %v, want no error", tc.flags, tc.entries, err)
		}
	}
}
