//go:build e2e

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testtier"
)

func TestCLI_UsageErrors(t *testing.T) {
	for _, tc := range []struct {
		args  []string
		names []string
		keys  []string // see e2e.Key
		code  int      // defaults to 2
	}{
		{args: []string{"nonsense"}, names: []string{"nonsense"}},
		{args: []string{"--nonsense"}, names: []string{"--nonsense"}},
		{args: []string{"master", "--nonsense"}, names: []string{"--nonsense"}},
		{args: []string{"master", "extra"}, names: []string{"extra"}},
		{args: []string{"master", "--grpc-port", "99999"}, names: []string{"grpc", "99999"}},
		{args: []string{"master", "--grpc-port", "seven"}, names: []string{"grpc", "seven"}},
		{args: []string{"master", "--bootstrap-expect", "0"}, names: []string{"bootstrap"}},
		{args: []string{"master", "--bootstrap-expect", "-3"}, names: []string{"bootstrap"}},
		{args: []string{"master", "--join", "127.0.0.1:7072"}, names: []string{"bootstrap"}},
		{args: []string{"master", "--join", "a:b:c", "--bootstrap-expect", "3"}, names: []string{"join", "a:b:c"}},
		{args: []string{"master", "--bind", "0.0.0.0"}, names: []string{"TLS"}},
		{args: []string{"master"}, keys: []string{e2e.Key("raft.preset", "slow")}, names: []string{"preset", "slow"}},
		{args: []string{"master"}, keys: []string{e2e.Key("scheduler.worker_failed_timeout", "soon")}, names: []string{"worker", "soon"}},
		{args: []string{"master", "--config", "/no/such/file.hcl"}, names: []string{"/no/such/file.hcl"}},
		{args: []string{"master"}, keys: []string{e2e.Key("tls.ca_file", "/no/such/ca.pem")}, names: []string{"tls"}},
		{args: []string{"worker", "--cores", "-1"}, names: []string{"cores", "-1"}},
		{args: []string{"worker", "--cores", "many"}, names: []string{"cores", "many"}},
		{args: []string{"worker", "--memory", "12 parsecs"}, names: []string{"memory", "12 parsecs"}},
		{args: []string{"worker", "--offer-resource", "gpu"}, names: []string{"resource", "gpu"}},
		{args: []string{"worker", "--label", "novalue"}, names: []string{"label", "novalue"}},
		{args: []string{"worker", "--masters", "a:b:c"}, names: []string{"masters", "a:b:c"}},
		{args: []string{"submit"}, names: []string{"arg"}},
		{args: []string{"submit", "--cores", "0", "--", "true"}, names: []string{"--cores"}},
		{args: []string{"submit", "--executors", "-1", "--", "true"}, names: []string{"--executors"}},
		{args: []string{"submit", "--memory", "lots", "--", "true"}, names: []string{"--memory", "lots"}},
		{args: []string{"submit", "--max-cores", "2", "--cores", "4", "--", "true"}, names: []string{"--max-cores"}},
		{args: []string{"submit", "--resource", "gpu", "--", "true"}, names: []string{"--resource"}},
		{args: []string{"submit", "--env", "NOT_SET_HERE", "--", "true"}, names: []string{"NOT_SET_HERE"}},
		{args: []string{"submit", "--file", "/no/such/file", "--", "true"}, names: []string{"/no/such/file"}},
		{args: []string{"submit", "--service", "--completions", "2", "--", "true"}, names: []string{"--service", "--completions"}},
		{args: []string{"submit", "--chdir", ".", "--private-dir", "--", "true"}, names: []string{"--chdir", "--private-dir"}},
		{args: []string{"submit", "--wait", "--detach", "--", "true"}, names: []string{"--wait", "--detach"}},
		{args: []string{"submit", "--max-runtime", "-5s", "--", "true"}, names: []string{"runtime"}},
		{args: []string{"submit", "--completions", "0", "--", "true"}, names: []string{"--completions"}},
		{args: []string{"submit", "-o", "xml", "--", "true"}, names: []string{"xml"}},
		{args: []string{"submit", "--name", strings.Repeat("n", 5000), "--", "true"}, names: []string{"name"}},
		{args: []string{"submit", "--", ""}, names: []string{"command"}},
		{args: []string{"wait"}, names: []string{"arg"}},
		{args: []string{"status", "extra"}, names: []string{"extra"}},
		{args: []string{"status", "--masters", "a:b:c"}, names: []string{"masters", "a:b:c"}},
		{args: []string{"status", "--timeout", "never"}, names: []string{"timeout", "never"}},
		{args: []string{"status", "--timeout", "0"}, names: []string{"--timeout", "must be positive"}},
		{args: []string{"submit", "--max-runtime", "1ns", "--", "true"}, names: []string{"--max-runtime", "1ms"}},
		{args: []string{"submit", "--executors", "2", "--min-executors", "5", "--", "true"}, names: []string{"--min-executors 5", "--executors"}},
		{args: []string{"submit", "--deploy-mode", "cluster", "--max-runtime", "1ns", "--", "true"}, names: []string{"--max-runtime", "1ms"}},
		{
			args:  []string{"submit", "--deploy-mode", "cluster", "--artifact", "http://user:hidden@127.0.0.1:1/y", "--", "true"},
			names: []string{"user or password", "xxxxx"},
		},
		{args: []string{"submit", "--deploy-mode", "cluster", "--artifact", "ftp://127.0.0.1:1/y", "--", "true"}, names: []string{"scheme", "ftp"}},
		{args: []string{"operator", "token", "create", "--role", "viewer", "--user", "v", "--expires", "1ns"}, names: []string{"--expires", "1s"}},
		{args: []string{"operator", "ca", "init", "/no/such/dir", "--cluster", "a b"}, names: []string{"a b"}},
		{args: []string{"job", "list", "-o", "yaml"}, names: []string{"yaml"}},
		{args: []string{"job", "show"}, names: []string{"arg"}},
		{args: []string{"worker", "list", "--all"}, names: []string{"--all"}},
		{args: []string{"logs"}, names: []string{"arg"}},
		{args: []string{"logs", "--tail", "-5", "app-1"}, names: []string{"--tail"}},
		{args: []string{"logs", "--tail", "x", "app-1"}, names: []string{"--tail"}},
		{args: []string{"kill"}, names: []string{"arg"}},
		{args: []string{"settings", "set"}, names: []string{"arg"}},
		{args: []string{"settings", "set", "novalue"}, names: []string{"novalue"}},
		{args: []string{"settings", "nonsense"}, names: []string{"nonsense"}},
		{args: []string{"operator", "raft", "leave"}, names: []string{"arg"}},
		{args: []string{"operator", "raft", "nonsense"}, names: []string{"nonsense"}},
		{args: []string{"version", "extra"}, names: []string{"extra"}},
		{args: []string{"demo", "stop", "/no/such/dir"}, names: []string{"/no/such/dir"}},
		{args: []string{"demo", "--input", "/no/such/dir"}, names: []string{"/no/such/dir"}},
		{args: []string{"run"}, names: []string{"command"}, code: 254},
		{args: []string{"run", "--nonsense", "echo"}, names: []string{"--nonsense"}, code: 254},
		{args: []string{"run", "--cores", "0", "echo", ":::", "a"}, names: []string{"cores"}, code: 254},
		{args: []string{"run", "--jobs", "-1", "echo", ":::", "a"}, names: []string{"jobs"}, code: 254},
		{args: []string{"run", "--halt", "later", "echo", ":::", "a"}, names: []string{"halt", "later"}, code: 254},
		{args: []string{"run", "echo", "::::", "/no/such/file"}, names: []string{"/no/such/file"}, code: 254},
		{args: []string{"run", "--memory", "lots", "echo", ":::", "a"}, names: []string{"--memory"}, code: 254},
		{args: []string{"run", "--retries", "-1", "echo", ":::", "a"}, names: []string{"retries"}, code: 254},
		{args: []string{"run", "--file", "/no/such/file", "echo", ":::", "a"}, names: []string{"/no/such/file"}, code: 254},
	} {
		t.Run(e2e.Clip(strings.Join(tc.args[:min(len(tc.args), 4)], " ")), func(t *testing.T) {
			want := 2
			if tc.code != 0 {
				want = tc.code
			}
			// Port 1 is closed. The temporary data directory contains the damage if a daemon starts
			// despite its flags.
			env := append([]string{"HEARTH_MASTERS=127.0.0.1:1", "HEARTH_CONFIG_DATA_DIR=" + t.TempDir()}, tc.keys...)
			cmd := e2e.StartHearth(t, env, "", tc.args...)
			kill := time.AfterFunc(e2e.SettleWithin, func() { _ = cmd.Cmd.Process.Kill() })
			defer kill.Stop()
			r := cmd.Wait(t)
			if r.Code != want {
				t.Fatalf("exit code %d, want %d; stderr %s", r.Code, want, e2e.Clip(r.Stderr))
			}
			for _, n := range tc.names {
				if !strings.Contains(strings.ToLower(r.Stderr), strings.ToLower(n)) {
					t.Errorf("stderr does not name %q: %s", n, e2e.Clip(r.Stderr))
				}
			}
			if r.Stdout != "" {
				t.Errorf("stdout is not empty: %s", e2e.Clip(r.Stdout))
			}
		})
	}
}

// All errors in a file are reported together, each with its line number.
func TestCLI_InvalidConfigFile(t *testing.T) {
	for name, text := range map[string]string{
		"syntax":  "network {\n  bind = \n",
		"unknown": "network {\n  bindd = \"127.0.0.1\"\n}\n",
		"type":    "network {\n  grpc_port = \"a lot\"\n}\n",
		"section": "networks {\n}\n",
		"binary":  "\x00\xff\xfe\x00 {}",
		"rule":    "raft {\n  bootstrap_expect = 100\n}\n",
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "bad.hcl")
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			e2e.Hearth(t, "master", "--config", file).WantCode(t, 2).WantStderr(t, "bad.hcl:")
		})
	}
	file := filepath.Join(t.TempDir(), "many.hcl")
	text := "network {\n  grpc_port = 99999\n  http_port = -1\n}\nraft {\n  preset = \"warp\"\n}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	e2e.Hearth(t, "master", "--config", file).WantCode(t, 2).WantStderr(t, "many.hcl:2", "many.hcl:3", "many.hcl:6")
	huge := filepath.Join(t.TempDir(), "huge.hcl")
	if err := os.WriteFile(huge, []byte(strings.Repeat("# filler\n", 1<<20)), 0o600); err != nil {
		t.Fatal(err)
	}
	e2e.Hearth(t, "master", "--config", huge).WantCode(t, 2).WantStderr(t, "huge.hcl")
}

func TestCLI_NotFoundErrors(t *testing.T) {
	c := e2e.NewCluster(t, e2e.Size{Workers: 1})
	for _, args := range [][]string{
		{"job", "show", "app-20000101000000-0001"},
		{"kill", "app-20000101000000-0001"},
		{"wait", "app-20000101000000-0001"},
		{"logs", "app-20000101000000-0001"},
		{"logs", "app-20000101000000-0001/3"},
		{"kill", "app-20000101000000-0001/3"},
	} {
		c.Run(t, args...).WantCode(t, 125).WantStderr(t, "app-20000101000000-0001", "never existed")
	}
	const driver = "driver-20000101000000-0001"
	for _, command := range []string{"job show", "kill", "wait", "logs"} {
		c.Run(t, append(strings.Fields(command), driver)...).WantCode(t, 125).WantStderr(t, driver, "never existed")
	}
	c.Run(t, "settings", "set", "no_such_setting=1").WantCode(t, 2).WantStderr(t, "no_such_setting")
	c.Run(t, "settings", "set", "spread_out_apps=perhaps").WantCode(t, 2).WantStderr(t, "perhaps")
	c.Run(t, "settings", "set", "default_cores=-4").WantCode(t, 2).WantStderr(t, "default_cores")
	if r := c.Run(t, "operator", "raft", "leave", "master-none"); r.Code == 0 {
		t.Error("raft leave accepted an unknown master")
	}
	if r := c.Run(t, "operator", "raft", "transfer", "master-none"); r.Code == 0 {
		t.Error("raft transfer accepted an unknown master")
	}
	app := c.Run(t, "submit", "--", "sleep", "600").WantCode(t, 0).App(t)
	for _, id := range []string{string(app) + "/99", string(app) + "/x", string(app) + "/-1", string(app) + "/"} {
		if r := c.Run(t, "kill", id); r.Code != 1 && r.Code != 2 {
			t.Errorf("kill %s: code %d", id, r.Code)
		}
	}
	if v := c.AwaitRunning(t, app, 1); v.State.Terminal() {
		t.Errorf("the application is %s", v.State)
	}
	none := e2e.StartHearth(t, []string{"HEARTH_MASTERS=127.0.0.1:1"}, "", "status", "--timeout", "1s").Wait(t)
	const defaultTimeout = 30 * time.Second // applies if the flag is ignored
	if none.Code == 0 || none.Took >= defaultTimeout {
		t.Errorf("status with no reachable master: code %d after %s", none.Code, none.Took)
	}
	if none.Took > 5*time.Second {
		testtier.Timed(t).Errorf("status with no reachable master took %s, want at most 5s", none.Took)
	}
	none.WantStderr(t, "127.0.0.1:1")
}
