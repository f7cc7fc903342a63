package config

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const referencePath = "../docs/reference/configuration.md"

// The reference page is generated from the key table. Set UPDATE=1 to regenerate it.
func TestReference_IsCurrent(t *testing.T) {
	want := reference(t)
	if os.Getenv("UPDATE") != "" {
		if err := os.WriteFile(referencePath, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(referencePath)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("%s is not current, run make golden (-want +got):\n%s", referencePath, diff)
	}
}

// reference renders the introduction and one table per kind of process. A shared key is described once.
func reference(t *testing.T) string {
	t.Helper()
	head, err := os.ReadFile("testdata/reference-head.md.in")
	if err != nil {
		t.Fatal(err)
	}
	m, w, c := DefaultMaster(), DefaultWorker(), ClientConfig{}
	var b strings.Builder
	b.Write(head)
	for _, kind := range []struct {
		title string
		keys  []key
	}{
		{"`hearth master`", masterKeys(&m)},
		{"`hearth worker`", workerKeys(&w)},
		{"Client commands", clientKeys(&c)},
	} {
		fmt.Fprintf(&b, "\n## %s\n\n| Key | Flag | Default | Description |\n| --- | --- | --- | --- |\n", kind.title)
		var shared []string
		for _, k := range kind.keys {
			row := fmt.Sprintf("| %s | %s | %s | %s |\n", code(k.field()), code(flagName(k)), code(k.value.text()), k.usage)
			if strings.Contains(b.String(), row) {
				shared = append(shared, code(k.field()))
			} else {
				b.WriteString(row)
			}
		}
		if len(shared) > 0 {
			fmt.Fprintf(&b, "\nThese keys apply too, with the same flags and defaults as above: %s.\n", strings.Join(shared, ", "))
		}
	}
	return b.String()
}

func flagName(k key) string {
	if k.flag == "" {
		return ""
	}
	return "--" + k.flag
}

func code(s string) string {
	if s == "" {
		return ""
	}
	return "`" + s + "`"
}
