package launch

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/wire"
)

// cometVar tells Comet.java the release of Comet that is on a driver's class path.
const cometVar = "_HEARTH_COMET"

const cometLogVar = "COMET_LOG_LEVEL"

const (
	// minNativeMiB holds a few batches of a sort. With less, Comet fails instead of spilling.
	minNativeMiB = 256
	// minHeapBesideNativeMiB is just above the least with which Spark starts.
	minHeapBesideNativeMiB = 512
)

// WantsComet reports whether a process should get Comet's files.
func WantsComet(spec *wire.LaunchSpec) bool {
	props := spec.SparkProperties
	asked := spec.UsesSpark() && comet.ModeOf(props) != comet.Off && props[comet.ReasonProperty] == ""
	return asked || comet.OutcomeOf(spec.Spark).Version != ""
}

// WhyNoComet returns why the installation cannot run the pinned Comet on this host, or "".
func (in *Installation) WhyNoComet() string {
	switch {
	case !strings.HasPrefix(in.Version, comet.Series+"."):
		return fmt.Sprintf("Comet needs Spark %s, and the job runs on Spark %s", comet.Series, in.Version)
	case !comet.SupportsCPU():
		return "the worker's CPU is too old for Comet"
	case in.hasOwnComet:
		return in.Home + " has a Comet of its own"
	}
	return ""
}

// LocalCometJar returns the path from which the worker takes Comet's jar, if it exists, instead of downloading it.
func (in *Installation) LocalCometJar() string { return filepath.Join(in.Home, "comet", comet.JarName) }

// WithComet returns a copy whose class cache also covers Comet. dir is as Paths.CometDir.
func (in *Installation) WithComet(dir string) *Installation {
	with := *in
	with.cometDir = dir
	return &with
}

func cometJar(dir string) string { return filepath.Join(dir, comet.JarName) }

// trainComet changes the environment of the job that CreateClassCache runs, and returns more options for it.
func (in *Installation) trainComet(env Env) []string {
	if in.cometDir == "" {
		return nil
	}
	env["SPARK_DIST_CLASSPATH"] = strings.TrimPrefix(env["SPARK_DIST_CLASSPATH"]+":"+cometJar(in.cometDir), ":")
	return []string{
		"--driver-library-path", in.cometDir,
		"--conf", "spark.plugins=" + comet.Plugin, "--conf", "spark.comet.exec.onHeap.enabled=true",
	}
}

// accelerateDriver gives a driver Comet's files, or records in props why it runs without them. asked has the
// properties of the submission, and props also has the worker's defaults.
func (in *Installation) accelerateDriver(j *jvmSpec, asked, props map[string]string) error {
	delete(j.env, cometVar) // a job that another job submits may have inherited it
	mode := comet.ModeOf(asked)
	if mode == comet.Off || props[comet.ReasonProperty] != "" {
		return nil
	}
	for _, reason := range []string{in.WhyNoComet(), comet.Conflict(props)} {
		if reason != "" && mode == comet.Required {
			return comet.Refusal(reason)
		}
		if reason != "" {
			props[comet.ReasonProperty] = reason
			return nil
		}
	}
	j.comet, j.env[cometVar] = true, comet.Version
	j.env[cometLogVar] = cmp.Or(j.env[cometLogVar], "WARN") // Log4j does not filter the native library's records
	return nil
}

// accelerateExecutor gives an executor Comet's files if its driver uses Comet, and moves half of its heap's
// allocation to Spark's off-heap pool. Comet takes its memory from that pool, and so do Spark's own SQL operators.
//
// -Xmx stays unless the job tunes its heap, so a program that needs its whole heap keeps working.
// The size is a JVM option and not a property of the driver, because executors can differ in size.
func (in *Installation) accelerateExecutor(j *jvmSpec, o *wire.LaunchRequest) error {
	outcome := comet.OutcomeOf(o.Spec.Spark)
	if outcome.Version == "" {
		return nil
	}
	if outcome.Version != comet.Version {
		return fmt.Errorf("the driver has Comet %.32s, but this worker has Comet %s; submit the job again",
			outcome.Version, comet.Version)
	}
	if reason := in.WhyNoComet(); reason != "" {
		return comet.Refusal(reason)
	}
	j.comet, j.env["COMET_WORKER_THREADS"] = true, strconv.Itoa(o.Cores)
	if !outcome.NeedsMemory {
		return nil
	}
	nativeMiB := max(j.heapMiB/2, minNativeMiB)
	j.fullHeapMiB, j.nativeMiB = j.configuredHeapMiB(), nativeMiB
	j.heapMiB = max(j.heapMiB-nativeMiB, min(j.heapMiB, minHeapBesideNativeMiB))
	j.defaults = append(slices.Clip(j.defaults),
		"-Dspark.memory.offHeap.enabled=true", fmt.Sprintf("-Dspark.memory.offHeap.size=%dm", nativeMiB))
	return nil
}
