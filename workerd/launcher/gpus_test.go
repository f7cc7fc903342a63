//go:build linux

package launcher

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/spark/sparkconf"
	"github.com/hearthd/hearth/wire"
)

func TestLauncher_DividedGPUsKeepTheHostsNumbers(t *testing.T) {
	for name, tc := range map[string]struct {
		divided    bool
		profile    int
		gpus, want []string
		hidden     bool
	}{
		"divided":         {true, 0, []string{"4", "10"}, []string{"4", "10"}, false},
		"not divided":     {false, 0, []string{"4", "5"}, []string{"0", "1"}, true},
		"another profile": {true, 1, []string{"4", "5"}, []string{"0", "1"}, true},
		"UUIDs":           {true, 0, []string{"4", "MIG-1a"}, []string{"0", "1"}, true},
		"no GPU":          {true, 0, nil, nil, true},
	} {
		l := &Launcher{Dir: testWorkDir(t), GPUs: true}
		lr := &wire.LaunchRequest{
			Ref: ref(0), Profile: tc.profile, Resources: model.Resources{"gpu": tc.gpus},
			Spec: wire.LaunchSpec{Kind: model.KindSpark},
		}
		if tc.divided {
			lr.Spec.Command.Env = []string{sparkconf.DividedGPUsEnv}
		}
		c := command{inherited: []string{"CUDA_VISIBLE_DEVICES=7", "CUDA_DEVICE_ORDER=FASTEST_FIRST"}}
		env := launch.ParseEnv(l.environment(lr, c, "", "", nil))
		_, hidden := env["CUDA_VISIBLE_DEVICES"]
		warned := strings.Contains(c.preamble(lr), allGPUsWarning)
		if got := addressesOf(lr, "gpu"); !slices.Equal(got, tc.want) || hidden != tc.hidden || warned == hidden {
			t.Errorf("%s: got %v, hidden %t and warned %t, want %v and hidden %t", name, got, hidden, warned, tc.want, tc.hidden)
		}
		if got := env["CUDA_DEVICE_ORDER"]; got != "FASTEST_FIRST" {
			t.Errorf("%s: CUDA_DEVICE_ORDER is %q, want the worker's", name, got)
		}
	}
}

func TestCheckCUDA_NeedsTheDeviceOnlyWithNVIDIAsDriver(t *testing.T) {
	for _, tc := range []struct {
		root  fstest.MapFS
		fails bool
	}{
		{fstest.MapFS{}, false},
		{fstest.MapFS{"proc/driver/nvidia/version": {}}, true},
		{fstest.MapFS{"proc/driver/nvidia/version": {}, "dev/nvidia-uvm": {}}, false},
	} {
		if err := CheckCUDA(tc.root); (err != nil) != tc.fails {
			t.Errorf("%v: got error %v, want one: %t", tc.root, err, tc.fails)
		}
	}
}
