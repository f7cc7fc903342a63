package submit

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// signedURL matches a URL with a query, which is where a presigned one has its expiring signature.
var signedURL = regexp.MustCompile(`(?i)https?://[^\s?,]+\?[^\s,]*(sig|token|expires)`)

// perishable returns warnings about the parts of a scheduled job that may work only today, or only on this machine.
// envFlags are the values of --env, and hasChdir says whether the user has passed --chdir.
func perishable(job model.JobSpec, envFlags []string, hasChdir bool) (warnings []string) {
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	copied := slices.DeleteFunc(slices.Clone(envFlags), func(entry string) bool { return strings.Contains(entry, "=") })
	properties := maps.Clone(job.SparkProperties)
	maps.DeleteFunc(properties, func(name, _ string) bool { return sparkconf.IsTokenSetting(name) })
	if len(copied) > 0 || model.SecretHint(job.Command.Env, properties) != "" {
		warn("every run gets today's values of --env and of Spark properties; " +
			"pass a credential that expires with --secret, which each run reads again")
	}
	choseDir := hasChdir || job.SparkSubmit // a Spark job has a directory only if its user has chosen one
	if job.Command.Dir != "" && !choseDir {
		warn("every run starts in %s on a worker, and that directory is not copied; "+
			"add --chdir . if it is on shared storage, or else send the files with --file", job.Command.Dir)
	} else if files := unsentFiles(&job.ProcessSpec); len(files) > 0 {
		flag := "--file"
		if job.SparkSubmit {
			flag = "--files"
		}
		warn("the command names %s on this machine, which the runs will not have; add %s",
			strings.Join(files, ", "), flag)
	}

	texts := slices.Concat(job.Command.Argv, job.Command.Env, slices.Collect(maps.Values(job.SparkProperties)))
	for _, a := range job.Artifacts {
		texts = append(texts, a.URL)
		if !a.Uploaded() {
			warn("runs fail once %s changes or disappears, because its digest is fixed; "+
				"submit again after a change", model.RedactURL(a.URL))
		}
	}
	if slices.ContainsFunc(texts, signedURL.MatchString) {
		warn("a URL of the job seems to be signed, and runs fail once the signature expires; send the file instead")
	}
	return warnings
}

// unsentFiles returns the arguments that are relative paths of local files, and that the job's directory will lack.
func unsentFiles(p *model.ProcessSpec) (paths []string) {
	sent := map[string]bool{}
	for _, f := range p.Files {
		sent[f.Name] = true
	}
	for _, a := range p.Artifacts {
		sent[a.Name] = true
	}
	if sent[projectzip.Name] || p.Command.Dir != "" { // reportLeftOut has named the files that a project lacks
		return nil
	}
	for _, arg := range p.Command.Argv {
		if _, value, isOption := strings.Cut(arg, "="); isOption {
			arg = value
		}
		info, err := os.Stat(arg)
		isLocalFile := err == nil && info.Mode().IsRegular() && !filepath.IsAbs(arg)
		if isLocalFile && !sent[filepath.Clean(arg)] {
			paths = append(paths, arg)
		}
	}
	return paths
}
