package jvm

import (
	"embed"
	"regexp"
	"strings"

	"github.com/hearthd/hearth/model"
)

//go:embed agent/agent.jar driver python server shuffle startup
var embedded embed.FS

// Compiler is the main class of Janino, the Java compiler that ships with Spark. Its arguments are a source
// file, the class to run, and that class's arguments.
const Compiler = "org.codehaus.janino.SimpleCompiler"

// Class names a Java class that is compiled at run time.
type Class string

// The comment of each class, in its Java file, says what it does.
const (
	Driver         Class = "HearthDriver"
	EventLog       Class = "HearthEventLog"
	ConnectServer  Class = "ConnectServer"
	HistoryUI      Class = "HistoryUI"
	ShuffleService Class = "ShuffleService"
	Training       Class = "Training"
	WarmUp         Class = "WarmUp"
)

// layout returns the name of the class's file in a working directory, and the embedded files that it joins.
func (c Class) layout() (name string, sources []string) {
	switch c {
	case Driver:
		return ".hearth-driver.java", []string{"driver/HearthDriver.java"}
	case EventLog:
		return ".hearth-event-log.java", []string{"driver/HearthEventLog.java"}
	case ConnectServer:
		return ".hearth-connect.java", []string{
			"server/ConnectServer.java", "server/CatalogWatch.java", "server/ProjectMirror.java",
			"server/ProjectOutput.java", "server/ProjectRequests.java", "server/StreamArtifacts.java",
			"server/Relay.java",
		}
	case HistoryUI:
		return ".hearth-history.java", []string{"server/HistoryUI.java", "server/Relay.java"}
	case ShuffleService:
		return "ShuffleService.java", []string{"shuffle/ShuffleService.java"}
	case Training:
		return "Training.java", []string{"startup/Training.java"}
	case WarmUp:
		return ".hearth-warm-up.java", []string{"startup/WarmUp.java"}
	}
	return "", nil
}

// FileName returns the name of the file that [Class.Source] returns.
func (c Class) FileName() string {
	name, _ := c.layout()
	return name
}

var importLine = regexp.MustCompile(`(?m)^import .*;\n`)

// Source returns the class's source for a Spark release or series, as a file for a working directory. It
// includes the classes that c uses, because Compiler reads only one file.
func (c Class) Source(release string) model.File {
	name, sources := c.layout()
	var imports, classes string
	for _, path := range sources {
		text := string(read(path))
		imports += strings.Join(importLine.FindAllString(text, -1), "")
		classes += importLine.ReplaceAllString(text, "")
	}
	if strings.HasPrefix(release, "3.") {
		imports = strings.ReplaceAll(imports, "import jakarta.servlet.", "import javax.servlet.")
	}
	return model.File{Name: name, Mode: 0o600, Data: []byte(imports + classes)}
}

// PythonClient returns the module hearth_spark for the Python of a Spark process, as a file for its working directory.
func PythonClient() model.File {
	return model.File{Name: ".hearth-python/hearth_spark.py", Mode: 0o600, Data: read("python/hearth_spark.py")}
}

// BytecodeScript compiles PySpark when it is run as a program, and loads the result when it is imported.
const BytecodeScript = "sitecustomize.py"

// UnsignedJars holds the security properties with which a JVM caches Janino's classes.
const UnsignedJars = "unsigned.security"

// StartupFiles returns Training, BytecodeScript and UnsignedJars, and the files that they read.
func StartupFiles(release string) []model.File {
	files := []model.File{Training.Source(release), WarmUp.Source(release)}
	for _, name := range []string{"training.py", BytecodeScript, UnsignedJars} {
		files = append(files, model.File{Name: name, Mode: 0o600, Data: read("startup/" + name)})
	}
	return files
}

func read(path string) []byte {
	data, _ := embedded.ReadFile(path) // TestSource_IncludesEveryFile checks the paths
	return data
}
