package executor

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestConfigFromEnv_ReportsAllErrors(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := func(name, content string) string {
		p := filepath.Join(dir, name)
		if err := os.WriteFile(p, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return p
	}
	good := map[string]string{
		"HEARTH_APP_ID": "app-20261130061500-0003", "HEARTH_EXECUTOR_ID": "4", "HEARTH_CORES": "2",
		"HEARTH_MEMORY_MIB": "512", "HEARTH_DRIVER_ADDR": "h:1", "HEARTH_SECRET_FILE": file("secret", "s\n"),
		"HEARTH_WORKER_ID": "w", "HEARTH_DRIVER_CERT": strings.Repeat("a", 64), "HEARTH_KILL_GRACE_MS": "30000",
	}
	for _, tc := range []struct {
		name   string
		change map[string]string
		want   []string // error substrings; empty for success
	}{
		{"valid", nil, nil},
		{
			"missing variables",
			map[string]string{"HEARTH_APP_ID": "", "HEARTH_CORES": "", "HEARTH_SECRET_FILE": ""},
			[]string{"HEARTH_APP_ID is not set", "HEARTH_CORES is not set", "HEARTH_SECRET_FILE is not set"},
		},
		{"invalid numbers", map[string]string{"HEARTH_EXECUTOR_ID": "-1", "HEARTH_CORES": "many"}, []string{`HEARTH_EXECUTOR_ID="-1"`, `HEARTH_CORES="many"`}},
		{"invalid grace", map[string]string{"HEARTH_KILL_GRACE_MS": "2s"}, []string{`HEARTH_KILL_GRACE_MS="2s"`}},
		{"invalid app ID", map[string]string{"HEARTH_APP_ID": "web"}, []string{`application id "web"`}},
		{"address without a port", map[string]string{"HEARTH_DRIVER_ADDR": "h"}, []string{`driver address "h"`}},
		{"empty secret", map[string]string{"HEARTH_SECRET_FILE": file("empty", "\n")}, []string{"the file is empty"}},
		{"oversized secret", map[string]string{"HEARTH_SECRET_FILE": file("long", strings.Repeat("x", MaxSecretBytes+1))}, []string{"too large"}},
		{"missing secret file", map[string]string{"HEARTH_SECRET_FILE": filepath.Join(dir, "none")}, []string{"no such file"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			var env []string
			for k, v := range good {
				if c, ok := tc.change[k]; ok {
					v = c
				}
				env = append(env, k+"="+v)
			}
			cfg, err := ConfigFromEnv(env)
			if len(tc.want) == 0 {
				if err != nil || cfg.Secret != "s" || cfg.Executor != 4 || cfg.Cores != 2 || cfg.MemoryMiB != 512 || !cfg.OwnsProcess {
					t.Errorf("got %+v, %v", cfg, err)
				}
				return
			}
			if !errors.Is(err, model.ErrInvalid) {
				t.Fatalf("error %v, want one that wraps ErrInvalid", err)
			}
			for _, part := range tc.want {
				if !strings.Contains(err.Error(), part) {
					t.Errorf("error %q lacks %q", err, part)
				}
			}
		})
	}
}
