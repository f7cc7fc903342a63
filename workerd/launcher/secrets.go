//go:build linux

package launcher

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hearthd/hearth/internal/dirtree"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/account"
	"github.com/hearthd/hearth/workerd/jobfile"
	"github.com/hearthd/hearth/workerd/supervisor"
	"github.com/hearthd/hearth/workerd/workdir"
)

// PlaceSecrets writes the secret files of lr, adds its secret variables to req, and masks the secrets in the output
// of Spark. values holds the secrets by name, and may lack optional ones, of which the process's stderr then warns.
// It must follow CreateTemp.
func (l *Launcher) PlaceSecrets(
	lr *wire.LaunchRequest, user *account.Account, values map[string]model.Secret, req *supervisor.StartRequest,
) error {
	// The directory also keeps the output of a process with --env-file out of its reason; see package proclog.
	if len(lr.Spec.Secrets) == 0 && len(model.EncryptedVariables(lr.Spec.Command.Env)) == 0 {
		return nil
	}
	// The files are one level down, because MkdirPrivate needs a parent that serves only this user.
	dir := filepath.Join(l.Dir.Path(), workdir.LaunchOf(lr.Ref.String()).SecretsDir(), "files")
	env, props := map[string]string{}, map[string]string{}
	var files []model.File
	addFile := func(variable string, data []byte) {
		files = append(files, model.File{Name: variable, Mode: 0o400, Data: data})
		env[variable] = filepath.Join(dir, variable)
	}
	has := func(name string) bool { _, ok := values[name]; return ok }
	for target, name := range sparkconf.SecretsOfProcess(lr.Spec.Kind, lr.Spec.RequiredSecrets()) {
		if !has(name) {
			return fmt.Errorf("the master has sent no secret for %s", target)
		}
	}
	own := sparkconf.SecretsOfProcess(lr.Spec.Kind, lr.Spec.Secrets)
	if slices.Contains(lr.Spec.OptionalSecrets, sparkconf.Keytab) && lr.Spec.SparkProperties[sparkconf.Keytab] != "" {
		delete(own, sparkconf.Keytab) // the job's own path overrides a default
	}
	wanted := slices.Collect(maps.Values(own))
	isNotMissed := func(name string) bool { return has(name) || !slices.Contains(wanted, name) }
	if warning := lr.Spec.SkippedSecretsWarning(isNotMissed); warning != "" {
		req.Header += warningLine(warning)
	}
	for target, name := range own {
		value := values[name].Reveal()
		if lr.Spec.UsesSpark() && utf8.ValidString(value) { // Spark and its libraries may log it unasked
			req.Masked = append(req.Masked, value)
		}
		switch variable, isFile := strings.CutPrefix(target, model.SecretFilePrefix); {
		case !has(name):
		case target == sparkconf.Keytab:
			files = append(files, model.File{Name: target, Mode: 0o400, Data: []byte(value)})
			props[target] = filepath.Join(dir, target)
		case isFile:
			addFile(variable, []byte(value))
		case !utf8.ValidString(value) || strings.Contains(value, "\x00"):
			return fmt.Errorf("secret %s is binary, so %s cannot hold it; use a target of the form file:VARIABLE",
				name, target)
		case model.IsPropertyTarget(target):
			props[target] = value
		default:
			env[target] = value
		}
	}
	env[model.EnvSecretVariables] = strings.Join(slices.Sorted(maps.Keys(env)), ",")
	if len(props) > 0 && lr.Spec.Kind == model.KindDriver { // executors get properties from their driver
		addFile(model.EnvSecretProperties, sparkconf.Encode(props))
	}
	err := errors.Join(os.MkdirAll(dir, 0o700), jobfile.WriteAll(dir, files))
	if err == nil && user != nil {
		err = errors.Join(user.Give(dir), user.MkdirPrivate(dir, nil))
	}
	if err != nil {
		return fmt.Errorf("write the secrets of %s: %w", lr.Ref, err)
	}
	for name, value := range env {
		req.Env = slices.DeleteFunc(req.Env, func(kv string) bool { return strings.HasPrefix(kv, name+"=") })
		req.Env = append(req.Env, name+"="+value)
	}
	return nil
}

// RemoveSecrets undoes PlaceSecrets.
func RemoveSecrets(w *workdir.Dir, id workdir.LaunchID) error {
	return dirtree.Remove(w.Root(), id.SecretsDir())
}
