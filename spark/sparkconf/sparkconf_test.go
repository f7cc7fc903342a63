package sparkconf

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func TestParse_FollowsSpark(t *testing.T) {
	got, err := Parse([]byte("# comment\n  spark.a   x y  \nspark.b=${env:B}\nspark.c: 1,\\\r\n   2\nspark.d \\n\nspark.e é\nspark.a z \\"))
	want := map[string]string{"spark.a": "z", "spark.b": "${env:B}", "spark.c": "1,2", "spark.d": "\n", "spark.e": "é"}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("error %v; properties (-want +got):\n%s", err, diff)
	}
}

func TestParse_FollowsAByteOrderMarkAndRefusesLatin1(t *testing.T) {
	for _, data := range []string{"\ufeffa ü\r\n", "\xff\xfea\x00 \x00\xfc\x00\r\x00\n\x00", "# M\xe4rz\na ü"} {
		if got, err := Parse([]byte(data)); err != nil || !cmp.Equal(got, map[string]string{"a": "ü"}) {
			t.Errorf("%q: got %q, %v", data, got, err)
		}
	}
	for data, want := range map[string]string{"# M\xe4rz\na Z\xfcrich": "line 2 is not valid UTF-8", "a\x00 \x00b\x00": "line 1 has a NUL"} {
		if got, err := Parse([]byte(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, %v, want %s", data, got, err, want)
		}
	}
}

func TestEncode_RoundTrips(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.OneOf(rapid.String(), rapid.StringOf(rapid.RuneFrom([]rune(" \t\n\r\f\\=:#!u0é😀${}"))))
		want := rapid.MapOf(text.Filter(func(key string) bool { return key != "" }), text).Draw(t, "properties")
		got, err := Decode(Encode(want))
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Fatalf("error %v; properties (-want +got):\n%s", err, diff)
		}
	})
}

func TestEncode_KeepsByteOrderMark(t *testing.T) {
	want := map[string]string{"\ufeffa": "b"}
	if got, err := Decode(Encode(want)); err != nil || !cmp.Equal(want, got) {
		t.Errorf("got %q, error %v, want %q", got, err, want)
	}
}

func TestSplitOptions(t *testing.T) {
	for text, want := range map[string]string{
		"":                     "",
		" -a \t-b\n":           "-a|-b",
		`-Da="b 'c'" -D'\d e'`: `-Da=b 'c'|-D\d e`,
		`a\ b "\"" "" c`:       `a b|"||c`,
	} {
		if got, err := SplitOptions(text); err != nil || strings.Join(got, "|") != want {
			t.Errorf("%q: got %q, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{`"a`, `a'`, `a\`} {
		if got, err := SplitOptions(text); err == nil {
			t.Errorf("%q: got %q, want an error", text, got)
		}
	}
}

func TestEncode_EscapesForJava(t *testing.T) {
	got := string(Encode(map[string]string{"b": "\t", "a:b": " C:\\x y\né😀"}))
	if want := "a\\u003ab=\\u0020C:\\u005cx y\\u000aé😀\nb=\\u0009\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
