package config

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/hearthd/hearth/model"
)

// MaxFileBytes is the maximum size of a configuration file.
const MaxFileBytes = 64 << 10

// maxDepth limits bracket nesting in a file. Real configurations need three levels.
const maxDepth = 32

// loader collects values and problems from the three sources.
type loader struct {
	keys     []key
	others   []key             // keys of other kinds of process
	sources  map[string]string // source of each field that was set
	problems []Problem
}

// LoadMaster loads a master's configuration from the file at path, env (as from os.Environ) and the
// flags defined by BindMasterFlags. Each source may be empty or nil. It also returns warnings for
// the operator. The error is an *Error listing every problem.
func LoadMaster(path string, env []string, flags *pflag.FlagSet) (MasterConfig, []string, error) {
	src, err := readFile(path)
	if err != nil {
		return MasterConfig{}, nil, err
	}
	return loadMaster(src, path, env, flags)
}

func loadMaster(src []byte, path string, env []string, flags *pflag.FlagSet) (MasterConfig, []string, error) {
	c := DefaultMaster()
	l := newLoader(masterKeys(&c))
	l.load(src, path, env, flags)
	l.testEnvironment(masterTestKeys(&c), env)
	v := &validator{sources: l.sources}
	v.master(&c)
	abs(v, "data_dir", &c.DataDir)
	if err := asError(append(l.problems, v.problems...)); err != nil {
		return MasterConfig{}, nil, err
	}
	return c, v.warnings, nil
}

// LoadWorker is LoadMaster for a worker. If neither masters nor join is set, it uses a master on
// loopback. See defaultWorkDir for work_dir.
func LoadWorker(path string, env []string, flags *pflag.FlagSet) (WorkerConfig, []string, error) {
	src, err := readFile(path)
	if err != nil {
		return WorkerConfig{}, nil, err
	}
	return loadWorker(src, path, env, flags)
}

func loadWorker(src []byte, path string, env []string, flags *pflag.FlagSet) (WorkerConfig, []string, error) {
	c := DefaultWorker()
	l := newLoader(workerKeys(&c))
	l.load(src, path, env, flags)
	l.testEnvironment(workerTestKeys(&c), env)
	if len(c.Worker.Masters) == 0 && len(c.Gossip.Join) == 0 {
		c.Worker.Masters = []string{defaultMasterAddress()}
	}
	if c.Worker.WorkDir == "" && c.DataDir != "" {
		c.Worker.WorkDir = c.defaultWorkDir()
	}
	v := &validator{sources: l.sources}
	v.worker(&c)
	abs(v, "data_dir", &c.DataDir)
	abs(v, "worker.work_dir", &c.Worker.WorkDir)
	if err := asError(append(l.problems, v.problems...)); err != nil {
		return WorkerConfig{}, nil, err
	}
	return c, v.warnings, nil
}

// OwnerAccounts reports whether a worker in this process runs work under the accounts of its owners.
func (c WorkerConfig) OwnerAccounts() bool {
	return os.Geteuid() == 0 && c.TLS.Enabled() && !c.Worker.SharedAccount
}

// defaultWorkDir is in the data directory, unless work runs under other accounts, which cannot enter that.
func (c WorkerConfig) defaultWorkDir() string {
	if c.Worker.RunAs == "" && !c.OwnerAccounts() {
		return filepath.Join(c.DataDir, "work")
	}
	dir, _ := filepath.Abs(c.DataDir) // loadWorker reports the error
	return dir + "-work"
}

// LoadClient is LoadMaster for a client command. The first of these chooses the cluster:
//
//  1. The name of a login. The flag --cluster overrides the client's variables, and other contradictions are errors.
//  2. TLS settings, which use no login.
//  3. The addresses of masters, with the login that has all of them, if any.
//  4. The current login.
//
// Without any of them, it returns an error.
func LoadClient(path string, env []string, flags *pflag.FlagSet) (ClientConfig, []string, error) {
	src, err := readFile(path)
	if err != nil {
		return ClientConfig{}, nil, err
	}
	var c ClientConfig
	l := newLoader(clientKeys(&c))
	if flags != nil && flags.Changed("cluster") { // the variables may have another cluster's addresses and token
		env = withoutVariables(env, l.keys)
	}
	l.load(src, path, env, flags)
	v := &validator{sources: l.sources}
	v.clientTLS(c.TLS)
	// An empty list, as from an unset shell variable, must not mean the current cluster.
	malformed := slices.ContainsFunc(l.problems, func(p Problem) bool { return p.Field == "client.masters" })
	if l.sources["client.masters"] != "" && !malformed {
		v.clientMasters(c.Masters)
	}
	if err := asError(append(l.problems, v.problems...)); err != nil {
		return ClientConfig{}, nil, err
	}
	if err := c.chooseCluster(env, l.sources); err != nil {
		return ClientConfig{}, nil, err
	}
	if c.TokenFile == "" {
		c.TokenFile = findToken(c.TLS)
	}
	return c, v.warnings, nil
}

// abs makes a path absolute, so that logs show it in full and a later chdir does not affect it.
func abs(v *validator, field string, path *string) {
	if *path == "" {
		return // the validator reports this
	}
	full, err := filepath.Abs(*path)
	if err != nil {
		v.bad(field, *path, fmt.Sprintf("cannot resolve absolute path: %v", err))
		return
	}
	*path = full
}

// newLoader returns a loader for keys. It also knows the keys of other kinds of process, to
// distinguish them from typos.
func newLoader(keys []key) *loader {
	var (
		m MasterConfig
		w WorkerConfig
		c ClientConfig
	)
	return &loader{
		keys:    keys,
		others:  slices.Concat(masterKeys(&m), workerKeys(&w), clientKeys(&c)),
		sources: make(map[string]string),
	}
}

// readFile reads the configuration file. It returns nil for an empty path.
func readFile(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	src, err := readText(path, MaxFileBytes, HCLComment)
	if err != nil {
		return nil, &Error{Problems: []Problem{{Source: path, Rule: err.Error()}}}
	}
	// Text that was copied from a web page has no-break spaces, which HCL refuses.
	return []byte(quotedOrNoBreakSpace.ReplaceAllStringFunc(src, func(found string) string {
		if strings.HasPrefix(found, `"`) {
			return found
		}
		return " "
	})), nil
}

var quotedOrNoBreakSpace = regexp.MustCompile(`"(?:\\.|[^"\\\n])*"|\x{a0}`)

// HCLComment matches a comment that is certainly not inside a string.
var HCLComment = regexp.MustCompile(`(?m)^[ \t]*(#|//).*|(#|//)[^"\n]*$`)

// load applies the sources in increasing precedence.
func (l *loader) load(src []byte, path string, env []string, flags *pflag.FlagSet) {
	if len(src) > 0 {
		l.file(src, path)
	}
	l.environment(env)
	if flags != nil {
		l.flags(flags)
	}
}

// set parses and stores the value of one key.
func (l *loader) set(k key, source string, parts []string) {
	if len(parts) == 0 && k.value.shape == scalar {
		parts = []string{""}
	}
	l.sources[k.field()] = source
	if err := k.value.set(parts); err != nil {
		l.bad(source, k.field(), strings.Join(parts, ","), err.Error())
	}
}

func (l *loader) bad(source, field, value, rule string) {
	l.problems = append(l.problems, Problem{Source: source, Field: field, Value: clip(value), Rule: rule})
}

// environment applies environment variables; the last duplicate wins. Keys of other kinds of
// process are ignored, so that processes can share an environment.
func (l *loader) environment(env []string) {
	vars := variables(env)
	known := make(map[string]bool)
	for _, k := range l.others {
		known[k.envName()] = true
	}
	for _, k := range l.keys {
		for _, name := range []string{k.env, k.envName()} {
			if val, ok := vars[name]; ok && name != "" {
				l.set(k, name, split(val, k.value))
			}
		}
	}
	names := make([]string, 0, len(vars))
	for name := range vars {
		if strings.HasPrefix(name, EnvPrefix) && !known[name] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		l.bad(name, "", "", "no such key"+l.variableHint(name))
	}
}

// testEnvironment applies the variables of test-only keys.
func (l *loader) testEnvironment(keys []key, env []string) {
	vars := variables(env)
	for _, k := range keys {
		name := testEnvPrefix + envSuffix(k.field())
		if val, ok := vars[name]; ok {
			l.set(k, name, split(val, k.value))
		}
	}
}

// Getenv is os.Getenv for a list as from os.Environ. The last entry for a name wins.
func Getenv(env []string, name string) string { return variables(env)[name] }

func variables(env []string) map[string]string {
	vars := make(map[string]string)
	for _, entry := range env {
		if name, val, ok := strings.Cut(entry, "="); ok {
			vars[name] = val
		}
	}
	return vars
}

// split splits a list or mapping at its separator. Blank text has no elements.
func split(text string, v value) []string {
	if v.shape == scalar {
		return []string{text}
	}
	if strings.TrimSpace(text) == "" {
		return nil
	}
	return strings.Split(text, v.separator)
}

// flags applies the flags that were set. A list flag may hold several elements per occurrence unless it is
// onePerFlag, and a mapping flag holds one pair.
func (l *loader) flags(fs *pflag.FlagSet) {
	for _, k := range l.keys {
		flag := fs.Lookup(k.flag)
		if k.flag == "" || flag == nil || !flag.Changed {
			continue
		}
		given, ok := flag.Value.(*flagValue)
		if !ok {
			continue // the caller defined its own flag with this name
		}
		parts := given.parts
		if k.value.shape == list && !k.value.onePerFlag {
			parts = nil
			for _, text := range given.parts {
				parts = append(parts, split(text, k.value)...)
			}
		}
		l.set(k, "--"+k.flag, parts)
	}
}

// variableHint is keyHint for an unknown variable.
func (l *loader) variableHint(variable string) string {
	for _, setting := range model.SettingNames() {
		if variable == EnvName("cluster."+setting) {
			return settingHint(setting)
		}
	}
	names := make([]string, 0, len(l.keys))
	for _, k := range l.keys {
		names = append(names, k.envName())
	}
	return didYouMean(variable, names)
}
