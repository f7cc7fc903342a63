package uv

import (
	_ "embed" // for go:embed
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
)

// supplementSource finds the packages that a host's Python lacks, and later makes them importable.
//
//go:embed supplement.py
var supplementSource string

// pins holds the version of each package that this release of Hearth adds for PySpark, for each version of Python.
//
// Each pin is an upper bound. uv takes the newest version that it may, so it normally installs exactly that one.
// Unlike "==", a bound also lets uv find an older version that suits a host's NumPy or protobuf, and unlike
// --exclude-newer, it works with an index that has no upload times.
//
//go:embed pins.txt
var pins string

// pinsSource selects the pins that apply to one build.
//
//go:embed pins.py
var pinsSource string

// SupplementPath is the directory in the Venv of a Supplement that processes need in their PYTHONPATH.
const SupplementPath = "supplement"

const (
	// selectPins writes bounds.txt, a file of constraints. Its arguments are those of pins.py.
	selectPins = `venv/bin/python -IS pins.py >bounds.txt`
	// The last versions of NumPy 1, and of a PyArrow that can be imported with it. PyArrow 26 cannot, and its
	// metadata does not say so. supplement.py has the same bounds.
	lastNumPy1           = ",<=1.26.4"
	lastPyArrowForNumPy1 = ",<=25.0.1"

	// planSupplement sets $packages to all.txt, or to basic.txt if Spark Connect's packages have no solution, for
	// which uv exits with 1. kept.txt keeps uv from replacing what the host has.
	planSupplement = `venv/bin/python -I supplement.py pretend
` + selectPins + ` host.txt
install() { "$uv" pip install -q --only-binary :all: -c kept.txt -c bounds.txt "$@"; }
plan() { (` + shortTimeouts + `; install --dry-run "$@"); }
packages=all.txt
plan "$@" -r all.txt || {
	[ $? = 1 ] || exit 2
	packages=basic.txt
	plan "$@" -r basic.txt
}
`
	installSupplement = `install "$@" -r $packages
venv/bin/python -I supplement.py finish
`
)

// basicPackages returns what pandas UDFs, Arrow UDFs, data sources, pyspark.pandas and pyspark.ml need in a
// release of Spark. The minimums are from pyspark/sql/pandas/utils.py. No release supports pandas 3.
func basicPackages(spark string) []string {
	switch {
	case release.Compare(spark, "4.0") < 0:
		return []string{"pandas>=1.0.5,<3", "pyarrow>=4" + lastPyArrowForNumPy1, "numpy>=1.15" + lastNumPy1}
	case release.Compare(spark, "4.1") < 0:
		return []string{"pandas>=2,<3", "pyarrow>=11", "numpy>=1.21"}
	case release.Compare(spark, "4.2") < 0:
		return []string{"pandas>=2.2,<3", "pyarrow>=15", "numpy>=1.22"}
	}
	return []string{"pandas>=2.2,<3", "pyarrow>=18", "numpy>=1.23.2"}
}

// connectPackages returns what else check_dependencies in pyspark/sql/connect/utils.py asks for. A Connect server
// needs it for foreachBatch and listeners.
func connectPackages(spark string) []string {
	if release.Compare(spark, "4.0") < 0 {
		return nil
	}
	return []string{"grpcio>=1.48.1", "grpcio-status>=1.48.1", "googleapis-common-protos>=1.56.4", "zstandard>=0.25"}
}

// OldestPython returns the oldest version of Python that a release of Spark supports.
func OldestPython(spark string) string {
	switch {
	case release.Compare(spark, "4.0") < 0:
		return "3.8"
	case release.Compare(spark, "4.1") < 0:
		return "3.9"
	case release.Compare(spark, "4.3") < 0:
		return "3.10"
	}
	return "3.11"
}

// sparkRequirements returns the requirements that Spark adds to p. It omits the packages whose versions the user
// has chosen.
func sparkRequirements(p *model.Python, spark string) string {
	if spark == "" {
		return ""
	}
	all := basicPackages(spark)
	if p.Connect {
		all = append(all, connectPackages(spark)...)
	}
	chosen := func(name string) bool {
		withVersion := `(?im)^\s*(name\s*=\s*["'])?` + name + `(\[.*\])?[ \t]*["'=<>~!@(]`
		return regexp.MustCompile(withVersion).MatchString(p.Requirements)
	}
	var text strings.Builder
	for _, requirement := range all {
		name := packageName.FindString(requirement)
		if chosen(name) {
			continue
		}
		if name == "numpy" && chosen("pyarrow") { // that PyArrow may need NumPy 2
			requirement = strings.TrimSuffix(requirement, lastNumPy1)
		}
		text.WriteString(requirement + "\n--only-binary " + name + "\n")
	}
	return text.String()
}

// lockedSparkPackages returns the names of those sparkRequirements that a resolution has included in lock.
func lockedSparkPackages(p *model.Python, spark, lock string) string {
	var names strings.Builder
	for _, name := range sparkPackageNames(p, spark) {
		if isLocked(lock, name) {
			names.WriteString(name + "\n")
		}
	}
	return names.String()
}

// sparkPackageNames returns the names in sparkRequirements.
func sparkPackageNames(p *model.Python, spark string) (names []string) {
	for line := range strings.Lines(sparkRequirements(p, spark)) {
		if !strings.HasPrefix(line, "--") {
			names = append(names, packageName.FindString(line))
		}
	}
	return names
}

func isLocked(lock, name string) bool { return strings.Contains(lock, "\n"+name+"==") }

// Omitted returns the names of the packages that PySpark needs, and that neither p nor its lock has.
func Omitted(p *model.Python, spark, lock string) (names []string) {
	for _, name := range sparkPackageNames(p, spark) {
		if !isLocked(lock, name) {
			names = append(names, name)
		}
	}
	return names
}

// FindMissing returns the command that compares the packages of an interpreter with the needs of a release of
// Spark. It uses neither uv nor the network, and prints nothing if no package is missing or too old.
func FindMissing(python, spark string) Command {
	basic, connect := strings.Join(basicPackages(spark), " "), strings.Join(connectPackages(spark), " ")
	return Command{
		Argv:  []string{python, "supplement.py", "compare", basic, connect},
		Files: map[string]string{"supplement.py": supplementSource},
	}
}

// SearchPathFile is written by FindMissing, in its working directory.
const SearchPathFile = "search-path.txt"

// SearchPath returns the directories that SearchPathFile lists. Installing or removing a package changes one of them.
func SearchPath(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

// MissingNames returns the names of the packages in the output of FindMissing.
func MissingNames(missing string) (names []string) {
	for line := range strings.Lines(missing) {
		kind, requirement, _ := strings.Cut(line, " ")
		if slices.Contains([]string{"basic", "connect"}, kind) {
			names = append(names, packageName.FindString(requirement))
		}
	}
	return names
}

// Supplement returns the command that installs the packages in the output of FindMissing. If the index has no
// solution with those of Spark Connect, it installs the others.
func (t Tool) Supplement(python, missing string) Command {
	c := t.supplement(python, missing, installSupplement+seal)
	c.Optional = true
	return c
}

// CheckSupplement returns a command that succeeds if Supplement would install all packages. It installs nothing.
func (t Tool) CheckSupplement(python, missing string) Command {
	return t.supplement(python, missing, `[ $packages = all.txt ]`)
}

func (t Tool) supplement(python, missing, script string) Command {
	files := map[string]string{
		"supplement.py": supplementSource, "missing.txt": missing, "pins.txt": pins, "pins.py": pinsSource,
	}
	return t.command(python, pipFile{}, planSupplement+script, files)
}
