package sparkconf

import (
	"maps"
	"strings"
	"testing"
)

func TestSpellZones_CorrectsTheCaseAndRefusesWhatJavaWouldIgnore(t *testing.T) {
	const options = "spark.driver.extraJavaOptions"
	for _, tc := range []struct{ key, value, want string }{
		{ExecutorZone, "europe/berlin", "Europe/Berlin"},
		{ExecutorZone, "Europe/Berln", "spark.executorEnv.TZ: unknown time zone"},
		{sessionZone, "utc", "UTC"},
		{sessionZone, "+02:00", "+02:00"},
		{options, `-Da=b -Duser.timezone="asia/tokyo" -Dc`, `-Da=b -Duser.timezone="Asia/Tokyo" -Dc`},
		{options, "-Duser.timezone=PST -Duser.timezone=GMT+2", "-Duser.timezone=PST -Duser.timezone=GMT+2"},
		{options, "-Duser.timezone=CEST", options + `: unknown time zone "CEST"`},
	} {
		props := map[string]string{tc.key: tc.value}
		err := SpellZones(props)
		got := props[tc.key]
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s=%s: got %q, want %q", tc.key, tc.value, got, tc.want)
		}
	}
}

func TestRemoveDriverZone_RestoresTheUsersOptions(t *testing.T) {
	for _, want := range []map[string]string{{}, {defaultExecutorOptions: "-Da=b"}} {
		got := maps.Clone(want)
		ReportDriverZone(got)
		RemoveDriverZone(got)
		if !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestCheckValues_RefusesARuleThatJavaDoesNotFollow(t *testing.T) {
	for zone, refused := range map[string]bool{
		"CET-1CEST,M3.5.0,M10.5.0/3": true, "CET-1CEST": true, "<+01>-1<+02>,M3.5.0,M10.5.0": true,
		"JST-9": false, "<+03>-3": false, "EST5EDT": false, "Europe/Berlin": false,
	} {
		if err := CheckValues(map[string]string{ExecutorZone: zone}); (err != nil) != refused {
			t.Errorf("%s: got %v, want a refusal: %t", zone, err, refused)
		}
	}
}
