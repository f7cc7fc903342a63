package config

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"
)

func TestValidate_Defaults(t *testing.T) {
	if err := DefaultMaster().Validate(); err != nil {
		t.Errorf("master: got %v, want none", err)
	}
	w := DefaultWorker()
	w.Worker.Masters = []string{"m:7070"}
	if err := w.Validate(); err != nil {
		t.Errorf("worker: got %v, want none", err)
	}
	if err := (ClientConfig{Masters: w.Worker.Masters}).Validate(); err != nil {
		t.Errorf("client: got %v, want none", err)
	}
}

func TestValidate_ReportsInvalidFields(t *testing.T) {
	c := DefaultMaster()
	c.Raft.BootstrapExpect = -1
	c.Network.GRPCPort = 70000
	c.Network.Bind = ""
	c.Raft.Preset = "slow"
	var got []string
	var problems *Error
	if err := c.Validate(); !errors.As(err, &problems) {
		t.Fatalf("got %v, want an *Error", err)
	}
	for _, p := range problems.Problems {
		got = append(got, p.Field)
	}
	want := []string{"network.bind", "network.grpc_port", "raft.bootstrap_expect", "raft.preset"}
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("fields (-want +got):\n%s", diff)
	}
}

func TestValidate_OtherAddressesNeedTLSAndGossipKey(t *testing.T) {
	const bind, files = `bind = "10.0.0.1"` + "\n", "tls {\nca_file = \"a\"\ncert_file = \"b\"\nkey_file = \"c\"\n}\n"
	for _, tc := range []struct{ network, other, want string }{
		{bind, "", "unless TLS is configured"},
		{bind, files, "gossip.key_file"},
		{bind, files + `gossip { key_file = "k" }`, ""},
		{bind + "allow_insecure = true\n", "", ""},
	} {
		src, env := "network {\n"+tc.network+"}\n"+tc.other+"\n", []string{"HEARTH_DATA_DIR=" + t.TempDir()}
		_, _, masterErr := loadMaster([]byte(src), "master.hcl", env, nil)
		_, _, workerErr := loadWorker([]byte(src+`worker { masters = ["m1"] }`), "worker.hcl", env, nil)
		for daemon, err := range map[string]error{"master": masterErr, "worker": workerErr} {
			if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%s with\n%s: got error %v, want %q", daemon, src, err, tc.want)
			}
		}
	}
}

func TestKeys_UniqueNames(t *testing.T) {
	m, w, c := DefaultMaster(), DefaultWorker(), ClientConfig{}
	for _, keys := range [][]key{masterKeys(&m), workerKeys(&w), clientKeys(&c)} {
		seen := make(map[string]int)
		for _, k := range keys {
			seen[k.field()]++
			seen[k.envName()]++
			if k.flag != "" {
				seen["--"+k.flag]++
			}
			if k.usage == "" {
				t.Errorf("%s has no usage text", k.field())
			}
		}
		for _, name := range slices.Sorted(maps.Keys(seen)) {
			if seen[name] > 1 {
				t.Errorf("%s is the name of %d keys", name, seen[name])
			}
		}
	}
}

func TestFlags_HelpShowsDefaults(t *testing.T) {
	fs := pflag.NewFlagSet("master", pflag.ContinueOnError)
	BindMasterFlags(fs)
	usage := fs.FlagUsages()
	for _, want := range []string{"--grpc-port int", "(default 7070)", "--allow-insecure", "(default \"optional\")"} {
		if !strings.Contains(usage, want) {
			t.Errorf("help lacks %q:\n%s", want, usage)
		}
	}
}

func TestHostPort(t *testing.T) {
	for _, test := range []struct{ in, want, err string }{
		{in: "m1", want: "m1:7070"},
		{in: " m1:1 ", want: "m1:1"},
		{in: "10.0.0.1", want: "10.0.0.1:7070"},
		{in: "::1", want: "[::1]:7070"},
		{in: "[::1]", want: "[::1]:7070"},
		{in: "[::1]:9", want: "[::1]:9"},
		{in: "fe80::1%eth0", want: "[fe80::1%eth0]:7070"},
		{in: "", err: "host must not be empty"},
		{in: ":7070", err: "host must not be empty"},
		{in: "m1:", err: "the port of"},
		{in: "m1:http", err: "the port of"},
		{in: "m1:65536", err: "the port of"},
		{in: "http://m1:1", err: "invalid address"},
		{in: "a b", err: "invalid address"},
		{in: "[::1]:x:y", err: "invalid address"},
		{in: strings.Repeat("a", 254), err: "at most 253 bytes"},
	} {
		got, err := HostPort(test.in, 7070)
		if got != test.want || (err == nil) != (test.err == "") || (err != nil && !strings.Contains(err.Error(), test.err)) {
			t.Errorf("HostPort(%q): got %q and error %v, want %q and error %q", test.in, got, err, test.want, test.err)
		}
	}
}

// Validate applies LoadMaster's checks to a configuration built in code.
func (c MasterConfig) Validate() error {
	v := &validator{}
	problemsOf(v, masterKeys(&c))
	v.master(&c)
	return asError(v.problems)
}

// Validate applies LoadWorker's checks to a configuration built in code.
func (c WorkerConfig) Validate() error {
	v := &validator{}
	problemsOf(v, workerKeys(&c))
	v.worker(&c)
	return asError(v.problems)
}

func TestValidate_SecretsKeyBehindSymlink(t *testing.T) {
	c, dir, link := DefaultMaster(), t.TempDir(), t.TempDir()+"/link"
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	for c.DataDir, c.Secrets.KeyFile = range map[string]string{dir: link + "/key", link: dir + "/key"} {
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "outside the data directory") {
			t.Errorf("%s: got %v, want it refused", c.Secrets.KeyFile, err)
		}
	}
}
