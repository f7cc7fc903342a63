package config

import (
	"strings"

	"github.com/spf13/pflag"
)

// flagValue stores a flag's raw arguments. The loader parses them later, so that flag errors are
// reported together with file errors.
type flagValue struct {
	kind     string
	def      string
	repeated bool // accumulate occurrences instead of keeping the last
	parts    []string
}

var _ pflag.Value = (*flagValue)(nil)

// Set stores text. It never fails.
func (f *flagValue) Set(text string) error {
	if !f.repeated {
		f.parts = f.parts[:0]
	}
	f.parts = append(f.parts, text)
	return nil
}

// String returns the arguments so far, or the default.
func (f *flagValue) String() string {
	if len(f.parts) == 0 {
		return f.def
	}
	return strings.Join(f.parts, ",")
}

// Type returns the type name shown in help.
func (f *flagValue) Type() string { return f.kind }

// BindMasterFlags defines the flags of a master; LoadMaster reads them.
func BindMasterFlags(fs *pflag.FlagSet) {
	c := DefaultMaster()
	bindFlags(fs, masterKeys(&c))
}

// BindWorkerFlags defines the flags of a worker; LoadWorker reads them.
func BindWorkerFlags(fs *pflag.FlagSet) {
	c := DefaultWorker()
	bindFlags(fs, workerKeys(&c))
}

// BindClientFlags defines the flags of a client command; LoadClient reads them.
func BindClientFlags(fs *pflag.FlagSet) {
	var c ClientConfig
	bindFlags(fs, clientKeys(&c))
}

func bindFlags(fs *pflag.FlagSet, keys []key) {
	for _, k := range keys {
		if k.flag == "" {
			continue
		}
		recorder := &flagValue{kind: k.value.kind, def: k.value.text(), repeated: k.value.shape != scalar}
		flag := fs.VarPF(recorder, k.flag, "", k.usage)
		if k.value.kind == "bool" {
			flag.NoOptDefVal = "true"
		}
	}
}
