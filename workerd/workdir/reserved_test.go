//go:build linux

package workdir

import (
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/wire"
)

// The CLI rejects reserved variables. It would silently lose any other that the launcher sets.
func TestEnvironment_SetsOnlyReservedVariables(t *testing.T) {
	t.Parallel()
	l := &Launcher{Dir: &Dir{}, Advertise: "10.0.0.1", LogURL: "http://worker"}
	for _, kind := range []model.Kind{model.KindTasks, model.KindDriver} {
		o := &wire.LaunchRequest{Secret: "secret", Resources: model.Resources{"fpga": {"0"}}}
		o.Spec.Kind, o.Spec.DriverAddr, o.Spec.DriverCert = kind, "driver:1", "digest"
		for _, kv := range l.environment(o, command{}, "/work", "", nil) {
			if name, _, _ := strings.Cut(kv, "="); strings.HasPrefix(name, envPrefix) && !model.OverriddenEnv(name) {
				t.Errorf("%s: %s is not reserved", kind, name)
			}
		}
	}
}
