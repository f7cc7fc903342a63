package guard

import (
	"maps"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hearthd/hearth/spark/jvm"
	"github.com/hearthd/hearth/spark/sparkconf"
)

func TestConfigure_KeepsUsersSettingsAndCanBeRepeated(t *testing.T) {
	const jar = `/my "dir"/spark.conf` + jvm.AgentJarName
	props := map[string]string{filtersProperty: "my.A, my.B", optionsProperty: "-Dmine", redactionProperty: "(?i)pin"}
	Configure(props, "old")
	UseAgent(props, "/old"+jvm.AgentJarName, jvm.Guard)
	oldKey := props[keyProperty]
	Configure(props, "new")
	UseAgent(props, jar, jvm.Guard)

	options, _ := sparkconf.DriverOptions(props)
	if diff := cmp.Diff([]string{"-Dmine", "-javaagent:" + jar + "=guard"}, options); diff != "" {
		t.Error(diff)
	}
	if got, want := props[filtersProperty], filterClass+",my.A,my.B"; got != want || props[keyProperty] == oldKey {
		t.Errorf("got the filters %q with the key %q, want %q with a new key", got, props[keyProperty], want)
	}
	for _, name := range []string{"spark.PIN", sparkconf.Secret, keyProperty} {
		if !regexp.MustCompile(props[redactionProperty]).MatchString(name) {
			t.Errorf("%q does not redact %s", props[redactionProperty], name)
		}
	}

	Unconfigure(props)
	want := map[string]string{
		filtersProperty: "my.A,my.B", optionsProperty: "-Dmine", redactionProperty: "(?i)pin" + redacted,
		streamAuthProperty: "true", sparkconf.UIKill: "false",
	}
	if diff := cmp.Diff(want, props); diff != "" {
		t.Error(diff)
	}
}

func TestUnconfigure_KeepsUsersOwnJWSFilter(t *testing.T) {
	want := map[string]string{filtersProperty: filterClass, keyProperty: "bWluZQ"}
	got := maps.Clone(want)
	if Unconfigure(got); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// The path is that of the submitter's machine, so a cluster-mode driver could not start with it.
func TestUnconfigure_RemovesTheAgentOfAClusterWithoutSecrets(t *testing.T) {
	props := map[string]string{}
	UseAgent(props, "/home/ann/spark.conf"+jvm.AgentJarName, jvm.Allocation)
	if Unconfigure(props); len(props) > 0 {
		t.Errorf("got %v, want no properties", props)
	}
}
