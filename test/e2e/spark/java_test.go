//go:build e2e && spark

package spark

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hearthd/hearth/internal/diagnose"
	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/test/e2e"
	"github.com/hearthd/hearth/test/support/testport"
)

// forEveryRelease is forEachSpark, but includes the releases that otherwise get only a smoke test.
func forEveryRelease(t *testing.T, test func(*testing.T, e2e.SparkInstall)) {
	for _, s := range allInstalls(t) {
		t.Run(s.Version, func(t *testing.T) {
			countInMatrix(t, s.Version)
			test(t, s)
		})
	}
}

// janino is the main class of the compiler that ships with Spark. Its arguments are a source file, the class to run,
// and that class's arguments.
const janino = "org.codehaus.janino.SimpleCompiler"

// startJava starts a JVM with Spark's jars. The directory first, if set, precedes them on the class path.
func startJava(t *testing.T, s e2e.SparkInstall, first string, args ...string) *e2e.LoggedProcess {
	classPath := strings.TrimPrefix(first+":"+s.Home+"/jars/*", ":")
	return e2e.StartLogged(t, "java", nil, slices.Concat([]string{"java", e2e.QuickJIT, "-cp", classPath}, args)...)
}

func agentJar(t *testing.T) string {
	path := filepath.Join(t.TempDir(), jvm.AgentJarName)
	if err := os.WriteFile(path, jvm.AgentJar(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func guardOption(t *testing.T) string { return jvm.AgentOption(agentJar(t), jvm.Guard) }

// Maven also checks the formatting, and runs the unit tests. The copy shows that the bytes depend on no directory.
func TestSparkJava_JarIsCurrent(t *testing.T) {
	countInMatrix(t, sparkInstalls(t)[0].Version)
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(e2e.RepoPath("spark/jvm"))); err != nil {
		t.Fatal(err)
	}
	e2e.RunTool(t, "", "mvn", "--batch-mode", "--quiet", "--file", dir, "clean", "verify")
	if e2e.ReadText(t, filepath.Join(dir, "dist/target/hearth-spark.jar")) != string(jvm.AgentJar()) {
		t.Error("spark/jvm/hearth-spark.jar does not match its sources: run make java")
	}
}

func TestSparkJava_JarLinksToEveryRelease(t *testing.T) {
	forEveryRelease(t, func(t *testing.T, s e2e.SparkInstall) {
		e2e.RunTool(t, "", e2e.RepoPath("tools/check-java.sh"), s.Home)
	})
}

func TestSparkJava_GuardClosesUnauthenticatedConnections(t *testing.T) {
	forEveryRelease(t, func(t *testing.T, s e2e.SparkInstall) {
		plain, streaming, impostor := testport.Listen(t), testport.Listen(t), testport.Listen(t)
		portOf := func(l net.Listener) string { return strings.TrimPrefix(l.Addr().String(), "127.0.0.1:") }
		servers := startJava(t, s, "", guardOption(t), janino, e2e.SparkTestdata(t, "Servers.java"), "Servers",
			portOf(plain), portOf(streaming), portOf(impostor))
		ports := servers.AwaitLog(t, `ports (\d+) (\d+) (\d+)\n`)[1:]
		for i, server := range []string{"without authentication", "of files", "of blocks"} {
			for what, request := range map[string][]byte{"file": fileRequest("/files/a"), "block": blockRequest()} {
				response, err := askAsStranger("127.0.0.1:"+ports[i], request)
				if wantResponse := i == 0; err != nil || (response != "") != wantResponse {
					t.Errorf("the server %s, asked for a %s: got %q, error %v", server, what, response, err)
				}
			}
		}

		const rpcRequest = 3 // which Spark would buffer, and then reject with a response
		if response, err := askAsStranger("127.0.0.1:"+ports[1], sparkFrame(rpcRequest, make([]byte, 1<<20))); err != nil || response != "" {
			t.Errorf("after a request of 1 MiB: got %q, error %v", response, err)
		}

		servers.AwaitLog(t, "connected\n")
		for listener, wantResponse := range map[net.Listener]bool{plain: true, streaming: true, impostor: false} {
			conn, err := listener.Accept()
			if err != nil {
				t.Fatal(err)
			}
			if response := ask(conn, fileRequest("/files/a")); (response != "") != wantResponse {
				t.Errorf("on an outbound connection: got %q, want a response: %t", response, wantResponse)
			}
		}
	})
}

func TestSparkJava_DriverDoesNotStartUnguarded(t *testing.T) {
	s := sparkInstalls(t)[0]
	countInMatrix(t, s.Version)
	for change, members := range map[string]string{
		"channelActive": "io.netty.channel.Channel channel; RpcHandler rpcHandler;",
		"rpcHandler":    "io.netty.channel.Channel channel; public void channelActive() {}",
	} {
		dir := t.TempDir()
		source := filepath.Join(dir, "TransportRequestHandler.java")
		text := "package org.apache.spark.network.server; public class TransportRequestHandler {" + members + "}"
		if err := os.WriteFile(source, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		jars, _ := filepath.Glob(s.Home + "/jars/*net*.jar") // the pattern is valid
		startJava(t, s, "", "org.codehaus.commons.compiler.samples.CompilerDemo",
			"-d", dir, "-classpath", strings.Join(jars, ":"), source).Succeed(t)

		driver := startJava(t, s, dir, guardOption(t), "org.apache.spark.deploy.SparkSubmit", "--version")
		code := driver.Wait(t)
		reason := diagnose.LastLine(driver.Log(t))
		if code != 1 || !strings.Contains(reason, "cannot guard the ports") || !strings.Contains(reason, change) {
			t.Errorf("a release without %s: got exit code %d and the reason %q", change, code, reason)
		}
	}
}
