package launch

import (
	"archive/zip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/guard"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/wire"
)

const coreJar = "jars/spark-core_2.12-3.5.10.jar"

// newHome creates the given files, and a JDK in "jdk".
func newHome(t *testing.T, files map[string]string) string {
	t.Helper()
	home := t.TempDir()
	files["jdk/bin/java"] = ""
	for name, text := range files {
		path := filepath.Join(home, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return home
}

func diff(t *testing.T, what string, got, want any) {
	t.Helper()
	if d := cmp.Diff(want, got, cmp.AllowUnexported(Installation{})); d != "" {
		t.Errorf("%s (-want +got):\n%s", what, d)
	}
}

func TestLoad_SourcesEnvScript(t *testing.T) {
	home := newHome(t, map[string]string{
		coreJar: "", "jars/spark-core_2.12-3.5.10-tests.jar": "",
		"conf/spark-env.sh": "\ufeff#!/bin/bash\n# M\xe4rz\r\necho noise\nJAVA_HOME=$SPARK_HOME/jdk\nSPARK_LOCAL_DIRS='/a/, b'\nTWO=\"$ONE\n2\"\nunset ONE\nfalse\n",
	})
	in, err := Load(t.Context(), home, []string{"ONE=1", "LC_ALL=C"}, func(*exec.Cmd) {})
	if err != nil {
		t.Fatal(err)
	}
	diff(t, "installation", in, &Installation{Home: home, Version: "3.5.10", Scala: "2.12", Java: home + "/jdk/bin/java", Env: Env{
		"JAVA_HOME": home + "/jdk", "SPARK_LOCAL_DIRS": "/a/, b", "TWO": "1\n2", "LC_ALL": "C.UTF-8",
		"SPARK_HOME": home, "SPARK_CONF_DIR": home + "/conf", "SPARK_SCALA_VERSION": "2.12", "SPARK_ENV_LOADED": "1",
	}})
	diff(t, "local directories", in.LocalDirs(), []string{"/a", home + "/b"})
	diff(t, "labels", in.Labels(), map[string]string{
		"spark/any": "true", "spark/3.5": "true", "spark/3.5.10": "true", "spark/build/3.4-3.5": "true", "spark/scala/2.12": "true",
	})
}

func TestLoad_Errors(t *testing.T) {
	for want, files := range map[string]map[string]string{
		"spark-core_*.jar not found":                       {},
		"spark-core 3.5.10 and 4.0.5":                      {coreJar: "", "jars/spark-core_2.13-4.0.5.jar": ""},
		"java is not in PATH":                              {coreJar: ""},
		"JAVA_HOME is /nowhere, which":                     {coreJar: "", "conf/spark-env.sh": "JAVA_HOME=/nowhere"},
		"syntax error":                                     {coreJar: "", "conf/spark-env.sh": "if then"},
		"calls exit":                                       {coreJar: "", "conf/spark-env.sh": "exit 0"},
		"line 2 ends in a carriage return":                 {coreJar: "", "conf/spark-env.sh": "# Hadoop\r\nHADOOP_CONF_DIR=/etc/hadoop/conf\r\n"},
		"line 1 starts with a byte order mark":             {coreJar: "", "conf/spark-env.sh": "\ufeffA=b\n"},
		"line 1 is in UTF-16":                              {coreJar: "", "conf/spark-env.sh": "\xff\xfeA\x00=\x00"},
		"sets A to a value that ends in a carriage return": {coreJar: "", "conf/spark-env.sh": ". conf/more", "conf/more": "A=b\r\n"},
	} {
		home := newHome(t, files)
		_, err := Load(t.Context(), home, nil, func(*exec.Cmd) {})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), home) {
			t.Errorf("got %v, want an error with %q and the directory", err, want)
		}
	}
}

func TestEnsureUTF8_KeepsAUTF8Locale(t *testing.T) {
	for _, c := range []struct{ env, want Env }{
		{Env{}, Env{"LC_CTYPE": "C.UTF-8"}},
		{Env{"LANG": "de_DE.utf8"}, Env{"LANG": "de_DE.utf8"}},
		{Env{"LANG": "de_DE.UTF-8", "LC_CTYPE": "POSIX"}, Env{"LANG": "de_DE.UTF-8", "LC_CTYPE": "C.UTF-8"}},
	} {
		ensureUTF8(c.env)
		diff(t, "environment", c.env, c.want)
	}
}

func TestSelect_FirstMatch(t *testing.T) {
	installed := []*Installation{{Version: "4.1.4", Scala: "2.13"}, {Version: "4.2.1", Scala: "2.13"}, {Version: "3.5.10", Scala: "2.12"}}
	for labels, want := range map[string]string{
		"rack spark/shuffle-service":    "4.1.4",
		"spark/shuffle-port":            "4.1.4",
		"spark/build/4.1-4.2":           "4.1.4",
		"spark/build/4.1-4.2 spark/4.2": "4.2.1",
		"spark/3.5.10":                  "3.5.10",
		"spark/4.2 spark/3.5": "no Spark installation on this worker matches spark/3.5 and spark/4.2 " +
			"(installed: 4.1.4, 4.2.1, 3.5.10); add one with --spark-home",
	} {
		require := make(map[string]string)
		for name := range strings.FieldsSeq(labels) {
			require[name] = model.SparkLabelValue
		}
		if in, err := Select(installed, require); err != nil {
			diff(t, labels, err.Error(), want)
		} else {
			diff(t, labels, in.Version, want)
		}
	}
}

func testInstallation() *Installation {
	return &Installation{Home: "/spark", Version: "3.5.10", Java: "/jdk/bin/java", Env: Env{
		"SPARK_CONF_DIR": "/conf", "HADOOP_CONF_DIR": "/hadoop/", "SPARK_DIST_CLASSPATH": "/x.jar:/dist/*", "LD_LIBRARY_PATH": "/worker",
	}}
}

func testPaths() Paths {
	return Paths{Dir: "/work", LocalDirs: []string{"/d1", "/d2"}, TempDir: "/t", ResourcesFile: "/run/gpu.json", LogURL: "http://w/logs", Open: os.Open}
}

func jarOf(t *testing.T, name, content string) string {
	t.Helper()
	var jar strings.Builder
	w := zip.NewWriter(&jar)
	f, err := w.Create(name)
	if err == nil {
		_, err = f.Write([]byte(content))
	}
	if err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	return jar.String()
}

const raisedThresholds = "-XX:Tier4InvocationThreshold=100000 -XX:Tier4MinInvocationThreshold=12000 " +
	"-XX:Tier4CompileThreshold=300000 -XX:Tier4BackEdgeThreshold=800000 "

func TestProcess_ChosenJITOptionsWin(t *testing.T) {
	for _, c := range []struct{ option, variable, site string }{
		{option: "-XX:+TieredCompilation"},
		{option: "-XX:CompileThresholdScaling=2"},
		{option: "@options"},
		{variable: "JAVA_TOOL_OPTIONS=-Da -XX:Tier4BackEdgeThreshold=1"},
		{variable: "JDK_JAVA_OPTIONS=-XX:-TieredCompilation"},
		{site: "-XX:Tier4BackEdgeThreshold=1"},
	} {
		in, executor := testInstallation(), &wire.LaunchRequest{Spec: wire.LaunchSpec{Spark: &model.SparkSpec{JavaOpts: []string{c.option}}}}
		in.Env["SPARK_CONF_DIR"], executor.Spec.Command.Env = newHome(t, map[string]string{"java-opts": c.site}), []string{c.variable}
		for _, o := range []*wire.LaunchRequest{executor, driverRequest(props{"spark.driver.extraJavaOptions": c.option}, c.variable)} {
			if p, err := in.Process(o, Node{}, testPaths()); err != nil || strings.Contains(strings.Join(p.Argv, " "), raisedThresholds) {
				t.Errorf("%+v: got %q, %v; want none of Hearth's thresholds", c, p.Argv, err)
			}
		}
	}
}

func TestProcess_Executor(t *testing.T) {
	const app = "app-20261130061500-0001"
	o := &wire.LaunchRequest{Ref: model.ExecutorRef{Job: app, Executor: 7}, Cores: 2, MemoryMiB: 984, OverheadMiB: 384, Profile: 1, Spec: wire.LaunchSpec{
		MergedInto: "driver-20261130061500-0001",
		Spark: &model.SparkSpec{
			MainClass: "Backend", ClassPath: []string{"/x.jar"}, LibraryPath: []string{"/lib"},
			JavaOpts: []string{"-Dlog={{APP_ID}}-{{EXECUTOR_ID}}", "-Dspark.authenticate.secret=old"},
			Args: strings.Fields("--executor-id {{EXECUTOR_ID}} --hostname {{HOSTNAME}} --cores {{CORES}} --app-id {{APP_ID}} " +
				"--worker-url {{WORKER_URL}} --resourceProfileId {{RESOURCE_PROFILE_ID}}"),
		},
		ProcessSpec: model.ProcessSpec{
			Command: model.Command{Env: []string{"SPARK_HOME=/laptop", "JAVA_HOME=/jdk21", "LD_LIBRARY_PATH=/env"}},
		},
	}}
	o.SparkSecret = "s3"
	got, err := testInstallation().Process(o, Node{Host: "node7", Bind: "0.0.0.0", Secret: "shared"}, testPaths())
	if err != nil {
		t.Fatal(err)
	}
	diff(t, "process", got, Process{
		Inputs: []string{"/x.jar", "/lib"},
		Keys:   guard.Keys("s3", ""),
		Argv: strings.Fields("/jdk21/bin/java -javaagent:.hearth-agent.jar=guard,codecs,files,kryo -Djava.io.tmpdir=/t -Dhadoop.tmp.dir=/t " +
			"-Dspark.decommission.enabled=true -Dspark.storage.decommission.enabled=true " +
			"-Dspark.storage.decommission.rddBlocks.enabled=true -Dspark.storage.decommission.shuffleBlocks.enabled=true " +
			"-Dspark.storage.decommission.replicationReattemptInterval=1s " +
			"-cp /x.jar:/conf/:/spark/jars/*:/hadoop/:/dist/* -Xmx600M " + raisedThresholds + "-Dlog=" + app + "-7 Backend " +
			"--executor-id 7 --hostname node7 --cores 2 --app-id " + app + " --resourceProfileId 1 --bind-address 0.0.0.0 --resourcesFile /run/gpu.json"),
		Env: Env{
			"SPARK_HOME": "/spark", "JAVA_HOME": "/jdk21", "LD_LIBRARY_PATH": "/lib:/env:/worker", "_SPARK_AUTH_SECRET": "s3",
			"SPARK_EXECUTOR_DIRS": "/d1:/d2", "SPARK_LOG_URL_STDOUT": "http://w/logs/stdout", "SPARK_LOG_URL_STDERR": "http://w/logs/stderr",
			"PYTHONPATH": ".hearth-project/.hearth:/work/.hearth-project/.hearth:/work/.hearth-python",
			heapBytesVar: "629145600", "SPARK_LOCAL_HOSTNAME": "node7",
		},
		Files: []model.File{{Name: ".hearth-agent.jar", Mode: 0o600, Data: jvm.AgentJar()}, jvm.PythonClient()},
	})
}

func TestLoad_ReadsModuleOptions(t *testing.T) {
	const pool = "\x01\x00\x04Code\x08\x00\x09\x01\x00\x0a-XX:+Ignor\x08\x00\x0b\x01\x00\x2d--add-opens=a/b=ALL-UNNAMED\x01\x00\x01 "
	home := newHome(t, map[string]string{
		coreJar: "", "jars/spark-launcher_2.12-3.5.10.jar": jarOf(t, "org/apache/spark/launcher/JavaModuleOptions.class", pool),
	})
	in, err := Load(t.Context(), home, []string{"JAVA_HOME=" + home + "/jdk"}, func(*exec.Cmd) {})
	if err != nil {
		t.Fatal(err)
	}
	diff(t, "options", in.ModuleOptions, []string{"-XX:+Ignor", "--add-opens=a/b=ALL-UNNAMED"})
}

func TestProcess_AppliesJavaOptsFile(t *testing.T) {
	in := testInstallation()
	in.Env["SPARK_CONF_DIR"] = newHome(t, map[string]string{"java-opts": "# it's M\xe4rz\n-Da='b #c'\u00a0# \"\n-Dd=#1 --add-opens a/b"})
	p, err := in.Process(&wire.LaunchRequest{Spec: wire.LaunchSpec{Spark: &model.SparkSpec{}}}, Node{}, testPaths())
	if err != nil {
		t.Fatal(err)
	}
	// The last value of a property counts.
	want := slices.Concat(tempOptions("/t"), executorDefaults(), []string{"-Da=b #c", "-Dd=#1", "--add-opens", "a/b", "-cp"})
	diff(t, "options", p.Argv[2:2+len(want)], want)

	in.Env["SPARK_CONF_DIR"] = newHome(t, map[string]string{"java-opts": "-Da=b c"})
	if _, err := in.Process(driverRequest(nil), Node{}, testPaths()); err == nil || !strings.Contains(err.Error(), "java-opts: word 2") {
		t.Errorf("got %v, want an error that names the file", err)
	}
}

func TestProcess_DriverIgnoresJupyterAsItsPython(t *testing.T) {
	home := newHome(t, map[string]string{coreJar: "", "conf/spark-env.sh": "JAVA_HOME=$SPARK_HOME/jdk\nPYSPARK_DRIVER_PYTHON=/opt/bin/jupyter-lab"})
	in, err := Load(t.Context(), home, []string{"PATH=" + os.Getenv("PATH")}, func(*exec.Cmd) {})
	if err != nil {
		t.Fatal(err)
	}
	diff(t, "the worker's variable", in.Env[driverPythonVar], "")
	for python, want := range map[string]string{"jupyter": "", "/opt/bin/python": "/opt/bin/python"} {
		p, written := driverOf(t, testInstallation(), driverRequest(props{"spark.pyspark.driver.python": python}, driverPythonVar+"="+python), Node{})
		diff(t, "the job's settings", []string{p.Env[driverPythonVar], written["spark.pyspark.driver.python"]}, []string{want, want})
	}
}

func TestShuffleService_AuthenticatesWithTLSOrSecret(t *testing.T) {
	for node, want := range map[Node]string{{}: "false", {Secret: "sesame"}: "true", {Secure: true}: "true"} {
		p := testInstallation().ShuffleService(Shuffle{}, node)
		diff(t, "authenticate", p.Argv[len(p.Argv)-1], want)
		diff(t, "shared secret", p.Env["_SPARK_AUTH_SECRET"], "")
	}
}

func TestProcess_UsesClassCacheOnlyWhereItMatches(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*wire.LaunchRequest)
		want   string
	}{
		"plain":            {func(*wire.LaunchRequest) {}, "-XX:SharedArchiveFile=/a.jsa -Xlog:cds*=off -cp /spark/jars/*:/conf/:"},
		"extra class path": {func(o *wire.LaunchRequest) { o.Spec.Spark.ClassPath = []string{"/mine"} }, "-cp /mine:/conf/:"},
		"large heap":       {func(o *wire.LaunchRequest) { o.MemoryMiB = 64 << 10 }, "-cp /conf/:"},
		"other Java":       {func(o *wire.LaunchRequest) { o.Spec.Command.Env = []string{"JAVA_HOME=/8"} }, "-cp /conf/:"},
		"the same Java":    {func(o *wire.LaunchRequest) { o.Spec.Command.Env = []string{"JAVA_HOME=/jdk"} }, "-XX:SharedArchiveFile"},
		"own sharing":      {func(o *wire.LaunchRequest) { o.Spec.Spark.JavaOpts = []string{"-Xshare:on"} }, "-cp /conf/:"},
	} {
		o := &wire.LaunchRequest{Spec: wire.LaunchSpec{Spark: &model.SparkSpec{}}}
		c.change(o)
		p, err := testInstallation().Process(o, Node{}, Paths{ClassCache: "/a.jsa", Open: os.Open})
		if err != nil || !strings.HasPrefix(strings.Join(p.Argv[2+len(tempOptions(""))+len(executorDefaults()):], " "), c.want) {
			t.Errorf("%s: got %q, %v; want options that start with %q", name, p.Argv, err, c.want)
		}
	}
}

func TestClassCacheName_FollowsJarsAndProtectsConfiguration(t *testing.T) {
	jar := jarOf(t, "log4j2.properties", "")
	home := newHome(t, map[string]string{coreJar: jar, "conf/core-site.xml": ""})
	in := &Installation{Home: home, Java: home + "/jdk/bin/java", Env: Env{"SPARK_CONF_DIR": home + "/conf"}}
	after := func(file, text string) (string, error) {
		if err := os.WriteFile(filepath.Join(home, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return in.ClassCacheName()
	}
	first, _ := in.ClassCacheName()
	if second, err := after("jars/new.jar", jar); err != nil || second == first {
		t.Errorf("after adding a jar: got %q, %v; want another name than %q", second, err, first)
	}
	if _, err := after("conf/log4j2.properties", ""); err == nil {
		t.Error("got no error although a jar would hide a configuration file")
	}
}

func TestHelperJVMs_HavePrivateTempDir(t *testing.T) {
	home := newHome(t, map[string]string{"bin/spark-submit": "#!/bin/sh\necho $TMPDIR $JAVA_TOOL_OPTIONS; exit 1"})
	in, dir := &Installation{Home: home, Env: Env{"TMPDIR": "/tmp"}}, t.TempDir()
	want := dir + ` -Djava.io.tmpdir="` + dir + `"`
	if _, err := in.CreateClassCache(t.Context(), dir, func(*exec.Cmd) {}); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("training: got %v, want %s", err, want)
	}
	env := in.ShuffleService(Shuffle{TempDir: dir}, Node{}).Env
	diff(t, "shuffle service", env["TMPDIR"]+" "+env["JAVA_TOOL_OPTIONS"], want)
}
