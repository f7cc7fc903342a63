package diagnose

import (
	"strings"
	"testing"
)

func TestDriver_QuotesNoStartupOutput(t *testing.T) {
	const (
		settings = ":: loading settings :: url = jar:file:/spark/jars/ivy-2.5.1.jar!/ivysettings.xml\n"
		ivy      = "Ivy Default Cache set to: /h/.ivy2/cache\ncom.typesafe#config added as a dependency\n" +
			":: retrieving :: org.apache.spark#spark-submit-parent-1\n\tconfs: [default]\n"
		started  = "some agent 1.0 is attached\n26/01/02 03:04:05 INFO SparkContext: Running Spark version 3.5.10\n"
		shutdown = "26/01/02 03:04:09 INFO ShutdownHookManager: Shutdown hook called\n"
		jvm      = "NOTE: Picked up JDK_JAVA_OPTIONS: -Da\nOpenJDK 64-Bit Server VM warning: Sharing is only supported\n" +
			"SLF4J: Failed to load class \"org.slf4j.impl.StaticLoggerBinder\".\n"
	)
	for name, tc := range map[string]struct {
		logs Logs
		want string
	}{
		"Ivy":             {Logs{Stdout: settings + "03:04:08 ERROR shop - no orders\n", Stderr: ivy}, "03:04:08 ERROR shop - no orders"},
		"only routine":    {Logs{Stdout: settings + "03:04:08 [main] WARN  shop - rows=3\n", Stderr: ivy}, ""},
		"the JVM":         {Logs{Stdout: "no orders\n", Stderr: jvm}, "no orders"},
		"before Spark":    {Logs{Stdout: "no orders\n", Stderr: started + shutdown}, "no orders"},
		"unknown and old": {Logs{Stdout: "no orders\n", Stderr: "some agent 1.0 is attached\n", OldStderr: true}, "no orders"},
		"own stderr":      {Logs{Stdout: "3 rows\n", Stderr: ivy + started + "no orders\n" + shutdown}, "no orders"},
	} {
		if got := ofJVM(t, Driver, tc.logs).String(); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestProgram_QuotesItsOwnLastLine(t *testing.T) {
	for name, tc := range map[string]struct {
		logs Logs
		want string
	}{
		"stderr":          {Logs{Stdout: "3 rows\n", Stderr: "10%\r20%\rno orders\n"}, "no orders"},
		"indented":        {Logs{Stderr: "Caused by:\n  no orders\n"}, "no orders"},
		"data":            {Logs{Stdout: "ann,42\n"}, ""},
		"error in stdout": {Logs{Stdout: "ERROR: no orders\n", Stderr: "Using CPython 3.11\n"}, "ERROR: no orders"},
		"a summary":       {Logs{Stdout: "checked 10 files, 0 failed\n", Stderr: "no orders\n"}, "no orders"},
		"a survived bind": {Logs{Stderr: "bind: Address already in use\nTraceback (most recent call last):\n  File \"a.py\"\nKeyError: 1\n"}, "KeyError: 1"},
		"old stderr":      {Logs{Stdout: "ann,42\n", Stderr: "Using CPython 3.11\n", OldStderr: true}, ""},
		"slow cleanup":    {Logs{Stdout: "cleaned up\n", Stderr: "KeyError: 1\n", OldStderr: true}, "KeyError: 1"},
		"Python warning":  {Logs{Stderr: "a.py:3: FutureWarning: x\n  warnings.warn(x)\n"}, ""},
		"pip":             {Logs{Stderr: "WARNING: Running pip as root\n\n[notice] To update, run: pip\n"}, ""},
		"went on":         {Logs{Stderr: "Using CPython 3.11\nINFO:job:loading\n"}, ""},
		"logged at exit":  {Logs{Stderr: "KeyError: 1\nINFO:job:closing\n"}, "KeyError: 1"},
		"Hearth's line":   {Logs{Stderr: "no orders\nWARNING: Hearth: killed \"sleep\"\n"}, "no orders"},
	} {
		if got := ofProgram(t, tc.logs).String(); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

// The first three outputs are from Java 17, without most stack frames.
func TestPortsInUse_FromErrorOrOptions(t *testing.T) {
	const (
		bind     = "java.net.BindException: Address already in use\n\tat java.base/sun.nio.ch.Net.bind0(Native Method)\n"
		exporter = "Failed to start Prometheus JMX Exporter\n\n" + bind + "\nPrometheus JMX Exporter exiting\n"
		agent    = "-Dspark.driver.port=4 -javaagent:/opt/jmx_prometheus_javaagent-1.0.1.jar="
	)
	for _, tc := range []struct{ stderr, options, want string }{
		{exporter, agent + "9405:/opt/jmx.yaml", "9405"},
		{
			"Caused by: java.rmi.server.ExportException: Port already in use: 9010; nested exception is: \n\t" + bind + "Caused by: " + bind,
			"-Dcom.sun.management.jmxremote.port=9010 -Dcom.sun.management.jmxremote.rmi.port=9010", "9010",
		},
		{"ERROR: transport error 202: bind failed: Address already in use\n" +
			"ERROR: JDWP Transport dt_socket failed to initialize, TRANSPORT_INIT(510)\n" +
			"JDWP exit error AGENT_ERROR_TRANSPORT_INIT(197): No transports initialized\n", "-agentlib:jdwp=transport=dt_socket,server=y,address=*:5005", "5005"},
		{exporter, agent + "0.0.0.0:9405:jmx.yaml", "9405"},
		{exporter, agent + "[::1]:9405:jmx.yaml -javaagent:jolokia.jar=host=a,port=8778", "9405 8778"},
		{"0 ERROR Backend: Executor self-exiting due to : Unable to create executor\njava.net.BindException: Address already in use: " +
			"Service 'NettyBlockTransferService' failed after 0 retries (starting from 7079)! Consider\n", agent + "9405:a", "7079"},
	} {
		f := ofJVM(t, Executor, Logs{Stderr: tc.stderr})
		if got := strings.Join(PortsInUse(f.String(), tc.options), " "); f.Cause != PortInUse || got != tc.want {
			t.Errorf("%s: got %q and the ports %q, want %q", tc.options, f, got, tc.want)
		}
	}
	if got := ofProgram(t, Logs{Stderr: exporter}).Cause; got != PortInUse {
		t.Errorf("a command: got the cause %q, want %q", got, PortInUse)
	}
	survived := "Could not start Jolokia agent: " + bind + "26/01/02 03:04:05 WARN NativeCodeLoader: no library\nno orders\n"
	if got := ofJVM(t, Driver, Logs{Stderr: survived}).String(); got != "no orders" {
		t.Errorf("a driver that went on: got %q, want its last line", got)
	}
}
