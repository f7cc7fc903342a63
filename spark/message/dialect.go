package message

import (
	"errors"
	"fmt"

	"github.com/hearthd/hearth/spark/javaser"
)

const (
	scala212 = "2.12"
	scala213 = "2.13"

	endpointAddressClass = "org.apache.spark.rpc.RpcEndpointAddress"
	executorStateClass   = "org.apache.spark.deploy.ExecutorState$"
	driverStateClass     = "org.apache.spark.deploy.master.DriverState$"
)

// Dialect encodes messages with the class descriptors that one peer accepts. It is immutable.
//
// The serialVersionUIDs of the message classes depend only on the Scala version, and come from a
// table. Those inside an RpcEndpointRef change between Spark releases, so they are copied from the
// driver's own reference. Only a Dialect from DialectOf has that reference, which
// RegisteredApplication and MasterChanged need.
type Dialect struct {
	scala     string
	driverRef *javaser.Object
}

// IsZero reports whether the peer's dialect is unknown.
func (d Dialect) IsZero() bool { return d.scala == "" }

// DialectOf returns the dialect of the driver that sent RegisterApplication.DriverRef.
func DialectOf(driverRef []byte) (Dialect, error) {
	v, err := javaser.Unmarshal(driverRef)
	if err != nil {
		return Dialect{}, fmt.Errorf("driver endpoint reference: %w", err)
	}
	var d decoder
	ref := d.object(v)
	d.refAddress(ref)
	if d.err != nil {
		return Dialect{}, fmt.Errorf("driver endpoint reference: %w", d.err)
	}
	scala := scalaOf(d.child(ref, "endpointAddress").Class)
	if scala == "" {
		return Dialect{}, errors.New("the driver's Spark build is unknown; " +
			"use an Apache Spark release for Scala 2.12 or 2.13")
	}
	return Dialect{scala: scala, driverRef: ref}, nil
}

// uids returns the serialVersionUIDs of a class in Spark 3.4 to 4.3. To check them against another
// release, run: serialver -classpath "$SPARK_HOME/jars/*" CLASS.
func uids(class string) (for212, for213 int64) {
	switch class {
	case checkExistenceClass:
		return 7789290765573734431, 5378738997755484868
	case retrieveConfigClass:
		return -6712847925685497919, 7017594059367549417
	case endpointAddressClass:
		return 1385258399957075293, -6990208951077329198
	case executorStateClass:
		return -5815532128903053669, -8560923695513481875
	case driverStateClass:
		return -9100895842830691601, -1220316901146488549
	case "org.apache.spark.deploy.DriverDescription":
		return 6857588364864877158, -809178530656055453
	case deployMessages + "ApplicationRemoved":
		return -2193879537607548452, -551990914494718686
	case deployMessages + "DriverStatusResponse":
		return -3465802222189996071, -4025416254008241436
	case deployMessages + "ExecutorAdded":
		return -5916818324565015877, -249263137093654894
	case deployMessages + "ExecutorUpdated":
		return -1971851081955655249, 7366624812085443383
	case deployMessages + "KillDriverResponse":
		return -5685580032327227420, 7353456796753276811
	case deployMessages + "MasterChanged":
		return 3319114490576369105, 425198687439047197
	case deployMessages + "RegisteredApplication":
		return 5278639749174223007, -6901749326309445091
	case deployMessages + "SubmitDriverResponse":
		return -80670711167889761, 1264692137852214334
	case deployMessages + "WorkerRemoved":
		return -1226921232618907123, 4786945831378396219
	}
	return 0, 0
}

// scalaOf returns the Scala version that c was compiled for, or "".
func scalaOf(c *javaser.Class) string {
	switch for212, for213 := uids(c.Name); c.UID {
	case 0:
	case for212:
		return scala212
	case for213:
		return scala213
	}
	return ""
}

// object returns an instance of a class that uids lists.
func (d Dialect) object(class string, members ...javaser.Member) *javaser.Object {
	for212, uid := uids(class)
	if d.scala == scala212 {
		uid = for212
	}
	return javaser.New(class, uid, members...)
}

// masterRef returns the driver's reference with the master's name and address, or null if d has no
// reference.
func (d Dialect) masterRef(master Address) javaser.Member {
	if d.driverRef == nil {
		return javaser.Ref("master", "org.apache.spark.rpc.RpcEndpointRef", nil)
	}
	var dec decoder // DialectOf has checked these fields.
	endpoint := dec.child(d.driverRef, "endpointAddress")
	address := dec.child(endpoint, "rpcAddress").With("host", master.Host).With("port", int32(master.Port))
	endpoint = endpoint.With("name", EndpointMaster).With("rpcAddress", address).
		With("toString", fmt.Sprintf("spark://%s@%s:%d", EndpointMaster, master.Host, master.Port))
	return javaser.Ref("master", "org.apache.spark.rpc.RpcEndpointRef", d.driverRef.With("endpointAddress", endpoint))
}

// singleton returns a Scala object in the form that the peer resolves to its own instance.
func (d Dialect) singleton(o *javaser.Object) *javaser.Object {
	if d.scala == scala212 {
		return o
	}
	return javaser.New(moduleProxyClass, 1, javaser.Ref("moduleClass", "java.lang.Class", o.Class))
}

// option returns a member of type Option that holds v if present is true.
func (d Dialect) option(name string, v any, present bool) javaser.Member {
	option := javaser.New("scala.Option", -114498752079829388)
	if !present {
		none := javaser.New("scala.None$", 5066590221178148012).Extend(option)
		return javaser.Ref(name, "scala.Option", d.singleton(none))
	}
	some := javaser.New("scala.Some", 1234815782226070388, javaser.Ref("value", "java.lang.Object", v))
	return javaser.Ref(name, "scala.Option", some.Extend(option))
}

func (d Dialect) optionalString(name, v string) javaser.Member { return d.option(name, v, v != "") }

// enumValue returns a value of a Scala Enumeration. The peer looks up the ordinal in its own
// instance, so the enumeration needs no fields.
func (d Dialect) enumValue(class string, ordinal int, name string) *javaser.Object {
	enum := d.singleton(d.object(class).Extend(javaser.New("scala.Enumeration", 8476000850333817230)))
	value := javaser.New("scala.Enumeration$Value", 7091335633555234129,
		javaser.Ref("$outer", "scala.Enumeration", enum),
		javaser.Ref("scala$Enumeration$$outerEnum", "scala.Enumeration", enum))
	return javaser.New("scala.Enumeration$Val", -3501153230598116017,
		javaser.Int("i", ordinal), javaser.String("name", name)).Extend(value)
}

func integer(n int) *javaser.Object {
	return javaser.New("java.lang.Integer", 1360826667806852920, javaser.Int("value", n)).
		Extend(javaser.New("java.lang.Number", -8742448824652078965))
}

func exception(message string) *javaser.Object {
	throwable := javaser.New("java.lang.Throwable", -3042686055658047285, javaser.String("detailMessage", message))
	throwable.Class.Flags |= javaser.FlagWriteMethod
	return javaser.New("java.lang.Exception", -3387516993124229948).Extend(throwable)
}
