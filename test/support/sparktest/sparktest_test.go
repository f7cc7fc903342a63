package sparktest

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/message"
)

func TestBuilders_Decode(t *testing.T) {
	gpu := message.Profile{ID: 1, Cores: 2, MemoryMiB: 3, Resources: map[string]int{"gpu": 4}}
	targets := []message.Target{{Profile: gpu, Total: 5}, {Profile: message.Profile{ID: 2, TaskOnly: true}}}
	submit := message.RequestSubmitDriver{
		JarURL: "j", MemoryMiB: 1, Cores: 2, Supervise: true, Resources: gpu.Resources, Scala: "2.12",
		Command: message.Command{MainClass: "M", Args: []string{"a"}, JavaOpts: []string{"o"}, Env: map[string]string{"k": "v"}},
	}
	for _, tc := range []struct {
		content []byte
		want    any
	}{
		{RequestExecutors("a", targets[1], targets[0]), message.RequestExecutors{App: "a", Targets: targets}},
		{KillExecutors("a", "1"), message.KillExecutors{App: "a", Executors: []string{"1"}}},
		{UnregisterApplication("a"), message.UnregisterApplication{App: "a"}},
		{MasterChangeAcknowledged(""), message.MasterChangeAcknowledged{}},
		{RequestSubmitDriver(submit), submit},
		{RequestDriverStatus("d"), message.RequestDriverStatus{Driver: "d"}},
		{RequestKillDriver("d"), message.RequestKillDriver{Driver: "d"}},
	} {
		if got, err := message.Decode(tc.content); !cmp.Equal(got, tc.want) {
			t.Errorf("got %+v, %v; want %+v", got, err, tc.want)
		}
	}
}

func TestRegisterApplication_Decodes(t *testing.T) {
	want := App{
		Name: "n", Driver: message.Address{Host: "h", Port: 1}, Env: map[string]string{"k": "v"},
		MaxCores: 4, Profile: message.Profile{Cores: 2}, Dynamic: true,
	}
	v, err := message.Decode(RegisterApplication(want))
	r, _ := v.(message.RegisterApplication)
	got := App{Name: r.Name, Driver: r.Driver, Env: r.Command.Env, MaxCores: r.MaxCores, Profile: r.Profile, Dynamic: r.InitialExecutors == 0}
	if !cmp.Equal(got, want) || r.Build != model.Spark40 {
		t.Errorf("got %+v of build %q, %v; want %+v of build 4.0", got, r.Build, err, want)
	}
}
