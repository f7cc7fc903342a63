package message_test

import (
	"errors"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/frame"
	"github.com/hearthd/hearth/spark/message"
	"github.com/hearthd/hearth/test/support/sparktest"
)

func TestFindSeries_IsSilentIfGuessIsRight(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		capture, peer, guess, want string
		logged                     int
	}{
		{"3.5.6", "3.5.10", "3.5", "3.5", 0},
		{"3.5.6", "3.5.10", "3.4", "3.5", 1},
		{"3.5.6", "3.4.4", "3.4", "3.4", 0},
		{"3.5.6", "3.4.4", "3.5", "3.4", 1},
		{"3.5.6", "3.5.0", "3.4", "3.5", 1},
		{"4.0.1", "4.1.4", "4.1", "4.1", 0},
		{"4.0.1", "4.2.1", "9.9", "4.2", 1},
		{"4.0.1", "4.2.1-vendor", "4.2", "", 1},
	} {
		m, err := message.Decode(sparktest.Content(tc.capture + "/RegisterApplication"))
		if err != nil {
			t.Fatal(err)
		}
		d, err := message.DialectOf(m.(message.RegisterApplication).DriverRef)
		if err != nil {
			t.Fatal(err)
		}
		logged := 0
		got := d.FindSeries(tc.guess, func(request []byte) (string, error) {
			if f := sparktest.Verify(tc.peer, request); f.Type == frame.Failure {
				logged++
				return string(f.Body), nil
			}
			return "", nil
		})
		if got != tc.want || logged != tc.logged {
			t.Errorf("%+v: got %q after %d failures", tc, got, logged)
		}
		for failure, err := range map[string]error{"": errors.New("timeout"), "java.lang.LinkageError": nil} {
			if got := d.FindSeries(tc.guess, func([]byte) (string, error) { return failure, err }); got != "" {
				t.Errorf("got %q after failure %q and error %v, want no series", got, failure, err)
			}
		}
	}
}

func TestLikelySeries_ReadsModuleOptions(t *testing.T) {
	t.Parallel()
	for option, want := range map[string]string{"-Djdk.reflect.useDirectMethodHandle=false": "4.1", "-Xss2m": "4.2"} {
		m := message.RegisterApplication{Build: model.Spark41, Command: message.Command{JavaOpts: []string{option}}}
		if got, certain := m.LikelySeries(); got != want || certain {
			t.Errorf("%s: got %s (certain: %t), want an uncertain %s", option, got, certain, want)
		}
	}
}
