package model

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"math"
	"net"
	"regexp"
	"slices"
	"strings"
)

// SparkSpec holds the parts of a Spark ApplicationDescription that JobSpec has no field for. The
// executor environment is in JobSpec.Command.Env, and the driver's host:port in JobSpec.DriverAddr.
type SparkSpec struct {
	// MainClass, Args, JavaOpts, ClassPath and LibraryPath are Spark's deploy.Command. Args and
	// JavaOpts contain placeholders such as {{EXECUTOR_ID}}, which the worker replaces.
	MainClass   string
	Args        []string
	JavaOpts    []string
	ClassPath   []string
	LibraryPath []string
	// MemoryLimitMiB is the cgroup limit of each executor. Zero means no limit, as on Standalone:
	// the profile's memory is only the JVM heap.
	MemoryLimitMiB int64
	// MaxRetries is the number of executor failures that fail the application, like
	// spark.deploy.maxExecutorRetries. Zero means FailuresLimit, and -1 means no limit.
	MaxRetries int
	// UIURL is the address of the driver's web UI, or empty if it is disabled.
	UIURL string
	// EventLogDir is the URL of the directory with the driver's event log, or empty if it writes none.
	EventLogDir string
	// ConnectPort is where a Spark Connect server accepts the masters, or 0 for other drivers.
	ConnectPort int
	// Sizing says in one line what Hearth has chosen for the executors, or is empty if it has chosen nothing.
	Sizing string

	// Identity is a digest of the registration. A driver sends the same one to every master, so at
	// most one active application has it.
	Identity string
	// DriverRef is the driver's serialized RpcEndpointRef. Messages to the driver reuse its class
	// descriptors.
	DriverRef []byte
	// PeerHost is the IP address that the registration came from. Masters dial it if they cannot
	// reach the host in DriverAddr.
	PeerHost string
	// Security names the authentication and encryption that the driver used, for dialing it.
	Security string
}

// Clone returns a deep copy, or nil if s is nil.
func (s *SparkSpec) Clone() *SparkSpec {
	if s == nil {
		return nil
	}
	c := *s
	c.Args, c.JavaOpts = slices.Clone(s.Args), slices.Clone(s.JavaOpts)
	c.ClassPath, c.LibraryPath = slices.Clone(s.ClassPath), slices.Clone(s.LibraryPath)
	c.DriverRef = slices.Clone(s.DriverRef)
	return &c
}

func (s *SparkSpec) words() []string {
	return slices.Concat([]string{s.MainClass, s.UIURL, s.EventLogDir, s.Identity, s.PeerHost, s.Security, s.Sizing},
		s.Args, s.JavaOpts, s.ClassPath, s.LibraryPath)
}

func (s *SparkSpec) bytes() int {
	if s == nil {
		return 0
	}
	n := len(s.DriverRef)
	for _, w := range s.words() {
		n += len(w)
	}
	return n
}

func (s JobSpec) validateSparkKind(bad func(string, ...any)) {
	sp := s.Spark
	if sp == nil {
		bad("spark: required for kind %q", KindSpark)
		return
	}
	if _, _, err := net.SplitHostPort(s.DriverAddr); err != nil {
		bad("driver_addr %q: must be the host:port of the Spark driver", s.DriverAddr)
	}
	if s.Completions != 0 || s.DriverCert != "" {
		bad("completions and driver_cert: not supported for Spark applications")
	}
	checkName(bad, "spark: main class", sp.MainClass, true)
	checkName(bad, "spark: identity", sp.Identity, true)
	if sp.MemoryLimitMiB < 0 || sp.MemoryLimitMiB > MaxMemoryMiB {
		bad("spark: memory limit of %d MiB: must be between 0 (none) and %d", sp.MemoryLimitMiB, MaxMemoryMiB)
	}
	if sp.ConnectPort < 0 || sp.ConnectPort > math.MaxUint16 {
		bad("spark: Connect port %d: must be between 0 (none) and %d", sp.ConnectPort, math.MaxUint16)
	}
	if sp.MaxRetries < -1 || sp.MaxRetries > MaxFailuresKept {
		bad("spark: %d executor retries: must be between 1 and %d, or -1 for no limit", sp.MaxRetries, MaxFailuresKept)
	}
	if slices.ContainsFunc(sp.words(), func(w string) bool { return strings.ContainsRune(w, 0) }) {
		bad("spark: the executor command contains a NUL byte")
	}
}

// A worker advertises its Spark installations as labels with the value SparkLabelValue, and Spark
// applications and drivers require them. Spark 3.5.10 for Scala 2.12 has these labels:
//
//	spark/any  spark/3.5  spark/3.5.10  spark/build/3.4-3.5  spark/scala/2.12
const (
	SparkLabelPrefix = "spark/"
	SparkLabelValue  = "true"
	SparkLabelAny    = SparkLabelPrefix + "any"
	// SparkLabelShuffle marks a worker that runs the external shuffle service.
	SparkLabelShuffle = SparkLabelPrefix + "shuffle-service"
	// SparkLabelShufflePort has that service's port as its value, if applications need no other setting to use it.
	SparkLabelShufflePort = SparkLabelPrefix + "shuffle-port"
)

// SparkVersionLabel returns the label of a release such as "3.5.10" or a series such as "3.5".
func SparkVersionLabel(version string) string { return SparkLabelPrefix + version }

// SparkScalaLabel returns the label of a Scala binary version such as "2.12".
func SparkScalaLabel(scala string) string { return SparkLabelPrefix + "scala/" + scala }

// SparkRelease returns the release, such as "3.5.10", that a label names. ok is false for all other
// labels, including those of a series or a build.
func SparkRelease(label string) (version string, ok bool) {
	version, ok = strings.CutPrefix(label, SparkLabelPrefix)
	return version, ok && strings.Count(version, ".") >= 2 && !strings.Contains(version, "/")
}

// SparkBuildLabel returns the label of a build.
func SparkBuildLabel(b SparkBuild) string { return SparkLabelPrefix + "build/" + string(b) }

// SparkBuild is a group of Spark releases that cannot be told apart by their registration, which
// contains serialVersionUIDs but no version.
type SparkBuild string

// Supported builds.
const (
	Spark35         SparkBuild = "3.4-3.5"
	Spark35Scala213 SparkBuild = "3.4-3.5-scala2.13"
	Spark40         SparkBuild = "4.0"
	Spark41         SparkBuild = "4.1-4.2"
	Spark43         SparkBuild = "4.3"
)

// SparkBuildOf returns the build of a Spark series ("3.5") for a Scala binary version ("2.12"). An
// unknown series is its own build.
func SparkBuildOf(series, scala string) SparkBuild {
	switch series {
	case "3.4", "3.5":
		if scala == "2.13" {
			return Spark35Scala213
		}
		return Spark35
	case "4.1", "4.2":
		return Spark41
	}
	return SparkBuild(series)
}

// SparkHost returns the host of a host:port address as Spark writes it, with brackets around an
// IPv6 address. Spark compares hosts as strings, so a worker's host is always derived from its
// advertised gRPC address.
func SparkHost(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
	}
	if strings.Contains(host, ":") {
		return "[" + host + "]"
	}
	return host
}

// SparkShufflePortVar is the executor environment variable that requires SparkLabelShufflePort.
const SparkShufflePortVar = "HEARTH_SHUFFLE_PORT"

// SparkDriverVar is the executor environment variable in which a cluster-mode driver names its attempt
// if Spark's authentication is off. Otherwise the driver's secret names it.
const SparkDriverVar = "HEARTH_SPARK_DRIVER"

const sparkSecretPrefix = "hearth-spark:" //nolint:gosec // the public part

// NewSparkSecret derives the spark.authenticate.secret of a credential, which is a TokenID or a driver
// attempt (ExecutorRef.String). seed is the token's hash or the attempt's secret, and key is the
// masters' Spark secret. Neither is enough alone: users may know the key from a time when it was
// shared, and every snapshot has the seed.
func NewSparkSecret(key Secret, credential string, seed []byte) Secret {
	public := sparkSecretPrefix + credential + ":"
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(public))
	mac.Write(seed)
	return Secret(public + hex.EncodeToString(mac.Sum(nil)))
}

// SparkCredential returns the credential that a result of NewSparkSecret names, without verifying it.
// It returns "" for any other secret.
func SparkCredential(secret Secret) string {
	rest, derived := strings.CutPrefix(secret.Reveal(), sparkSecretPrefix)
	if credential, _, found := strings.Cut(rest, ":"); derived && found {
		return credential
	}
	return ""
}

// submissionPattern matches a SubmissionID. Its groups are the driver's ID and the key.
var submissionPattern = regexp.MustCompile(`(` + driverPrefix + `-\d+-\d+)-(\d+)`)

// SubmissionID returns the name by which Spark's clients know a driver on a secured cluster. They
// cannot send a token with a status or kill request, so the name itself authorizes those two. key
// must be decimal, because Airflow finds the name with the pattern driver-[0-9-]+.
func SubmissionID(id JobID, key Secret) Secret { return Secret(string(id) + "-" + key.Reveal()) }

// ParseSubmissionID splits a SubmissionID without verifying it. ok is false for any other text.
func ParseSubmissionID(text Secret) (id JobID, key Secret, ok bool) {
	m := submissionPattern.FindStringSubmatch(text.Reveal())
	if m == nil || m[0] != text.Reveal() {
		return "", "", false
	}
	return JobID(m[1]), Secret(m[2]), true
}

// WithoutSubmissionKeys replaces each SubmissionID in text with the ID of its driver.
func WithoutSubmissionKeys(text string) string { return submissionPattern.ReplaceAllString(text, "$1") }
