package project

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/git-pkgs/gitignore"

	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
)

// Reason says why a file or directory stays on this machine. It is empty for one that is sent.
type Reason string

// The reasons, as `hearth project files` prints them.
const (
	ToolState   Reason = "a virtual environment, cache or other local state"
	Ignored     Reason = "ignored by Git"
	Excluded    Reason = "excluded"
	Downloaded  Reason = "downloaded from a job"
	Credentials Reason = "may hold a key or password"
	OutsideLink Reason = "a link out of the project"
	Unreadable  Reason = "not a readable file"
	BadNotebook Reason = "not a valid notebook, so its saved outputs cannot be removed"
	BadName     Reason = "a name that a job's directory cannot have"
)

// These lists have the syntax of .gitignore, and are compared with a path in lower case.
const (
	toolStatePatterns = `.git .hg .svn .jj .venv .tox .nox .pixi .direnv __pycache__ *.pyc *.egg-info .ipynb_checkpoints
		node_modules .terraform .idea .vscode .ds_store *.swp metastore_db derby.log spark-warehouse
		.dvc uv.toml pip.conf *.ipynb.orig *.ipynb.bak *.ipynb~
		*.hearth-agent.jar *.hearth-project.zip`
	credentialPatterns = `*.env .env.* .env-* .env_* .envrc !.env.example !.env.sample !.env.template
		.ssh .aws .azure .gnupg .kube .docker .netrc .pgpass .my.cnf .pypirc .npmrc .git-credentials .databrickscfg
		.s3cfg .boto .vault-token kubeconfig kaggle.json *.tfstate *.tfstate.*
		id_rsa* id_dsa* id_ecdsa* id_ed25519* *.pem *.key *.p8 *.p12 *.pfx *.ppk *.jks *.jceks *.keystore *.keytab
		credentials !credentials/ credentials.* *credentials*.json credentials*.yml credentials*.yaml *accesskeys.csv
		client_secret*.json service?account*.json token.json secrets.* .secrets* *.login *.token .env~ .dbt
		secret.* *.secret token.txt *password*.txt *.tfvars .snowflake rclone.conf krb5cc_* .*_history
		!*.py !*.md !*.sql`
)

// downloadDir matches the directories that `hearth job download` creates by default. Each download would otherwise
// enlarge the project.
var downloadDir = regexp.MustCompile(`^(app|driver)-\d{14}-\d{4,}(-\w+)*$`)

// credentialText matches a private key, as in the JSON file of a service account, and the secret in the file of
// `hearth spark properties`. Such files can have any name, but are never larger than maxCredentialBytes.
var credentialText = regexp.MustCompile(`-----BEGIN [A-Z ]*PRIVATE KEY|(?m:^spark\.authenticate\.secret[ =])`)

// hasCredentialText applies credentialText. It first looks for a literal of each alternative, which is a hundred times
// faster than the regular expression.
func hasCredentialText(text string) bool {
	mayMatch := strings.Contains(text, "PRIVATE KEY") || strings.Contains(text, "spark.authenticate.secret")
	return mayMatch && credentialText.MatchString(text)
}

const maxCredentialBytes = 64 << 10

// Rules decide which files of a directory may leave this machine. They are not safe for concurrent use.
type Rules struct {
	dir                    string // absolute, without links
	isHome                 bool
	included               []string // relative to dir
	excluded               []string // likewise
	withheld               []string // likewise; see Withhold
	excludedPatterns       []string
	git                    *gitIgnores
	toolState, credentials *gitignore.Matcher
	bySize                 map[int64][]string // see filesOfSize
	linkedDirs             []string           // likewise
}

// NewRules returns the rules for a directory. They run Git, if that is installed, until ctx ends.
func NewRules(ctx context.Context, dir string) (*Rules, error) {
	dir, err := realPath(dir)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return nil, fmt.Errorf("%s is not a directory; name the directory that holds your code", dir)
	}
	home, _ := filepath.EvalSymlinks(os.Getenv("HOME"))
	return &Rules{
		dir: dir, isHome: dir == home, git: newGitIgnores(ctx, dir),
		toolState: matcherOf(toolStatePatterns), credentials: matcherOf(credentialPatterns),
	}, nil
}

func matcherOf(patterns string) *gitignore.Matcher {
	m := gitignore.New("")
	m.AddPatterns([]byte(strings.Join(strings.Fields(patterns), "\n")), "")
	return m
}

func realPath(location string) (string, error) {
	absolute, err := filepath.Abs(location)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(absolute)
}

// Dir returns the directory's absolute path.
func (r *Rules) Dir() string { return r.dir }

// Err reports a file of patterns that Git would misread, or a failure of Git, among the paths checked so far. All
// later paths count as ignored.
func (r *Rules) Err() error { return r.git.err }

// Find returns the name in the project of a path that the user has typed. That is relative to the current directory,
// or else to the project. ok is false if the path does not exist or lies outside.
func (r *Rules) Find(location string) (name string, ok bool) {
	if location == "" {
		return "", false
	}
	if !exists(location) && !filepath.IsAbs(location) {
		location = filepath.Join(r.dir, location)
	}
	location, _ = filepath.Abs(location)
	// The project may be reached through a link, and may contain links, whose names must be kept.
	for parent := location; parent != filepath.Dir(parent); parent = filepath.Dir(parent) {
		if resolved, _ := filepath.EvalSymlinks(parent); resolved == r.dir {
			name, _ = filepath.Rel(parent, location)
			return name, exists(location)
		}
	}
	return "", false
}

// Include sends a path, given as for Find, whatever the rules say. Inside an included directory, only the rules about
// Git and sizes are lifted, so a key file or a link must be included by its own name.
func (r *Rules) Include(location string) error {
	name, ok := r.Find(location)
	if !ok {
		return fmt.Errorf("%q: must be a file or directory in %s", location, r.dir)
	}
	r.included = append(r.included, name)
	return nil
}

// Withhold treats a file like a well-known key file, if it lies in the project. location is given as for Find.
func (r *Rules) Withhold(location string) {
	target, _ := realPath(location) // a link has the fate of its target
	if name, ok := r.Find(target); ok {
		r.withheld = append(r.withheld, name)
	}
}

// Choices returns the sorted names that Include has added, and those of Exclude, which start with an exclamation mark.
func (r *Rules) Choices() []string {
	choices := slices.Clone(r.included)
	for _, name := range slices.Concat(r.excluded, r.excludedPatterns) {
		choices = append(choices, "!"+name)
	}
	slices.Sort(choices)
	return choices
}

// within reports whether the relative path name is dir, or lies below it.
func within(name, dir string) bool {
	return dir == "." || name == dir || strings.HasPrefix(name, dir+"/")
}

func (r *Rules) isIncluded(name string) bool {
	return slices.ContainsFunc(r.included, func(dir string) bool { return within(name, dir) })
}

// leadsToIncluded reports whether an included path lies at or below dir.
func (r *Rules) leadsToIncluded(dir string) bool {
	return slices.ContainsFunc(r.included, func(name string) bool { return within(name, dir) })
}

// check returns why a path or one of its parents stays on this machine. The path need not exist.
func (r *Rules) check(name string) Reason {
	for ; name != "." && !slices.Contains(r.included, name); name = path.Dir(name) {
		if reason := r.checkEntry(name); reason != "" {
			return reason
		}
	}
	return ""
}

// checkEntry is check without the parents.
func (r *Rules) checkEntry(name string) Reason {
	return r.checkFound(name, r.lookUp(name))
}

// found is what the file system has under a name.
type found struct {
	location string
	info     fs.FileInfo // of a link's target; nil if there is none
	isLink   bool
}

func (r *Rules) lookUp(name string) found {
	f := found{location: filepath.Join(r.dir, name)}
	f.info, _ = os.Lstat(f.location)
	f.isLink = f.info != nil && f.info.Mode()&fs.ModeSymlink != 0
	if f.isLink {
		f.info, _ = os.Stat(f.location)
	}
	return f
}

// checkFound is checkEntry for a caller that has already looked the name up.
func (r *Rules) checkFound(name string, f found) Reason {
	location, base := f.location, strings.ToLower(path.Base(name))
	isDir := f.info != nil && f.info.IsDir()
	switch {
	case projectzip.Reserved(name), name == projectzip.SupportDir, !utf8.ValidString(name):
		return BadName
	case slices.Contains(r.included, name):
		return ""
	case isToolState(r.toolState, location, isDir):
		return ToolState
	case r.isHome && strings.HasPrefix(name, ".") && path.Dir(name) == ".": // every tool keeps its tokens there
		return ToolState
	case r.isExcluded(name):
		return Excluded
	case isDir && !r.isIncluded(name) && downloadDir.MatchString(base):
		return Downloaded
	case r.credentials.MatchPath(base, isDir), slices.Contains(r.withheld, name):
		return Credentials
	case base == "secrets" && !exists(filepath.Join(location, "__init__.py")):
		return Credentials
	case !r.isIncluded(name) && r.git.ignores(name, isDir):
		return Ignored
	case f.info != nil && holdsCredentials(f.info, func() (io.ReadCloser, error) { return open(location) }):
		return Credentials
	case f.isLink:
		return r.checkLink(location)
	}
	return ""
}

// open is os.Open with four system calls fewer. O_NONBLOCK means nothing for a regular file or a directory.
func open(location string) (*os.File, error) {
	return os.OpenFile(location, os.O_RDONLY|syscall.O_NONBLOCK, 0)
}

// checkLink gives a symbolic link the fate of its target, because the archive gets a copy of the target.
func (r *Rules) checkLink(location string) Reason {
	target, err := filepath.EvalSymlinks(location)
	if err != nil {
		return Unreadable
	}
	name, _ := filepath.Rel(r.dir, target)
	switch {
	case filepath.IsLocal(name):
		return r.check(name)
	case IsPython(location) && IsPython(target): // a monorepo shares modules in this way
		return ""
	}
	return OutsideLink
}

func isToolState(patterns *gitignore.Matcher, location string, isDir bool) bool {
	if patterns.MatchPath(strings.ToLower(filepath.Base(location)), isDir) {
		return true
	}
	return isDir && isEnvironmentOrCache(location)
}

func isEnvironmentOrCache(dir string) bool {
	markers := []string{"pyvenv.cfg", "conda-meta", "CACHEDIR.TAG"}
	return slices.ContainsFunc(markers, func(marker string) bool { return exists(filepath.Join(dir, marker)) })
}

func holdsCredentials(info fs.FileInfo, open func() (io.ReadCloser, error)) bool {
	isProgram := IsPython(info.Name()) || IsNotebook(info.Name())
	const maxBytesPerLetter = 4 // a line break in UTF-16
	if isProgram || !info.Mode().IsRegular() || info.Size() > maxBytesPerLetter*maxCredentialBytes {
		return false
	}
	file, err := open()
	if err != nil { // the listing reports it
		return false
	}
	defer func() { _ = file.Close() }()
	data, _ := io.ReadAll(file)
	if model.IsKeytab(data) {
		return true
	}
	text := usertext.Lenient(data)
	if min(len(data), len(text)) > maxCredentialBytes {
		return false
	}
	// Without its NUL bytes, ASCII can be found in any encoding, even in a file that mixes several.
	return hasCredentialText(text) || hasCredentialText(strings.ReplaceAll(string(data), "\x00", ""))
}

// IsPython reports whether name is that of a Python file.
func IsPython(name string) bool { return strings.EqualFold(path.Ext(name), ".py") }
