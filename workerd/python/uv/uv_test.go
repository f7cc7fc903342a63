package uv

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/model/release"
)

const lock = "# python 3.11\na==1\n"

func TestFailure_NamesTheRemedyForAMissingPython(t *testing.T) {
	got, _ := Failure("error: Failed to download `https://example.org/python-build-standalone/cpython-3.15.tar.gz`")
	if !strings.Contains(got, "choose another with --python") {
		t.Errorf("got %q", got)
	}
}

func TestInstall_SkipsLockedPySparkOnlyForSpark(t *testing.T) {
	const head, pyspark, other = "lock-version = '1.0'", "\n[[packages]]\nname = \"pyspark\"\n[packages.sdist]\nurl = 'x'", "\n[[packages]]\nname = 'pyspark-x'"
	for spark, want := range map[string]string{"4.3.0": head + other, "": head + pyspark + other} {
		if got := (Tool{}).Install(model.NewPython(head+pyspark+other, ""), spark, lock).Files["pylock.toml"]; got != want {
			t.Errorf("Spark %q: got %q, want %q", spark, got, want)
		}
	}
}

func TestInstall_KeepsIndexAndPythonVersion(t *testing.T) {
	for options, want := range map[string]string{ // the last index is the default
		"":                              "site",
		"--extra-index-url https://own": "own site",
		"--index-url https://own":       "own own",
		"-i https://pypi.org/simple":    "site",
		"-i https://own\n--extra-index-url https://pypi.org/simple/\n-f https://links": "links own site",
	} {
		c := Tool{Index: "https://site"}.Install(model.NewPython(options+"\na", ""), "", lock)
		var hosts []string
		for _, rest := range strings.Split(c.Files["indexes.toml"], "https://")[1:] {
			hosts = append(hosts, packageName.FindString(rest))
		}
		if got := strings.Join(hosts, " "); got != want || !slices.Equal(c.Argv[4:], []string{"3.11"}) {
			t.Errorf("%q: got the indexes %q and the arguments %q, want %q and 3.11", options, got, c.Argv[4:], want)
		}
	}
}

func TestResolve_UsersVersionsOverrideThoseOfConnect(t *testing.T) {
	got := Tool{}.Resolve(&model.Python{Requirements: "pandas[aws]==3.0\npyarrow\ngrpcio-tools==1", Connect: true}, "4.3.0").Files["spark.txt"]
	if strings.Contains(got, "pandas") || !strings.Contains(got, "pyarrow>") || !strings.Contains(got, "grpcio>") {
		t.Errorf("got %q, want all packages but pandas", got)
	}
}

func TestCheckIndex_RefusesEmptyDirectory(t *testing.T) {
	for index, valid := range map[string]bool{t.TempDir(): false, "/": true, "https://site": true} {
		if err := (Tool{Index: index}).CheckIndex(); (err == nil) != valid {
			t.Errorf("%s: got %v, want valid: %t", index, err, valid)
		}
	}
}

func TestFailure_BlamesRequirementsOrWorker(t *testing.T) {
	for stderr, want := range map[string]bool{
		"error: No solution found when resolving dependencies\n cause: Because async-timeoutt was not found": true,
		"error: Failed to build `a`\n" + strings.Repeat("output\n", 1000):                                    false, // gcc may be missing
		"error: Git operation failed\n cause: Could not resolve host":                                        false,
		"error: Failed to write: Disk quota exceeded":                                                        false,
		"error: Couldn't parse requirement in `requirements.txt`":                                            true,
		"error: Failed to fetch: http://u:hunter2@host/\n cause: error sending request":                      false,
		"error: No interpreter found for Python 3.7":                                                         false,
		"/usr/bin/uv: not found": false,
	} {
		if message, got := Failure(stderr); got != want || len(message) > model.MaxReasonBytes || strings.Contains(message, "hunter2") {
			t.Errorf("got %q and permanent %t, want a short, redacted message and %t", message, got, want)
		}
	}
}

func TestFailure_NamesTheSettingIfPyPIIsUnreachable(t *testing.T) {
	for host, want := range map[string]bool{"pypi.org": true, "mirror": false} {
		message, _ := Failure("error: Request failed\n cause: error sending request for url (https://" + host + "/simple/a/)")
		if strings.Contains(message, "worker.python_index") != want {
			t.Errorf("got %q, want the setting: %t", message, want)
		}
	}
}

func TestLock_HasVersionsAndCommitsButNoURL(t *testing.T) {
	commit, own := strings.Repeat("a", 40), strings.Repeat("b", 40)
	requirements := func(revision, other string) string {
		return "etl_lib @ https://host/${TOKEN}/etl_lib-1-py3-none-any.whl\n" +
			"b[x] @ git+ssh://git@host/b" + revision + " ; os_name == 'posix'\n" +
			"git+https://host/c" + other + "#subdirectory=c\n" +
			"git+https://host/d@" + own
	}
	p := model.NewPython(requirements("@release/1", ""), "")
	got := Lock(p, lock+"etl-lib @ https://host/hunter2/etl_lib-1-py3-none-any.whl\n-e file:///e\n"+
		"b @ git+ssh://host/b@"+commit+"\nc @ git+https://host/c@"+commit+"#subdirectory=c\n"+
		"d @ git+https://host/d@"+commit+"\n")
	want := lock + "# commit 1 " + commit + "\n# commit 2 " + commit + "\n# commit 3 " + commit + "\n"
	if err := model.CheckPythonLock(got); got != want || err != nil {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
	got, want = Tool{}.Install(p, "", got).Files["requirements.txt"], requirements("@"+commit, "@"+commit)
	if got != want {
		t.Errorf("installs %q, want %q", got, want)
	}
	for _, output := range []string{"a==1\n", lock + strings.Repeat("a==1\n", model.MaxPythonLockBytes)} {
		if model.CheckPythonLock(Lock(p, output)) == nil {
			t.Errorf("%.40q gave a valid lock", output)
		}
	}
}

func TestAddEscaped_OnlyForUsersAndPasswords(t *testing.T) {
	for text, want := range map[string][]string{
		"-i https://ann:${A}@host":          {"A__FOR_URL=a%2F%20:%2B"},
		"git+https://${A}@host/lib@v1":      {"A__FOR_URL=a%2F%20:%2B"},
		"-i https://me@corp:${A}@host/${A}": {"A__FOR_URL=a%2F%20:%2B"},
		"git+https://${A}@v1":               {},
		"-i https://host/${A}/a@b":          {},
	} {
		c := Tool{}.Resolve(model.NewPython(text, ""), "")
		env := c.AddEscaped([]string{"A=a/ :+"})
		if !slices.Equal(env[1:], want) || !c.HasCredentials(env) {
			t.Errorf("%s: got %q and credentials: %t, want %q and true", text, env[1:], c.HasCredentials(env), want)
		}
	}
}

func TestFailureWithoutOutput_NamesKindAndPackageOnly(t *testing.T) {
	p := model.NewPython("My_Lib>=1\nother\nhttps://host/a.whl", "")
	for stderr, want := range map[string]string{
		"No solution found: my-lib was not found in the\n package registry":          "a package is not in the index (it mentions My_Lib);",
		"No solution found\nhint: https://host lacks credentials (401 Unauthorized)": "rejected the user or password (401);",
		"Failed to build `other`":                         "a source package failed to build (it mentions other);",
		"error sending request: invalid peer certificate": "trust store",
		"something new":                                   "the installation failed",
	} {
		got, _ := FailureWithoutOutput("error: "+stderr+" hunter2", p)
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("got %q, want %q and no output", got, want)
		}
	}
}

func TestFailure_AdvisesOnlyWhatHearthHas(t *testing.T) {
	for stderr, want := range map[string]string{
		"invalid peer certificate: UnknownIssuer\n\nhint: Consider the `--system-certs` flag": "trust store",
		"No solution found\n\nhint: pre-releases weren't enabled (try: `--prerelease=allow`)": "the line --pre",
		"No solution found\n\nhint: index lookups were disabled (try: `--find-links <uri>`)":  "No solution",
		"Failed to read `--find-links` directory: /wheels":                                    "shared storage",
		"Distribution not found at: file:///home/ann/lib":                                     "shared storage",
		"tunnel error: proxy authorization required":                                          "worker.pass_env",
	} {
		if got, _ := Failure("error: " + stderr); !strings.Contains(got, want) || strings.Contains(got, "hint") {
			t.Errorf("got %q, want %q and no hint", got, want)
		}
	}
}

func TestSparkRequirements_Spark3KeepsNumPy1UnlessPyArrowIsChosen(t *testing.T) {
	for requirements, want := range map[string]string{"requests": "numpy>=1.15,<=1.26.4\n", "pyarrow==26": "numpy>=1.15\n"} {
		if got := sparkRequirements(model.NewPython(requirements, ""), "3.5.10"); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q in it", requirements, got, want)
		}
	}
}

func TestPins_SuitEveryReleaseOfSparkAndPython(t *testing.T) {
	minimum := regexp.MustCompile(`^(.*)>=([\d.]+)`)
	for _, spark := range []string{"3.4.0", "3.5.0", "4.0.0", "4.1.0", "4.2.0", "4.3.0"} {
		for _, python := range []string{"3.8", "3.9", "3.10", "3.11", "3.12", "3.13", "3.14"} {
			if release.Compare(python, OldestPython(spark)) < 0 {
				continue
			}
			for _, requirement := range slices.Concat(basicPackages(spark), connectPackages(spark)) {
				need := minimum.FindStringSubmatch(requirement)
				pin := regexp.MustCompile(`(?m)^` + need[1] + `<=(\S+) ; python_version [=>]= '` + python + `'$`).FindStringSubmatch(pins)
				if pin == nil || release.Compare(pin[1], need[2]) < 0 {
					t.Errorf("Spark %s with Python %s needs %s: got the pin %q; see tools/pin-pyspark-packages.sh", spark, python, requirement, pin)
				}
			}
		}
	}
}

func TestOmitted_NamesWhatNeitherLockNorUserHas(t *testing.T) {
	p := model.NewPython("pyarrow @ https://host/pyarrow.whl", "")
	for spark, want := range map[string][]string{"4.3.0": {"pandas"}, "": nil} {
		if got := Omitted(p, spark, lock+"numpy==2\n"); !slices.Equal(got, want) {
			t.Errorf("Spark %q: got %q, want %q", spark, got, want)
		}
	}
}

func TestBuilding_NamesThePackagesThatAreNotBuiltYet(t *testing.T) {
	const progress = "Using Python 3.11.7 environment at: venv\nResolved 3 packages in 2ms\nDownloading numpy (15.1MiB)\n Downloaded numpy\n" +
		"   Building numpy==1.26.4\n   Building a==1\n   Building b @ git+https://u:pw@host/b\n      Built a==1\n"
	if got, want := Building(progress), "building numpy 1.26.4, b from source"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	const failure = "  × Failed to build `numpy==1.26.4`\n      Building wheel\n"
	if got := WithoutProgress(progress + failure); got != failure {
		t.Errorf("got %q, want only the failure", got)
	}
}
