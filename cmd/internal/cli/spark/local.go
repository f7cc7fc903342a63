package spark

import (
	"encoding/xml"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/internal/usertext"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
	sparksubmit "github.com/hearthd/hearth/spark/submit"
)

// This file finds the configuration on the submitter's machine that spark-submit would use in client mode, and that
// a driver on a worker does not get. Without it, a job can succeed with another file system, catalog or user.

// assignment matches a line of a shell script that sets a variable.
var assignment = regexp.MustCompile(`(?m)^\s*(?:export\s+)?(\w+)=(\S*)`)

// warnSparkEnv names the variables in spark-env.sh that spark-submit would have turned into properties.
func warnSparkEnv(cmd *cobra.Command, env []string, props map[string]string) {
	path := sparkConfFile(env, "spark-env.sh")
	script, _ := usertext.ReadSettings(path) // it serves only warnings
	for _, m := range assignment.FindAllStringSubmatch(usertext.Lenient(script), -1) {
		if key := sparkVariables()[m[1]]; key != "" && props[key] == "" {
			cmdutil.Warnf(cmd, "%s in %s has no effect, because the script is not run; set %s", m[1], path, key)
		}
	}
}

// unusedLocalConfig returns a warning for each variable and file that req neither passes on nor replaces.
func unusedLocalConfig(env []string, req sparksubmit.Request) (warnings []string) {
	script := sparkConfFile(env, "spark-env.sh")
	text, _ := usertext.ReadSettings(script) // it serves only warnings
	inScript := map[string]string{}
	for _, m := range assignment.FindAllStringSubmatch(usertext.Lenient(text), -1) {
		inScript[m[1]] = strings.Trim(m[2], `"'`)
		if strings.ContainsAny(m[2], "$`") { // only running the script would tell
			inScript[m[1]] = "VALUE"
		}
	}
	previous := ""
	for _, name := range []string{
		"HADOOP_CONF_DIR", "YARN_CONF_DIR", "HADOOP_USER_NAME", "HADOOP_PROXY_USER", "PYSPARK_PYTHON",
	} {
		value, origin := config.Getenv(env, name), "your shell"
		if value == "" {
			value, origin = inScript[name], script
		}
		_, passed := req.Env[name]
		repeated := name == "YARN_CONF_DIR" && value == previous
		previous = value
		if value == "" || passed || repeated {
			continue
		}
		if fix := fixForVariable(name, value, req); fix != "" {
			warnings = append(warnings, fmt.Sprintf("%s in %s does not reach the driver, %s", name, origin, fix))
		}
	}

	var files []string
	for _, name := range []string{"core-site.xml", "hdfs-site.xml", "hive-site.xml", "log4j2.properties"} {
		file := sparkConfFile(env, name)
		if _, err := os.Stat(file); err == nil && !driverReads(req, name) {
			files = append(files, file)
		}
	}
	if len(files) > 0 && req.Env["SPARK_CONF_DIR"] == "" {
		warnings = append(warnings, fmt.Sprintf("the driver reads its worker's Spark configuration directory, "+
			"not yours; unless that has the same files, add --files %s", strings.Join(files, ",")))
	}
	for entry := range strings.SplitSeq(req.Properties[sparkconf.Files], ",") {
		if m := classPathResource.FindStringSubmatch(entry); m != nil && urlScheme.MatchString(entry) {
			warnings = append(warnings, fmt.Sprintf("%s is not on the class path, because --files names it by a URL, "+
				"which Spark fetches after it has started; give --files a copy on this machine", m[1]))
		}
	}
	return warnings
}

// These properties let LostConfiguration.java refuse a write to the driver's disk that would go to HDFS or Hive on this
// machine. Only the driver knows the worker's Hadoop configuration.
const (
	submitterFSProperty        = "spark.submitter.defaultFS"
	submitterMetastoreProperty = "spark.submitter.hasMetastore"
)

// describeLocalHadoop adds those properties to props, unless props choose the local disk. It passes on only the scheme
// of the file system, because the rest of the URL may hold a key.
func describeLocalHadoop(env []string, props map[string]string) {
	schemeOf := func(url string) string {
		return strings.TrimSuffix(urlScheme.FindString(strings.TrimSpace(url)), ":/")
	}
	chosen := props["spark.hadoop.fs.defaultFS"]
	if schemeOf(chosen) == "file" {
		return
	}
	scheme := schemeOf(localSiteValue(env, "core-site.xml", "fs.defaultFS", "fs.default.name"))
	if chosen == "" && scheme != "" && scheme != "file" {
		props[submitterFSProperty] = scheme
	}
	if localSiteValue(env, "hive-site.xml", "hive.metastore.uris") != "" {
		props[submitterMetastoreProperty] = "true"
	}
}

// localSiteValue returns a property of the file, such as core-site.xml, that Spark would find on this machine, or "".
// The property may have several names.
func localSiteValue(env []string, fileName string, names ...string) (value string) {
	files := []string{sparkConfFile(env, fileName)} // in the order of Spark's class path
	for _, name := range []string{"HADOOP_CONF_DIR", "YARN_CONF_DIR"} {
		if dir := config.Getenv(env, name); dir != "" {
			files = append(files, filepath.Join(dir, fileName))
		}
	}
	for _, file := range files {
		data, err := usertext.ReadFileBytes(file, usertext.MaxSettingsBytes)
		if err != nil {
			continue
		}
		var site struct {
			Properties []struct {
				Name  string `xml:"name"`
				Value string `xml:"value"`
			} `xml:"property"`
		}
		decoder := xml.NewDecoder(strings.NewReader(usertext.Lenient(data)))
		decoder.CharsetReader = func(_ string, text io.Reader) (io.Reader, error) { return text, nil }
		_ = decoder.Decode(&site) // Hadoop would fail on this machine too
		for _, p := range site.Properties {
			if slices.Contains(names, strings.TrimSpace(p.Name)) {
				value = strings.TrimSpace(p.Value)
			}
		}
		return value
	}
	return ""
}

// classPathResource matches an entry of --files that Hadoop, Log4j or a usual library looks for on the class path.
var classPathResource = regexp.MustCompile(`[/#](\w+-site\.xml|(?:application|log4j2?)\.\w+)$`)

// fixForVariable says what the driver does without a variable and how to change that, or returns "" if the
// submission does not need the variable.
func fixForVariable(name, value string, req sparksubmit.Request) string {
	switch name {
	case "HADOOP_CONF_DIR", "YARN_CONF_DIR":
		if driverReads(req, "core-site.xml") {
			return ""
		}
		return fmt.Sprintf("so a path without a scheme may mean a worker's local disk; "+
			"add --env %s=%s if the workers have that directory, or else --files '%[2]s/*-site.xml'", name, value)
	case "PYSPARK_PYTHON":
		isPython := strings.HasSuffix(strings.ToLower(req.Resource), ".py")
		chosen := req.Properties[sparkconf.Python] != "" || model.PythonOf(req.Properties) != nil
		if !isPython || chosen || value == "python" || value == "python3" {
			return ""
		}
		return fmt.Sprintf("which runs the workers' Python; use --requirements for your libraries, "+
			"or -c %s=%s if the workers have that interpreter", sparkconf.Python, value)
	}
	return fmt.Sprintf("so Hadoop sees the job's account on the worker; add --env %s=%s", name, value)
}

// driverReads reports whether a configuration file comes with the submission, in a way that the driver notices.
func driverReads(req sparksubmit.Request, name string) bool {
	if strings.Contains(req.Properties["spark.driver.extraJavaOptions"], name) { // as in -Dlog4j2.configurationFile
		return true
	}
	return slices.Contains(strings.Split(req.Properties[sparkconf.Files], ","), "./"+name)
}
