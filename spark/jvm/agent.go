package jvm

import "strings"

// AgentJarName ends the file name of every copy of AgentJar.
const AgentJarName = ".hearth-agent.jar"

// AgentJar returns the jar with the Java agent and all other classes, which serves all supported releases. `make java`
// builds it.
func AgentJar() []byte { return read("hearth-spark.jar") }

// Feature names a part of the agent that is off unless AgentOption lists it.
type Feature string

const (
	// Guard closes connections whose peer sends a request before it has authenticated, and refuses to open a
	// port that has no authentication. If it cannot attach to a release, the JVM prints the reason and exits with 1.
	Guard Feature = "guard"
	// Codecs loads the native compression libraries while the disk has room for them.
	Codecs Feature = "codecs"
	// Files lets an executor reach the working directory of a cluster-mode driver on another host, and records when
	// Spark fetches inputs into the executor's own. It also refuses to create files that the driver would not find.
	Files Feature = "files"
	// Kryo makes a task fail if it cannot write the end of a shuffle file or a cached block, as on a full disk.
	// A driver needs it too, because it runs the tasks of a local master.
	Kryo Feature = "kryo"
	// Disks makes a client-mode driver refuse to write a dataset to a disk that its executors do not share. A
	// cluster-mode driver always does that.
	Disks Feature = "disks"
	// Allocation makes dynamic allocation safe as a default, and lets the driver pause executors. A client-mode driver
	// ignores it if its properties have their own list of default plugins.
	Allocation Feature = "allocation"
)

// ParallelismEndpoint is the driver's RPC endpoint that takes the number of cores which its application may get.
// The driver has it if its registration has "true" for ParallelismProperty.
const (
	ParallelismEndpoint = "HearthParallelism"
	ParallelismProperty = "spark.network.hearth.parallelism"
)

// PausesEndpoint is the driver's RPC endpoint that pauses and decommissions executors. The driver has it if its
// registration has model.PausesOption.
const PausesEndpoint = "HearthPauses"

// GuardedProperty is "true" in a JVM that Guard has attached to. A driver's registration includes it.
const GuardedProperty = "spark.network.hearth.guarded"

// StreamingShuffleProperty is "true" for a job or session that may use Spark 4.3's streaming shuffle although that
// ignores spark.authenticate. Otherwise Guard fails the tasks that would open its port.
const StreamingShuffleProperty = "spark.hearth.allowUnauthenticatedStreamingShuffle"

// AgentOption returns the JVM option that loads the agent from path, which must not contain "=".
func AgentOption(path string, features ...Feature) string {
	names := make([]string, len(features))
	for i, feature := range features {
		names[i] = string(feature)
	}
	return "-javaagent:" + path + "=" + strings.Join(names, ",")
}
