//go:build e2e && spark

package spark

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hearthd/hearth/test/e2e"
)

// troublesomeLibraries have, in this order, an API that Spark's Guava lacks, a signature, a reference.conf, and a data source.
const troublesomeLibraries = `com.google.guava:guava:16.0.1 org.eclipse.jdt:org.eclipse.jdt.annotation:2.3.0
	com.typesafe:ssl-config-core_2.13:0.6.1 org.apache.spark:spark-avro_2.13:4.1.4`

// buildGuideJars builds the guide's project, and the variants of it that FatJar.java needs. It puts the jars into the shared directory.
func (g *guide) buildGuideJars(t *testing.T) {
	t.Helper()
	const heading, shade = "Build the jar", "Shade a library that conflicts with Spark's"
	dir := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		e2e.RunTool(t, "", "mkdir", "-p", filepath.Dir(path))
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	build := func(name, pom string, goals ...string) {
		write("pom.xml", pom)
		e2e.RunTool(t, "", "rm", "-f", dir+"/target/sales.jar")
		mvn := []string{"env", "MAVEN_OPTS=" + e2e.QuickJVM, "mvn", "--batch-mode", "--quiet", "--file", dir, "package"}
		e2e.RunTool(t, "", append(mvn, goals...)...)
		e2e.RunTool(t, "", "install", "-m", "644", dir+"/target/sales.jar", g.shared+"/"+name)
	}
	example := g.rig.page("examples/maven/README.md")
	pom := example.block(t, heading, "xml")
	write("src/main/java/com/example/Sales.java", example.block(t, heading, "java"))
	write("src/main/resources/application.conf", example.block(t, heading, "properties"))
	build("sales.jar", pom)

	without := func(element string) string {
		return regexp.MustCompile(`(?s)<`+element+`>.*</`+element+`>`).ReplaceAllString(pom, "")
	}
	build("boot.jar", without("plugins"), "org.springframework.boot:spring-boot-maven-plugin:3.3.5:repackage")

	for library := range strings.FieldsSeq(troublesomeLibraries) {
		id := strings.Split(library, ":")
		pom = strings.Replace(pom, "</dependencies>", fmt.Sprintf(`<dependency>
			<groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version>
			<exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
			</dependency></dependencies>`, id[0], id[1], id[2]), 1)
	}
	write("src/main/java/com/example/FatJar.java", e2e.ReadText(t, e2e.SparkTestdata(t, "FatJar.java")))
	// Unless they are merged, these files hide those of the libraries.
	write("src/main/resources/reference.conf", "")
	write("src/main/resources/META-INF/services/org.apache.spark.sql.sources.DataSourceRegister", "")
	build("fat.jar", pom)
	build("signed.jar", without("filters"))
	build("unmerged.jar", without("transformers"))
	build("shaded.jar", strings.Replace(pom, "<configuration>", "<configuration>"+example.block(t, shade, "xml"), 1))
}

// scalaPrograms has a program that works, and two whose executors cannot use a value of the driver.
const scalaPrograms = `import org.apache.spark.SparkContext
case class Order(id: Int)
object Local {
  def main(args: Array[String]): Unit = {
    val orders = Seq(Order(7))
    println("got " + SparkContext.getOrCreate().range(0, 1, 1, 1).map(_ => orders.size + new Object().toString.take(4)).first())
  }
}
object Field extends App {
  val orders = Seq(Order(7))
  SparkContext.getOrCreate().range(0, 1, 1, 1).map(_ => orders.size).first()
}
object Captured {
  def main(args: Array[String]): Unit = {
    val lock = new Object()
    SparkContext.getOrCreate().range(0, 1, 1, 1).map(_ => lock.toString).first()
  }
}`

// Each jar that fails gets advice, and the jar that follows the advice runs.
func TestSparkDeployment_ScalaJavaGuide(t *testing.T) {
	installs := guideSpark(t, "4.1.4", "3.5.10")
	r := newRig(t, rigOptions{security: requiredTokens, installs: installs})
	r.operate(t, "settings", "set", "spark.cores.max=1", "spark.ui.enabled=false", "spark.task.maxFailures=1",
		"spark.hearth.driver.require=host=host1", "spark.executorEnv.HEARTH_REQUIRE=host=host2",
		"spark.driver.defaultJavaOptions="+e2e.QuickJVM, "spark.executor.defaultJavaOptions="+e2e.QuickJVM)
	g, example := r.page("docs/users/scala-java.md"), r.page("examples/maven/README.md")
	g.buildGuideJars(t)
	r.client.shell(t, ann, "mkdir target; cp "+r.shared+"/*.jar target")
	e2e.RunTool(t, "", "sh", "-c", "rm "+r.shared+"/*.jar") // the workers get only what is uploaded
	run := func(t *testing.T, script string, code int, patterns ...string) {
		t.Helper()
		p := r.start(t, "bash", "-euc", script)
		if got := p.Wait(t); got != code {
			t.Fatalf("%s: got exit code %d, want %d:\n%s", script, got, code, e2e.Clip(p.Log(t)))
		}
		wantMatches(t, p.Log(t), patterns...)
	}
	const submit, fatJar = "hearth spark submit ", "hearth spark submit --class com.example.FatJar "

	t.Run("versions", func(t *testing.T) {
		run(t, g.block(t, "Find the versions to build for", "sh"), 0, ` SPARK `, `3\.5\.10,4\.1\.4`, `version "\d+`)
	})
	t.Run("submit", func(t *testing.T) {
		run(t, g.block(t, "Submit the jar", "sh"), 0, g.block(t, "Submit the jar", "text"))
	})
	t.Run("configuration", func(t *testing.T) {
		const heading = "Change the configuration and the logging"
		files := e2e.DocBlocks(t, example.page, "## "+heading, "properties")
		r.client.write(t, "/home/ann/prod.conf", files[0])
		r.client.write(t, "/home/ann/log4j2.properties", files[1])
		run(t, example.block(t, heading, "sh"), 0, example.block(t, heading, "text"), "DEBUG Sales: using production")
	})
	t.Run("Guava", func(t *testing.T) {
		const advice = `library versions conflict; shade .*userClassPathFirst.*NoSuchMethodError`
		run(t, fatJar+"target/fat.jar guava", 1, advice)
		run(t, fatJar+"target/fat.jar task", 1, `a task failed in executor 0 on \S+ `+advice)
		run(t, fatJar+"--files prod.conf#application.conf target/shaded.jar guava task reference source", 0,
			"guava: old{}", "task: old{}production", "reference: TLS", "source: id INT")
		first := strings.NewReplacer("Sales", "FatJar --files prod.conf#application.conf", "sales.jar", "fat.jar guava task")
		run(t, first.Replace(example.block(t, "Shade a library that conflicts with Spark's", "sh")), 0, "guava: old{}", "task: old{}development")
	})
	t.Run("Spring Boot", func(t *testing.T) { // with the Shade plugin, it is sales.jar
		run(t, submit+"--class com.example.Sales target/boot.jar", 2, `cannot load com.example.Sales from a Spring Boot jar.*Shade plugin`)
		run(t, submit+"target/boot.jar", 1, `Spring Boot's launcher does not work in Spark; .*Shade plugin`)
	})
	t.Run("packaging", func(t *testing.T) {
		run(t, submit+"target/sales.jar", 1, `the jar names no main class; pass --class`)
		run(t, fatJar+"target/signed.jar", 1, `the signature of a dependency; exclude META-INF/\*\.SF`)
		run(t, fatJar+"target/unmerged.jar reference", 1, `a key of Typesafe Config is missing; .*merge the reference.conf`)
		run(t, fatJar+"target/unmerged.jar source", 1, `a data source is missing; .*merge the files in META-INF/services`)
	})
	t.Run("Scala", func(t *testing.T) {
		r.client.write(t, "/home/ann/programs.scala", scalaPrograms)
		run(t, "java -cp '"+rigSparkHome(installs[1])+"/jars/*' scala.tools.nsc.Main -usejavacp -d scala212.jar programs.scala", 0)
		run(t, submit+"--class Local scala212.jar", 1, `a jar is built for another Spark or Scala; .*--spark-version`)
		const onOldSpark = submit + "--spark-version 3.5 "
		run(t, onOldSpark+"--class Local scala212.jar", 0, "got 1java")
		run(t, onOldSpark+"--class Field scala212.jar", 1, `a field of a Scala object is not set; executors run neither`)
		run(t, onOldSpark+"--class Captured scala212.jar", 1, `an object cannot be serialized; create it inside the function`)
	})
}
