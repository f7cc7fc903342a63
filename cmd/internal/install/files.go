package install

import (
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed" // for go:embed
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"github.com/hearthd/hearth/cmd/internal/bundle"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/atomicfile"
	"github.com/hearthd/hearth/internal/datadir"
	"github.com/hearthd/hearth/internal/statefile"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/security/ca"
	"github.com/hearthd/hearth/security/tlsconf"
	"github.com/hearthd/hearth/spark/launch"
)

//go:embed config.hcl.tmpl
var configTemplate string

type action int

const (
	unchanged action = iota
	replace          // missing or outdated
	edited           // changed only by the operator
	conflict         // a credential that the operator has changed, and that is outdated
)

// file is a file in the configuration directory.
type file struct {
	name   string
	text   string // empty if the file must not exist
	role   tlsconf.Role
	action action
	// replaced is the shared key that text replaces, or empty. This host may have its last copy.
	replaced string
	// onlyMasters is set if text replaces settings that differ only in the list of masters.
	onlyMasters bool
	// changedByHand is set if the file has changed since the installer last wrote it.
	changedByHand bool
	// generated is the text of a configuration file without the operator's edits.
	generated string
	overrides []override
}

// isSharedKey reports whether a file is a key that all hosts or users have, and that renewing does not change.
func isSharedKey(name string) bool {
	return name == bundle.SparkSecretFile || filepath.Base(name) == ca.GossipKeyFile
}

// backupName is different for each key, so that a second mistake does not overwrite the first backup.
func (f file) backupName() string { return f.name + ".replaced-" + digest(f.replaced)[:8] }

// hasKeys reports whether text has every key of current. Both have one key per line.
func hasKeys(text, current string) bool {
	comment := regexp.MustCompile(`#.*`)
	text, current = comment.ReplaceAllString(text, ""), comment.ReplaceAllString(current, "")
	for key := range strings.FieldsSeq(current) {
		if !slices.Contains(strings.Fields(text), key) {
			return false
		}
	}
	return true
}

func (f file) isConfig() bool { return filepath.Ext(f.name) == ".hcl" }

// readAtStart reports whether a daemon must restart to get a change. Daemons reload their other files.
func (f file) readAtStart() bool { return f.isConfig() || f.name == bundle.SparkSecretFile }

// withoutMasters removes the settings of configTemplate that only serve to join a cluster.
func withoutMasters(text string) string {
	return regexp.MustCompile(`(?m)^  (join|bootstrap_expect) = .*$`).ReplaceAllString(text, "")
}

func digest(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// plan decides what to do with each file, and loads the resulting settings.
func (in *installer) plan(ctx context.Context) (err error) {
	values := configValues{
		Bundle: in.Bundle, Bind: in.checkAddress(ctx), WorkDir: in.Layout.dataPrefix + "work",
		ConnectPort: bundle.ConnectPort,
		Root:        in.Layout.root(), HasMaster: in.runs(tlsconf.RoleMaster), Proxy: in.proxy,
	}
	if name := in.Bundle.DNSName; name != "" {
		values.PublicURL = "https://" + bundle.HostPort(name, config.DefaultMasterHTTPPort)
	}
	if in.runs(tlsconf.RoleWorker) {
		in.SparkHomes, err = in.findSpark()
		if err != nil {
			return err
		}
		values.SparkHomes, values.UV = in.SparkHomes, in.findUV(ctx)
	}
	values.GCM = launch.AllHaveGCMFix(values.SparkHomes)
	if in.previous.Digests["master.hcl"] != "" { // the cluster exists, and a changed file would need a restart
		values.GCM = strings.Contains(in.previous.Generated["master.hcl"], `spark_cipher = "gcm"`)
	}
	for _, role := range in.roles {
		for _, name := range bundle.CredentialFiles(role) {
			if text, ok := in.Bundle.Files[name]; ok && in.planFile(role, name, text).action == conflict {
				in.fail("files", "%s was changed by hand, and the bundle has another version: "+
					"move it aside, or make the change in the cluster's directory and run hearth cluster renew",
					in.Layout.path(name))
			}
		}
		values.Role, values.DataDir = role, in.Layout.dataDir(role)
		text, err := values.render(in.Layout)
		if err != nil {
			return err
		}
		if err := in.planSettings(role, text); err != nil {
			return err
		}
	}
	return nil
}

// overrideFile has settings that replace or extend the generated ones. Configuration management owns this file, so
// the installer only reads it.
func overrideFile(role tlsconf.Role) string { return string(role) + ".override.hcl" }

// planSettings plans and loads a daemon's configuration file, from the template's text and the override file.
func (in *installer) planSettings(role tlsconf.Role, text string) error {
	name, path := string(role)+".hcl", in.Layout.path(overrideFile(role))
	extra, err := usertext.ReadFile(path, config.MaxFileBytes, config.HCLComment)
	if errors.Is(err, fs.ErrNotExist) {
		return in.load(role, in.planFile(role, name, text))
	} else if err != nil {
		return err
	}
	text, err = overlay(text, path, []byte(extra))
	if err != nil {
		return err
	}
	if err := in.load(role, in.planFile(role, name, text)); err != nil {
		return fmt.Errorf("with the settings of %s: %w", path, err)
	}
	return nil
}

func (in *installer) planFile(role tlsconf.Role, name, text string) file {
	f := file{name: name, text: text, role: role}
	current, err := os.ReadFile(in.Layout.path(name))
	written := in.previous.Digests[name]
	f.changedByHand = digest(string(current)) != written
	if f.isConfig() {
		f.generated = text
	}
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		in.fail("files", "%v", err)
	case string(current) == text:
		f.action = unchanged
	case name == bundle.SecretsKeyFile && digest(text) != written && !hasKeys(text, string(current)):
		in.fail("files", "the bundle lacks a key that may encrypt users' secrets: "+
			"add the lines of %s to %s in the cluster's directory, and run hearth cluster renew; "+
			"or, if hearth operator secrets rekey has succeeded, delete the old lines on this host",
			in.Layout.path(name), name)
	case err == nil && f.isConfig():
		f.planConfig(in.previous.Generated[name], string(current))
	case err != nil || !f.changedByHand:
		f.action = replace
		if isSharedKey(name) {
			f.replaced = string(current)
		}
	case digest(text) == written:
		f.action = edited
	case name == bundle.SecretsKeyFile: // the last step of a rotation removes lines, and the bundle has the others
		f.action = replace
	default:
		f.action = conflict
	}
	in.files = append(in.files, f)
	return f
}

// planConfig keeps the edits that the operator has made to previous, which the previous run generated.
func (f *file) planConfig(previous, current string) {
	if current != previous {
		f.text, f.overrides = merge(previous, f.generated, current)
	}
	if f.text == current {
		f.action = edited
		return
	}
	f.action, f.onlyMasters = replace, withoutMasters(current) == withoutMasters(f.text)
}

// configValues is the input of configTemplate.
type configValues struct {
	*bundle.Bundle
	Role                                  tlsconf.Role
	Bind, DataDir, WorkDir, PublicURL, UV string
	ConnectPort                           int
	SparkHomes                            []string
	Proxy                                 config.Proxy
	Root, HasMaster, GCM                  bool
}

func (v configValues) render(l Layout) (string, error) {
	quote := func(s string) string { return strings.NewReplacer("${", "$${", "%{", "%%{").Replace(strconv.Quote(s)) }
	t := template.Must(template.New("").Funcs(template.FuncMap{
		"quote": quote,
		"path":  func(name string) string { return quote(l.path(name)) },
		"list": func(items []string) string {
			var quoted []string
			for _, s := range items {
				quoted = append(quoted, quote(s))
			}
			return "[" + strings.Join(quoted, ", ") + "]"
		},
	}).Parse(configTemplate))
	var text strings.Builder
	err := t.ExecuteTemplate(&text, string(v.Role), v)
	return text.String(), err
}

// write carries out the plan. The record is written first, so that an interrupted run can be repeated.
func (in *installer) write() error {
	in.reportFiles()
	if in.DryRun {
		return nil
	}
	r := record{Bundle: *in.Bundle, Bind: in.Bind, SparkHomes: in.SparkHomes, Digests: map[string]string{}}
	r.Bundle.Files, r.Current = nil, in.currentToRecord()
	if in.previous.Proxy != nil || in.proxy != (config.Proxy{}) {
		r.Proxy = &in.proxy
	}
	maps.Copy(r.Digests, in.previous.Digests)
	r.Generated = map[string]string{}
	maps.Copy(r.Generated, in.previous.Generated)
	if err := in.makeDirs(); err != nil {
		return err
	}
	if err := statefile.Write(in.Layout.path(recordFile), r); err != nil {
		return err
	}
	for _, f := range in.files {
		if err := in.writeFile(f); err != nil {
			return err
		}
		if f.action != edited {
			r.Digests[f.name] = digest(f.text)
		}
		if f.isConfig() {
			r.Generated[f.name] = f.generated
		}
	}
	in.savePythonFailures()
	return statefile.Write(in.Layout.path(recordFile), r)
}

func (in *installer) reportFiles() {
	var written []string
	for _, f := range in.files {
		path := in.Layout.path(f.name)
		merged := f.isConfig() && f.text != f.generated
		if merged || f.action == edited {
			in.reportEdits(path, f.overrides)
		}
		if f.action == replace {
			top, _, _ := strings.Cut(f.name, "/")
			written = append(written, top)
			if f.replaced != "" {
				in.warn("files", "the bundle changes the key in %s: the old one is kept in %s; "+
					"delete that if you meant to change it", path, in.Layout.path(f.backupName()))
			}
		}
	}
	if len(written) > 0 {
		in.report("write", "files", "in %s: %s", in.Layout.configDir, strings.Join(slices.Compact(written), ", "))
	}
}

func (in *installer) reportEdits(path string, overrides []override) {
	var keys []string
	for _, o := range overrides {
		keys = append(keys, o.key)
		if !o.conflict {
			continue
		}
		value := cmp.Or(o.generated, "the default")
		if text, err := strconv.Unquote(value); err == nil { // a proxy may have a password
			value = strconv.Quote(config.WithoutCredentials(text))
		}
		in.warn("files", "%s keeps your %s, which would otherwise change to %s: check that yours is still right",
			path, o.key, value)
	}
	if len(keys) > 0 {
		path += ", which override " + strings.Join(keys, ", ")
	}
	in.report("keep", "files", "your edits in %s", path)
}

// makeDirs lets the master read its directories. Only root may change them, because root writes there.
func (in *installer) makeDirs() error {
	l := in.Layout
	for _, role := range in.roles {
		for _, dir := range []string{l.configDir, l.path(bundle.TLSDir(role))} {
			err := datadir.Prepare(dir)
			if account := l.account(role); err == nil && account != nil {
				err = errors.Join(os.Chown(dir, 0, int(account.Gid)), os.Chmod(dir, 0o750))
			}
			if err != nil {
				return err
			}
		}
		if err := l.makeDataDir(role); err != nil {
			return err
		}
	}
	return nil
}

// makeDataDir creates the data directory of a daemon that has its own account, which cannot write to /var/lib.
// Without a package, nothing else does.
func (l Layout) makeDataDir(role tlsconf.Role) error {
	dir, account := l.dataDir(role), l.account(role)
	if account == nil || exists(dir) {
		return nil
	}
	if err := datadir.Prepare(dir); err != nil {
		return err
	}
	return os.Chown(dir, int(account.Uid), int(account.Gid))
}

func (in *installer) writeFile(f file) error {
	if f.replaced != "" {
		if err := atomicfile.Write(in.Layout.path(f.backupName()), []byte(f.replaced), datadir.FileMode); err != nil {
			return err
		}
	}
	path := in.Layout.path(f.name)
	switch {
	case f.action == edited:
		return nil
	case f.text == "":
		return os.RemoveAll(path)
	}
	if f.action != unchanged {
		if err := atomicfile.Write(path, []byte(f.text), datadir.FileMode); err != nil {
			return err
		}
	}
	switch account := in.Layout.account(f.role); {
	case account == nil:
		return nil
	case f.isConfig():
		return errors.Join(os.Lchown(path, 0, int(account.Gid)), os.Chmod(path, 0o640))
	default:
		return os.Lchown(path, int(account.Uid), int(account.Gid))
	}
}
