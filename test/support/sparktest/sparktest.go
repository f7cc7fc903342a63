package sparktest

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/javaser"
	"github.com/hearthd/hearth/spark/message"
)

//go:embed testdata
var testdata embed.FS

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Captures returns the names of all captured frames, such as "4.0.1/RegisterApplication".
func Captures() []string {
	names := must(fs.Glob(testdata, "testdata/*/*.hex"))
	for i, name := range names {
		names[i] = strings.TrimSuffix(strings.TrimPrefix(name, "testdata/"), ".hex")
	}
	return names
}

// Capture returns the bytes of a captured frame. It panics if there is none of that name.
func Capture(name string) []byte {
	text := must(testdata.ReadFile("testdata/" + name + ".hex"))
	return must(hex.DecodeString(strings.ReplaceAll(string(text), "\n", "")))
}

// Content returns the Java object stream in a captured frame.
func Content(name string) []byte {
	b := Capture(name)
	f := must(frame.Read(bytes.NewReader(b), len(b)))
	if f.Type == frame.Response {
		return f.Body
	}
	return must(message.ParseEnvelope(f.Body)).Content
}

func captured(name string) *javaser.Object {
	return must(javaser.Unmarshal(Content(name))).(*javaser.Object)
}

func child(o *javaser.Object, name string) *javaser.Object { return o.Fields[name].(*javaser.Object) }

// CheckExistence returns the first request on a connection.
func CheckExistence(name string) []byte {
	return javaser.Marshal(captured("4.0.1/CheckExistence").With("name", name))
}

// App describes a registration.
type App struct {
	Name   string
	Driver message.Address
	// Env is the executor environment.
	Env map[string]string
	// Args and JavaOpts, if set, replace those of the executor command.
	Args, JavaOpts []string
	// MaxCores is spark.cores.max, or 0 to leave it unset.
	MaxCores int
	// Profile is the default resource profile.
	Profile message.Profile
	// TaskCores is spark.task.cpus. Zero means 1.
	TaskCores int
	// Properties names what a simulated driver has set, for its response to RetrieveSparkAppConfig.
	Properties []string
	// Dynamic enables dynamic allocation, which starts with no executors.
	Dynamic bool
	// Version selects the capture to start from: "3.5.6", "4.0.1" (the default) or "4.3.0".
	Version string
	// Release is for a simulated driver to pass to Verify. The registration does not contain it.
	Release string
	// Secret is for a simulated driver to authenticate with.
	Secret string
}

// RegisterApplication returns a captured registration with the values of app.
func RegisterApplication(app App) []byte {
	m := captured(cmp.Or(app.Version, "4.0.1") + "/RegisterApplication")
	desc := child(m, "appDescription")
	desc.Fields["name"] = app.Name
	desc.Fields["maxCores"] = option(app.MaxCores, app.MaxCores != 0)
	desc.Fields["initialExecutorLimit"] = option(0, app.Dynamic)
	command := child(desc, "command")
	command.Fields["environment"] = stringMap(app.Env)
	if app.Args != nil {
		command.Fields["arguments"] = stringSeq(app.Args)
	}
	if app.JavaOpts != nil {
		command.Fields["javaOpts"] = stringSeq(app.JavaOpts)
	}
	p := profile(app.Profile)
	p.Class.UID = child(desc, "defaultProfile").Class.UID
	cpus := javaser.Member{Field: javaser.Field{Name: "amount", Type: "D"}, Value: float64(max(app.TaskCores, 1))}
	p.Fields["taskResources"] = collection([]any{tuple("cpus", javaser.New("org.apache.spark.resource.TaskResourceRequest", 0, cpus))})
	desc.Fields["defaultProfile"] = p

	endpoint := child(child(m, "driver"), "endpointAddress")
	endpoint.Fields["toString"] = "spark://AppClient@" + app.Driver.String()
	endpoint.Fields["rpcAddress"] = child(endpoint, "rpcAddress").
		With("host", app.Driver.Host).With("port", int32(app.Driver.Port))
	return javaser.Marshal(m)
}

// SparkAppConfig returns a driver's response to RetrieveSparkAppConfig.
func SparkAppConfig(app App) []byte {
	props := map[string]string{"spark.master": "spark://master:7077", "spark.jars": strings.Repeat("a.jar,", 5000)}
	for _, name := range app.Properties {
		props[name] = "1g"
	}
	return javaser.Marshal(javaser.New("SparkAppConfig", 0, ref("sparkProperties", stringMap(props))))
}

// RequestExecutors returns a request that sets executor targets.
func RequestExecutors(app string, targets ...message.Target) []byte {
	var entries []any
	for _, t := range targets {
		entries = append(entries, tuple(profile(t.Profile), integer(t.Total)))
	}
	return deploy("RequestExecutors", javaser.String("appId", app), ref("resourceProfileToTotalExecs", collection(entries)))
}

// KillExecutors returns a request to stop executors.
func KillExecutors(app string, executors ...string) []byte {
	return deploy("KillExecutors", javaser.String("appId", app), ref("executorIds", stringSeq(executors)))
}

// UnregisterApplication returns the message of a driver that stops.
func UnregisterApplication(app string) []byte {
	return deploy("UnregisterApplication", javaser.String("appId", app))
}

// MasterChangeAcknowledged returns the response to MasterChanged. An empty app is sent as null.
func MasterChangeAcknowledged(app string) []byte {
	id := javaser.String("appId", app)
	if app == "" {
		id.Value = nil
	}
	return deploy("MasterChangeAcknowledged", id)
}

// RequestSubmitDriver returns a cluster-mode submission. The Scala version defaults to 2.13.
func RequestSubmitDriver(r message.RequestSubmitDriver) []byte {
	m := captured("4.0.1/RequestSubmitDriver")
	if r.Scala == "2.12" {
		m = captured("3.5.6/RequestSubmitDriver")
	}
	var resources []any
	for _, name := range slices.Sorted(maps.Keys(r.Resources)) {
		resources = append(resources, javaser.New("org.apache.spark.resource.ResourceRequirement", 0,
			javaser.Int("amount", r.Resources[name]), javaser.String("resourceName", name)))
	}
	desc := child(m, "driverDescription")
	maps.Copy(desc.Fields, map[string]any{
		"jarUrl": r.JarURL, "mem": int32(r.MemoryMiB), "cores": int32(r.Cores), "supervise": r.Supervise,
		"resourceReqs": collection(resources),
	})
	c := r.Command
	maps.Copy(child(desc, "command").Fields, map[string]any{
		"mainClass": c.MainClass, "arguments": stringSeq(c.Args), "javaOpts": stringSeq(c.JavaOpts),
		"classPathEntries": stringSeq(c.ClassPath), "libraryPathEntries": stringSeq(c.LibraryPath),
		"environment": stringMap(c.Env),
	})
	return javaser.Marshal(m)
}

// RequestDriverStatus returns a poll of a cluster-mode driver.
func RequestDriverStatus(driver string) []byte {
	return deploy("RequestDriverStatus", javaser.String("driverId", driver))
}

// RequestKillDriver returns a request to stop a cluster-mode driver.
func RequestKillDriver(driver string) []byte {
	return deploy("RequestKillDriver", javaser.String("driverId", driver))
}

// The objects below have only the fields and serialVersionUIDs that a Hearth master reads.

func deploy(name string, members ...javaser.Member) []byte {
	return javaser.Marshal(javaser.New("org.apache.spark.deploy.DeployMessages$"+name, 0, members...))
}

func ref(name string, v any) javaser.Member { return javaser.Ref(name, "java.lang.Object", v) }

func integer(n int) any { return javaser.New("java.lang.Integer", 0, javaser.Int("value", n)) }

func tuple(a, b any) any { return javaser.New("scala.Tuple2", 0, ref("_1", a), ref("_2", b)) }

func option(n int, present bool) any {
	if !present {
		return javaser.New("scala.None$", 0)
	}
	return javaser.New("scala.Some", 0, ref("value", integer(n)))
}

func collection(items []any) any {
	o := javaser.New("scala.collection.generic.DefaultSerializationProxy", 0)
	o.Class.Flags |= javaser.FlagWriteMethod
	o.Extra = append([]any{binary.BigEndian.AppendUint32(nil, uint32(len(items)))}, items...)
	return o
}

func stringSeq(list []string) any {
	var items []any
	for _, s := range list {
		items = append(items, s)
	}
	return collection(items)
}

func stringMap(m map[string]string) any {
	var entries []any
	for _, key := range slices.Sorted(maps.Keys(m)) {
		entries = append(entries, tuple(key, m[key]))
	}
	return collection(entries)
}

func profile(p message.Profile) *javaser.Object {
	amounts := map[string]int{"cores": p.Cores, "memory": int(p.MemoryMiB)}
	maps.Copy(amounts, p.Resources)
	maps.Copy(amounts, p.NonHeapMiB)
	var entries []any
	for _, name := range slices.Sorted(maps.Keys(amounts)) {
		if amounts[name] != 0 {
			amount := javaser.Member{Field: javaser.Field{Name: "amount", Type: "J"}, Value: int64(amounts[name])}
			entries = append(entries, tuple(name, javaser.New("org.apache.spark.resource.ExecutorResourceRequest", 0, amount)))
		}
	}
	o := javaser.New("org.apache.spark.resource.ResourceProfile", 0,
		javaser.Int("_id", p.ID), ref("executorResources", collection(entries)), ref("taskResources", collection(nil)))
	if p.TaskOnly {
		return javaser.New("org.apache.spark.resource.TaskResourceProfile", 0).Extend(o)
	}
	return o
}

// Message is a message from a master.
type Message struct {
	// Class is the simple class name, such as "ExecutorUpdated" or "Boolean".
	Class string
	// Fields maps Spark's field names to strings, ints and bools. None and null are left out. An
	// enumeration value is its name, an exception its message, and an endpoint reference its URL,
	// such as "spark://Master@host:7077".
	Fields map[string]any
}

// Parse decodes the content of a message from a master.
func Parse(content []byte) (Message, error) {
	v, err := javaser.Unmarshal(content)
	if err != nil {
		return Message{}, err
	}
	if text, ok := v.(string); ok {
		return Message{Class: "String", Fields: map[string]any{"value": text}}, nil
	}
	o, ok := v.(*javaser.Object)
	if !ok {
		return Message{}, fmt.Errorf("got %T, want an object", v)
	}
	m := Message{Class: o.Class.Name[strings.LastIndexAny(o.Class.Name, ".$")+1:], Fields: map[string]any{}}
	for name, field := range o.Fields {
		if flat := flatten(field); flat != nil {
			m.Fields[name] = flat
		}
	}
	return m, nil
}

func flatten(v any) any {
	switch v := v.(type) {
	case int32:
		return int(v)
	case *javaser.Object:
		for _, name := range []string{"value", "endpointAddress", "toString", "name", "detailMessage"} {
			if field, ok := v.Fields[name]; ok {
				return flatten(field)
			}
		}
		return nil
	}
	return v
}
