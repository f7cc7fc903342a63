package config

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// FuzzLoad checks that the loaders never panic, that every problem has a source and a rule, and
// that any configuration that loads is valid.
func FuzzLoad(f *testing.F) {
	paths, err := filepath.Glob("testdata/*.hcl")
	if err != nil {
		f.Fatal(err)
	}
	for _, path := range paths {
		src, err := os.ReadFile(path)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(src, "HEARTH_CONFIG_NETWORK_BIND=::1")
	}
	f.Add([]byte(strings.Repeat("[", 1000)), "HEARTH_CONFIG_=")
	f.Add([]byte(`data_dir = "${upper("x")}"`), "HEARTH_CONFIG_GOSSIP_JOIN=,,")
	f.Fuzz(func(t *testing.T, src []byte, env string) {
		if len(src) > MaxFileBytes {
			return
		}
		m, _, err := loadMaster(src, "f.hcl", []string{env}, nil)
		checkLoaded(t, err, m.Validate)
		w, _, err := loadWorker(src, "f.hcl", []string{env}, nil)
		checkLoaded(t, err, w.Validate)
	})
}

func checkLoaded(t *testing.T, err error, validate func() error) {
	t.Helper()
	if err == nil {
		if err := validate(); err != nil {
			t.Errorf("loaded, but not valid: %v", err)
		}
		return
	}
	var problems *Error
	if !errors.As(err, &problems) || len(problems.Problems) == 0 {
		t.Fatalf("got error %v, want an *Error with problems", err)
	}
	for _, p := range problems.Problems {
		if p.Source == "" || p.Rule == "" {
			t.Errorf("problem %+v lacks a source or a rule", p)
		}
	}
}

// Deep nesting within MaxFileBytes can overflow the HCL parser's stack, which is not recoverable.
func TestLoad_RejectsDeepNesting(t *testing.T) {
	for _, open := range []string{"[", "(", "{x=", "a{", "!", "-", "\"${", "1?1:", "%{if x}"} {
		src := "data_dir = " + strings.Repeat(open, (MaxFileBytes-16)/len(open))
		if open == "a{" {
			src = strings.Repeat(open, MaxFileBytes/len(open))
		}
		if _, _, err := loadMaster([]byte(src), "deep.hcl", nil, nil); err == nil {
			t.Errorf("%q repeated: got no error", open)
		}
	}
}

func TestLoad_EvaluatesOnlyConstants(t *testing.T) {
	for expr, want := range map[string]string{
		`"/a"`: "", `"/${"a"}"`: "", "<<E\n/a\nE": "", "(64 * 1024)": "",
		`[for a in [1, 2] : a][0]`: "loops", `"%{for a in [1, 2]}x%{endfor}"`: "loops", `true ? "a" : "b"`: "conditions",
		"1e99": "below 2^64", "1e-99": "below 2^64", `"${1e99}"`: "below 2^64", `"1e99" + 0`: "below 2^64",
		`"${HOME}"`: "variables not allowed",
	} {
		_, _, err := loadMaster([]byte("data_dir = "+expr+"\n"), "a.hcl", nil, nil)
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", expr, err, want)
		}
	}
}
