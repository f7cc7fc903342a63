package launch

import (
	"io"
	"path/filepath"
	"regexp"
	"strconv"
)

// firstJavaWithoutVfork is the release that deprecates the launch mechanism VFORK, and warns about it in every log.
const firstJavaWithoutVfork = 25

// javaVersionLine matches the major version in the file "release" of a Java installation. For Java 8, that is 1.
var javaVersionLine = regexp.MustCompile(`(?m)^JAVA_VERSION="(\d+)`)

// spawnOptions let a JVM start programs, such as Python, after a package manager has updated its Java.
//
// By default, a JVM starts them through the program lib/jspawnhelper, which refuses to serve any other patch release
// than its own (JDK-8325621). VFORK, which was the default until Java 12, needs no helper. FORK needs none either,
// but copies the page tables of the whole heap for each program, so later releases keep their default.
//
// The version is read for each process, because an administrator can switch java to another major release.
func spawnOptions(java string, paths Paths) []string {
	java, err := filepath.EvalSymlinks(java)
	if err != nil {
		return nil
	}
	f, err := paths.Open(filepath.Join(filepath.Dir(java), "..", "release"))
	if err != nil { // java may be a wrapper script
		return nil
	}
	defer f.Close()
	// The submitter can choose JAVA_HOME, and a FIFO would block.
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	release, _ := io.ReadAll(io.LimitReader(f, maxConfBytes)) // what is missing does not match
	m := javaVersionLine.FindSubmatch(release)
	if m == nil {
		return nil
	}
	if major, err := strconv.Atoi(string(m[1])); err != nil || major >= firstJavaWithoutVfork {
		return nil
	}
	return []string{"-Djdk.lang.Process.launchMechanism=VFORK"}
}
