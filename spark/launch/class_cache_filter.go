package launch

import (
	"archive/zip"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
)

// HotSpot puts three kinds of class into a class cache that later crash it with SIGSEGV, once Flight Recorder or an
// agent instruments the JVM. Both can attach to a running JVM, so no check of its options is enough, and the cache
// must not hold such classes.

// speciesLine matches the lines of a class list that make the JVM generate a BoundMethodHandle$Species class. Java 17
// looks for the class file of every cached class to show it to an agent, and these have none (JDK-8280767).
var speciesLine = regexp.MustCompile(`(?m)^@lambda-form-invoker \[SPECIES_RESOLVE\].*\n?`)

// versionedPrefix matches the directory in which a multi-release jar has the classes for a newer Java. Java 17 does not
// look there for the class file to show to an agent, so it finds none for a class that the jar has only there. Spark
// 3.5's Log4j has such a class.
var versionedPrefix = regexp.MustCompile(`^META-INF/versions/\d+/`)

// java6Version is the first major version of class files that the JVM can verify and link while it writes a cache.
const java6Version = 50

// excludeUnsafeClasses revises the class list in dir, and creates the directory stubs there. The JVM that writes the
// cache must have stubs first on its class path.
func (in *Installation) excludeUnsafeClasses(dir, classList, stubs string) error {
	root, err := os.OpenRoot(dir) // another account owns dir
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	list, err := root.ReadFile(classList)
	if err != nil {
		return err
	}
	if err := root.WriteFile(classList, speciesLine.ReplaceAll(list, nil), 0o644); err != nil {
		return err
	}
	if err := root.Mkdir(stubs, 0o755); err != nil {
		return err
	}
	jars, err := in.jars()
	if err != nil {
		return err
	}
	for _, jar := range jars {
		if err := hideUnsafeClasses(jar, root, stubs); err != nil {
			return fmt.Errorf("exclude the unsafe classes of %s: %w", jar, err)
		}
	}
	return nil
}

// hideUnsafeClasses writes an empty file to stubs for each class that jar has only below versionedPrefix, and for each
// that is compiled for Java 5 or older, such as those of ASM. Java 17 and 21 cache an old class unlinked, and crash if
// they load it before an agent redefines any class, and its subclass afterwards (JDK-8342303). Removing a class from
// the class list would not help, because the JVM also caches whatever it loads to verify another class. A stub cannot
// be loaded, so the JVM skips the classes that need it too.
func hideUnsafeClasses(jar string, root *os.Root, stubs string) error {
	r, err := zip.OpenReader(jar)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }()
	inJar := map[string]bool{}
	for _, f := range r.File {
		inJar[f.Name] = true
	}
	for _, f := range r.File {
		name := versionedPrefix.ReplaceAllString(f.Name, "")
		if filepath.Ext(name) != ".class" || !filepath.IsLocal(name) {
			continue
		}
		if inJar[name] && !isOldClass(f) {
			continue
		}
		stub := filepath.Join(stubs, name)
		if err := root.MkdirAll(filepath.Dir(stub), 0o755); err != nil {
			return err
		}
		if err := root.WriteFile(stub, nil, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// isOldClass is false for a file that cannot be read, which the JVM cannot cache either.
func isOldClass(f *zip.File) bool {
	r, err := f.Open()
	if err != nil {
		return false
	}
	defer func() { _ = r.Close() }()
	var header [8]byte // the magic number, the minor version and the major version
	_, err = io.ReadFull(r, header[:])
	return err == nil && binary.BigEndian.Uint16(header[6:]) < java6Version
}
