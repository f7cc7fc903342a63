package message_test

import (
	"bytes"
	"testing"

	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/javaser"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
)

func dialect(t *testing.T, version string) message.Dialect {
	t.Helper()
	r := decode[message.RegisterApplication](t, sparktest.Content(version+"/RegisterApplication"))
	d, err := message.DialectOf(r.DriverRef)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func fields(t *testing.T, content []byte) map[string]any {
	t.Helper()
	m, err := sparktest.Parse(content)
	if err != nil {
		t.Fatal(err)
	}
	return m.Fields
}

func TestDialect_SameBytesAsSpark(t *testing.T) {
	master := message.Address{Host: "127.0.0.1", Port: 17178}
	const worker35, worker40 = "worker-20261130063637-127.0.0.1-17310", "worker-20261130064233-127.0.0.1-17310"
	const lost = "127.0.0.1:17310 got disassociated"
	d35, d40 := dialect(t, "3.5.6"), dialect(t, "4.0.1")
	probed := func(version string) message.Dialect {
		return decode[message.CheckExistence](t, sparktest.Content(version+"/CheckExistence")).Dialect
	}
	for name, got := range map[string][]byte{
		"4.0.1/Boolean":               message.Boolean(true),
		"3.5.6/CheckExistence":        d35.CheckExistence(message.EndpointMaster),
		"4.0.1/CheckExistence":        d40.CheckExistence(message.EndpointMaster),
		"3.5.6/RegisteredApplication": d35.RegisteredApplication("app-20261130063645-0000", master),
		"4.0.1/RegisteredApplication": d40.RegisteredApplication("app-20261130064313-0000", master),
		"4.3.0/RegisteredApplication": dialect(t, "4.3.0").RegisteredApplication("app-20261130063934-0000", master),
		"3.5.6/MasterChanged":         d35.MasterChanged(master, "http://localhost:17179"),
		"4.0.1/MasterChanged":         d40.MasterChanged(master, "http://localhost:17179"),
		"3.5.6/ExecutorAdded":         probed("3.5.6").ExecutorAdded(4, worker35, "127.0.0.1:17310", 1, 512),
		"4.0.1/ExecutorAdded":         probed("4.0.1").ExecutorAdded(0, worker40, "127.0.0.1:17310", 1, 512),
		"3.5.6/WorkerRemoved":         d35.WorkerRemoved(worker35, "127.0.0.1", lost),
		"4.0.1/WorkerRemoved":         d40.WorkerRemoved(worker40, "127.0.0.1", lost),
	} {
		if want := sparktest.Content(name); !bytes.Equal(got, want) {
			t.Errorf("%s:\n got %q\nwant %q", name, got, want)
		}
	}
}

// shape reduces a message to what a JVM checks or uses: class names, UIDs and values. It leaves out
// the fields of enumerations and the names of their values, which a JVM replaces with its own.
func shape(v any) any {
	switch v := v.(type) {
	case *javaser.Class:
		if v == nil {
			return nil
		}
		return []any{v.Name, v.UID, v.Flags, shape(v.Super)}
	case *javaser.Object:
		out := map[string]any{"class": shape(v.Class)}
		if super := v.Class.Super; super == nil || super.Name != "scala.Enumeration" {
			for name, field := range v.Fields {
				out[name] = shape(field)
			}
		}
		delete(out, "name")
		return out
	}
	return v
}

func TestDialect_ExecutorUpdatedLikeSpark(t *testing.T) {
	const exited, lost = "Command exited with code 137", "worker lost: 127.0.0.1:17310 got disassociated"
	for name, u := range map[string]message.ExecutorUpdate{
		"3.5.6/ExecutorUpdated-EXITED": {ID: 3, State: message.ExecutorExited, Message: exited, ExitCode: new(137)},
		"4.0.1/ExecutorUpdated-EXITED": {ID: 0, State: message.ExecutorExited, Message: exited, ExitCode: new(137)},
		"3.5.6/ExecutorUpdated-LOST":   {ID: 2, State: message.ExecutorLost, Message: lost, WorkerHost: "127.0.0.1"},
		"4.0.1/ExecutorUpdated-LOST":   {ID: 1, State: message.ExecutorLost, Message: lost, WorkerHost: "127.0.0.1"},
	} {
		got, _ := javaser.Unmarshal(dialect(t, name[:5]).ExecutorUpdated(u))
		want, _ := javaser.Unmarshal(sparktest.Content(name))
		check(t, name, shape(got), shape(want))
	}
}

func TestDialect_Fields(t *testing.T) {
	type f = map[string]any
	for _, version := range []string{"3.5.6", "4.0.1"} {
		d := dialect(t, version)
		for _, tc := range []struct {
			content []byte
			want    f
		}{
			{d.ApplicationRemoved("KILLED"), f{"message": "KILLED"}},
			{d.ExecutorUpdated(message.ExecutorUpdate{ID: 1, State: message.ExecutorKilled, ExitCode: new(0)}), f{"id": 1, "state": "KILLED", "exitStatus": 0}},
			{d.MasterChanged(message.Address{Host: "[::1]", Port: 7077}, "u"), f{"master": "spark://Master@[::1]:7077", "masterWebUiUrl": "u"}},
			{d.SubmitDriverResponse(true, "d", "m"), f{"success": true, "driverId": "d", "message": "m"}},
			{d.SubmitDriverResponse(false, "", "m"), f{"success": false, "message": "m"}},
			{d.KillDriverResponse("d", true, "m"), f{"success": true, "driverId": "d", "message": "m"}},
			{d.DriverStatusResponse(message.DriverStatus{Exception: "e"}), f{"found": false, "exception": "e"}},
			{d.DriverStatusResponse(message.DriverStatus{Found: true, State: "other"}), f{"found": true, "state": "UNKNOWN"}},
			{
				d.DriverStatusResponse(message.DriverStatus{Found: true, State: "RUNNING", Worker: "w", WorkerHostPort: "h:1"}),
				f{"found": true, "state": "RUNNING", "workerId": "w", "workerHostPort": "h:1"},
			},
		} {
			check(t, version, fields(t, tc.content), tc.want)
		}
	}
}

func capturedBody(name string) []byte {
	f, _ := frame.Read(bytes.NewReader(sparktest.Capture(name)), 1<<20)
	return f.Body
}

func TestEnvelope_Capture(t *testing.T) {
	body := capturedBody("3.5.6/RegisterApplication")
	e, err := message.ParseEnvelope(body)
	if err != nil {
		t.Fatal(err)
	}
	check(t, "header", []string{e.Sender.String(), e.Receiver.String(), e.Endpoint}, []string{"localhost:37947", "127.0.0.1:17077", "Master"})
	check(t, "Marshal", e.Marshal(), body)
	for n := range len(body) - len(e.Content) {
		if _, err := message.ParseEnvelope(body[:n]); err == nil {
			t.Errorf("accepted a header of %d bytes", n)
		}
	}
}

func TestEnvelope_AbsentSenderAndIPv6(t *testing.T) {
	const body = "\x00\x01\x00\x05[::1]\x00\x00\x00\x07\x00\x01Mx"
	e, err := message.ParseEnvelope([]byte(body))
	check(t, "parsed", []any{e.Sender.String(), e.Receiver.String(), string(e.Marshal()), err}, []any{"", "[::1]:7", body, nil})
}

func FuzzParseEnvelope(f *testing.F) {
	f.Add(capturedBody("4.0.1/CheckExistence"))
	f.Fuzz(func(t *testing.T, body []byte) {
		want, err := message.ParseEnvelope(body)
		if err != nil || len(body) > 1<<14 {
			return
		}
		got, _ := message.ParseEnvelope(want.Marshal())
		check(t, "round trip", got, want)
	})
}

// These messages have no captures. The expected values come from the jars of Spark 3.5 and 4.0.
func TestDialect_UIDsAndOrdinals(t *testing.T) {
	for version, want := range map[string][]int64{
		"3.5.6": {-2193879537607548452, -80670711167889761, -5685580032327227420, -3465802222189996071},
		"4.0.1": {-551990914494718686, 1264692137852214334, 7353456796753276811, -4025416254008241436},
	} {
		d := dialect(t, version)
		var got []int64
		var last *javaser.Object
		for _, content := range [][]byte{
			d.ApplicationRemoved(""), d.SubmitDriverResponse(true, "", ""), d.KillDriverResponse("", true, ""),
			d.DriverStatusResponse(message.DriverStatus{State: "FAILED"}),
		} {
			v, _ := javaser.Unmarshal(content)
			last = v.(*javaser.Object)
			got = append(got, last.Class.UID)
		}
		check(t, version, got, want)
		check(t, "ordinal of FAILED", last.Fields["state"].(*javaser.Object).Fields["value"].(*javaser.Object).Fields["i"], int32(6))
	}
}
