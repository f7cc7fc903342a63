package launch

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestCreateClassCache_ExcludesClassesThatCrashWithAgents(t *testing.T) {
	const (
		safe    = "a/New\n@lambda-form-invoker [LF_RESOLVE] java.lang.invoke.Invokers$Holder invoker L3_L\n"
		species = "@lambda-form-invoker [SPECIES_RESOLVE] java.lang.invoke.BoundMethodHandle$Species_LI\n"
		header  = "\xca\xfe\xba\xbe\x00\x00\x00"
	)
	home := newHome(t, map[string]string{
		"jars/java5.jar":   jarOf(t, "a/Old.class", header+"\x31"),
		"jars/java6.jar":   jarOf(t, "a/New.class", header+"\x32"),
		"jars/multi.jar":   jarOf(t, "META-INF/versions/9/a/Versioned.class", header+"\x35"),
		"jars/outside.jar": jarOf(t, "../Old.class", header+"\x31"),
		"bin/spark-submit": "#!/bin/sh\nprintf %s '" + species + safe + species + "' >classes.txt",
		// It records what the JVM that writes the cache would see.
		"bin/java": `#!/bin/sh
			for arg; do case $arg in
			-XX:SharedClassListFile=*) { echo "$3"; find . -type f -size 0 | sort; cat "${arg#*=}"; } >"$SEEN";;
			esac; done`,
	})
	seen := filepath.Join(home, "seen")
	in := &Installation{Home: home, Java: home + "/bin/java", Env: Env{"PATH": os.Getenv("PATH"), "SEEN": seen}}
	if _, err := in.CreateClassCache(t.Context(), t.TempDir(), func(*exec.Cmd) {}); err != nil {
		t.Fatal(err)
	}
	got, _ := os.ReadFile(seen)
	diff(t, "class path, stubs and class list", string(got), ":"+home+"/jars/*\n./a/Old.class\n./a/Versioned.class\n"+safe)
}

func TestProcess_ClassCacheYieldsToOptionsFromEverySource(t *testing.T) {
	for option, want := range map[string]bool{
		"-Da=-javaagent:b -Dmail=a@b":   true,
		"-XX:+UseZGC":                   true,
		"-XX:StartFlightRecording":      true,
		"-Da -javaagent:/otel.jar":      false,
		`"-javaagent:/my agent.jar"`:    false,
		"-agentlib:jdwp=server=y":       false,
		"-agentpath:/libprofiler.so":    false,
		"-Xrunjdwp:server=y":            false,
		"-Xshare:off":                   false,
		"-XX:ArchiveClassesAtExit=a":    false,
		"-XX:AOTCache=a":                false,
		"-Djava.system.class.loader=My": false,
		"@options":                      false,
		"'@my options'":                 false,
		"-XX:Flags=.hotspotrc":          false,
		"-XX:VMOptionsFile=options":     false,
	} {
		for _, source := range []string{"job", "java-opts", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS", "worker"} {
			in, paths := testInstallation(), testPaths()
			paths.ClassCache = "/a.jsa"
			requests := executorAndDriver("-Da", "")
			switch source {
			case "job":
				requests = executorAndDriver(option, "")
			case "java-opts":
				in.Env["SPARK_CONF_DIR"] = newHome(t, map[string]string{source: option})
			case "worker":
				in.Env["JAVA_TOOL_OPTIONS"] = option
			default:
				requests = executorAndDriver("-Da", source+"="+option)
			}
			for _, o := range requests {
				p, err := in.Process(o, Node{}, paths)
				if got := strings.Contains(strings.Join(p.Argv, " "), "/a.jsa"); err != nil || got != want {
					t.Errorf("%s from %s: uses the class cache: got %v (%v), want %v", option, source, got, err, want)
				}
			}
		}
	}
}
