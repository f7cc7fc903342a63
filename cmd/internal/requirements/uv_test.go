package requirements

import (
	"os"
	"path/filepath"
	"testing"
)

func TestUV_PrefersThePythonThatTheUserHasChosen(t *testing.T) {
	dir := t.TempDir()
	const script = "#!/bin/sh\n[ \"$UV_PYTHON\" != 3.99 ] && printf %s \"${UV_PYTHON:-pinned}\""
	if err := os.WriteFile(filepath.Join(dir, "uv"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	for chosen, want := range map[string]string{"3.11": "3.11", "": "pinned", "3.99": "pinned"} { // only workers have 3.99
		if got, err := (&Reader{Python: chosen}).uv(t.Context(), dir, []string{"build"}); got != want {
			t.Errorf("--python %q: uv has used %q, %v; want %s", chosen, got, err, want)
		}
	}
}
