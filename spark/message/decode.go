package message

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/javaser"
)

const (
	deployMessages      = "org.apache.spark.deploy.DeployMessages$"
	checkExistenceClass = "org.apache.spark.rpc.netty.RpcEndpointVerifier$CheckExistence"
	moduleProxyClass    = "scala.runtime.ModuleSerializationProxy"
)

// Decode parses a Java object stream. It returns a bool for a Boolean, or a value of one of the
// types CheckExistence, RegisterApplication, RequestExecutors, KillExecutors, UnregisterApplication,
// MasterChangeAcknowledged, RequestSubmitDriver, RequestDriverStatus and RequestKillDriver. Any other
// class is an error that names it. Empty collections and null strings are returned as zero values.
func Decode(content []byte) (any, error) {
	v, err := javaser.Unmarshal(content)
	if err != nil {
		return nil, err
	}
	var d decoder
	m := d.message(d.object(v))
	if d.err != nil {
		return nil, fmt.Errorf("cannot decode Spark message of %s: %w", describe(v), d.err)
	}
	return m, nil
}

func (d *decoder) message(o *javaser.Object) any {
	switch o.Class.Name {
	case "java.lang.Boolean":
		return d.bool(d.field(o, "value"))
	case checkExistenceClass:
		return CheckExistence{Name: d.text(o, "name"), Dialect: Dialect{scala: scalaOf(o.Class)}}
	case deployMessages + "RegisterApplication":
		return d.registerApplication(o)
	case deployMessages + "RequestExecutors":
		return d.requestExecutors(o)
	case deployMessages + "KillExecutors":
		return KillExecutors{App: d.text(o, "appId"), Executors: d.strings(d.field(o, "executorIds"))}
	case deployMessages + "UnregisterApplication":
		return UnregisterApplication{App: d.text(o, "appId")}
	case deployMessages + "MasterChangeAcknowledged":
		return MasterChangeAcknowledged{App: d.text(o, "appId")}
	case deployMessages + "RequestSubmitDriver":
		return d.requestSubmitDriver(d.child(o, "driverDescription"))
	case deployMessages + "RequestDriverStatus":
		return RequestDriverStatus{Driver: d.text(o, "driverId")}
	case deployMessages + "RequestKillDriver":
		return RequestKillDriver{Driver: d.text(o, "driverId")}
	}
	d.fail("not supported by Hearth")
	return nil
}

func (d *decoder) registerApplication(o *javaser.Object) RegisterApplication {
	app := d.child(o, "appDescription")
	if _, ok := app.Fields["memoryPerExecutorMB"]; ok {
		d.fail("the driver runs Spark 3.3 or older; Hearth needs Spark 3.4 or newer")
	}
	profile, ref := d.child(app, "defaultProfile"), d.child(o, "driver")
	m := RegisterApplication{
		Name:             d.text(app, "name"),
		User:             d.text(app, "user"),
		UIURL:            d.text(app, "appUiUrl"),
		MaxCores:         d.optionalInt(d.field(app, "maxCores"), 0),
		InitialExecutors: d.optionalInt(d.field(app, "initialExecutorLimit"), -1),
		Command:          d.command(d.child(app, "command")),
		Profile:          d.profile(profile),
		TaskCores:        d.taskCores(profile),
		TaskGPUs:         d.taskGPUs(profile),
		Driver:           d.refAddress(ref),
		DriverRef:        javaser.Marshal(ref),
		Build:            buildOf(profile.Class),
	}
	if className(app.Fields["eventLogDir"]) == "scala.Some" {
		m.EventLogDir = d.text(d.child(d.child(app, "eventLogDir"), "value"), "string") // of a java.net.URI
	}
	if len(m.DriverRef) > maxRefSize {
		d.fail("the driver's endpoint reference has %d bytes: must be at most %d", len(m.DriverRef), maxRefSize)
	}
	return m
}

// maxRefSize bounds DriverRef, which is stored in the Raft log. A real one has about 1000 bytes.
const maxRefSize = 8 << 10

// buildOf identifies a build by ResourceProfile, the only class in a registration whose
// serialVersionUID differs between all of them.
func buildOf(resourceProfile *javaser.Class) model.SparkBuild {
	switch resourceProfile.UID {
	case 6817910790482746242:
		return model.Spark35
	case -7395610577463317059:
		return model.Spark35Scala213
	case -6369593179083993645:
		return model.Spark40
	case -2517983430696660228:
		return model.Spark41
	case -1872747411836192885:
		return model.Spark43
	}
	return ""
}

func (d *decoder) refAddress(ref *javaser.Object) Address {
	a := d.child(d.child(ref, "endpointAddress"), "rpcAddress")
	return Address{Host: d.text(a, "host"), Port: d.number(a, "port")}
}

func (d *decoder) command(o *javaser.Object) Command {
	c := Command{
		MainClass:   d.text(o, "mainClass"),
		Args:        d.strings(d.field(o, "arguments")),
		ClassPath:   d.strings(d.field(o, "classPathEntries")),
		LibraryPath: d.strings(d.field(o, "libraryPathEntries")),
		JavaOpts:    d.strings(d.field(o, "javaOpts")),
	}
	for _, e := range d.entries(d.field(o, "environment")) {
		put(&c.Env, d.string(e.key), d.string(e.value))
	}
	return c
}

func (d *decoder) profile(o *javaser.Object) Profile {
	p := Profile{ID: d.number(o, "_id"), TaskOnly: o.Class.Name == "org.apache.spark.resource.TaskResourceProfile"}
	for _, e := range d.entries(d.field(o, "executorResources")) {
		switch name, amount := d.string(e.key), d.number(d.object(e.value), "amount"); name {
		case "cores":
			p.Cores = amount
		case "memory":
			p.MemoryMiB = int64(amount)
		case MemoryOverhead, OffHeap, PySparkMemory:
			put(&p.NonHeapMiB, name, amount)
		default:
			put(&p.Resources, name, amount)
		}
	}
	return p
}

// taskCores returns the cores of one task of a profile, rounded up.
func (d *decoder) taskCores(profile *javaser.Object) int {
	for _, e := range d.entries(d.field(profile, "taskResources")) {
		if d.string(e.key) != "cpus" {
			continue
		}
		amount, ok := d.field(d.object(e.value), "amount").(float64)
		if valid := ok && amount > 0 && amount <= model.MaxCores; !valid {
			d.fail("spark.task.cpus: must be a number between 0 and %d", model.MaxCores)
			return 0
		}
		return int(math.Ceil(amount))
	}
	return 0
}

// taskGPUs returns the GPUs of one task of a profile, or 0 unless the task takes whole ones.
func (d *decoder) taskGPUs(profile *javaser.Object) int {
	for _, e := range d.entries(d.field(profile, "taskResources")) {
		if d.string(e.key) != "gpu" {
			continue
		}
		amount, _ := d.field(d.object(e.value), "amount").(float64)
		if amount >= 1 && amount <= math.MaxInt32 && amount == math.Trunc(amount) {
			return int(amount)
		}
	}
	return 0
}

func (d *decoder) requestExecutors(o *javaser.Object) RequestExecutors {
	m := RequestExecutors{App: d.text(o, "appId")}
	for _, e := range d.entries(d.field(o, "resourceProfileToTotalExecs")) {
		m.Targets = append(m.Targets, Target{Profile: d.profile(d.object(e.key)), Total: d.int(e.value)})
	}
	slices.SortStableFunc(m.Targets, func(a, b Target) int { return cmp.Compare(a.Profile.ID, b.Profile.ID) })
	return m
}

func (d *decoder) requestSubmitDriver(o *javaser.Object) RequestSubmitDriver {
	m := RequestSubmitDriver{
		JarURL:    d.text(o, "jarUrl"),
		MemoryMiB: int64(d.number(o, "mem")),
		Cores:     d.number(o, "cores"),
		Supervise: d.bool(d.field(o, "supervise")),
		Command:   d.command(d.child(o, "command")),
		Scala:     scalaOf(o.Class),
	}
	for _, item := range d.seq(d.field(o, "resourceReqs")) {
		req := d.object(item)
		put(&m.Resources, d.text(req, "resourceName"), d.number(req, "amount"))
	}
	return m
}

// put sets a key in a map that may be nil.
func put[V any](m *map[string]V, key string, v V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = v
}
