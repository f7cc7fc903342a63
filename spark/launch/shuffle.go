package launch

import (
	"archive/zip"
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/jvm"
)

// GrantFile tells the shuffle service about one application, which must not be able to change it. The
// service forgets the application when the file is removed.
const GrantFile = ".hearth-shuffle"

// GCMFile is an empty file beside the GrantFile of an application that uses AES-GCM with version 2 of the handshake.
// Spark's clients do not tell a server their cipher.
const GCMFile = ".hearth-shuffle-gcm"

// HasGCMFix reports whether the Spark in home has the fix for SPARK-56227, without which a JVM reads only the first
// AES-GCM message of a connection. It looks for a method that the fix has added, so it also finds a vendor's backport.
func HasGCMFix(home string) bool {
	in := Installation{Home: home}
	if in.readVersion() != nil {
		return false
	}
	name := fmt.Sprintf("spark-network-common_%s-%s.jar", in.Scala, in.Version)
	jar, err := zip.OpenReader(filepath.Join(in.Home, "jars", name))
	if err != nil {
		return false
	}
	defer func() { _ = jar.Close() }()
	class, err := fs.ReadFile(jar, "org/apache/spark/network/crypto/GcmTransportCipher$DecryptionHandler.class")
	return err == nil && bytes.Contains(class, []byte("resetForNextMessage"))
}

// AllHaveGCMFix reports whether there are installations in homes, and all have that fix. A host without Spark cannot
// know which release the cluster will get.
func AllHaveGCMFix(homes []string) bool {
	return len(homes) > 0 && !slices.ContainsFunc(homes, func(home string) bool { return !HasGCMFix(home) })
}

// Grant returns the content of a GrantFile: the application's secret, and the only directories in which
// it may read and remove blocks.
func Grant(secret model.Secret, dirs []string) []byte {
	return []byte(secret.Reveal() + "\x00" + strings.Join(dirs, "\x00"))
}

// Shuffle configures the external shuffle service.
type Shuffle struct {
	Port int
	// Dir receives Process.Files, and TempDir the JVM's temporary files.
	Dir, TempDir string
	// WorkDir is the worker's work directory, in which the service looks for APP/GrantFile.
	WorkDir string
}

// ShuffleService returns the external shuffle service. It keeps its recovery database in its working
// directory. Like Spark's, it reads spark-defaults.conf and the SPARK_DAEMON_ variables.
func (in *Installation) ShuffleService(s Shuffle, node Node) Process {
	jar := jvm.Jar()
	jar.Mode = 0o644 // the service's account does not own it
	classPath := []string{
		filepath.Join(s.Dir, jar.Name), in.Env["SPARK_DAEMON_CLASSPATH"], in.Env["SPARK_DIST_CLASSPATH"],
	}
	classPath = slices.DeleteFunc(classPath, func(entry string) bool { return entry == "" })
	env := Env{
		"TMPDIR": s.TempDir,
		// spark-class applies the daemon variables only to the classes that it knows.
		"SPARK_DRIVER_MEMORY": cmp.Or(in.Env["SPARK_DAEMON_MEMORY"], "1g"),
		"JAVA_TOOL_OPTIONS": strings.TrimSpace(fmt.Sprintf(`%s -Djava.io.tmpdir="%s" %s %s`,
			in.Env["JAVA_TOOL_OPTIONS"], s.TempDir, in.Env["SPARK_DAEMON_JAVA_OPTS"], in.Env["SPARK_SHUFFLE_OPTS"])),
		"SPARK_DIST_CLASSPATH": strings.Join(classPath, ":"),
	}
	in.nameHost(env, node)
	authenticate := node.Secure || node.Secret != ""
	return Process{
		Argv: []string{
			filepath.Join(in.Home, "bin", "spark-class"), jvm.ShuffleService,
			node.Bind, strconv.Itoa(s.Port), s.WorkDir, strconv.FormatBool(authenticate),
		},
		Env:   env,
		Files: []model.File{jar},
	}
}
