package wire

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

func TestSecret_RedactedInAllFormats(t *testing.T) {
	const text = "open-sesame"
	entities := []any{
		model.Secret(text),
		struct{ Hidden model.Secret }{text},
		[]model.Secret{text},
		map[string]model.Secret{"key": text},
		model.Job{ID: "app-1", Token: text},
		&model.Executor{Secret: text},
		model.Placement{Secret: text},
		LaunchRequest{Secret: text},
		DriverHello{Token: text},
		DriverExecutor{Secret: text},
		ExecutorHello{Secret: text},
	}
	hexed := fmt.Sprintf("%x", text)
	for _, e := range entities {
		for verb := range strings.SplitSeq("%v %+v %#v %s %q %x %X %d %t %c %U %e %08.3f %T", " ") {
			got := fmt.Sprintf(verb, e)
			if strings.Contains(got, text) || strings.Contains(strings.ToLower(got), hexed) || strings.Contains(got, "111 112 101 110") {
				t.Errorf("%s of %T shows the secret: %s", verb, e, got)
			}
		}
		encoded, err := json.Marshal(e)
		if err != nil || strings.Contains(string(encoded), text) {
			t.Errorf("as JSON %T is %s, %v: want no secret", e, encoded, err)
		}
	}
	if got := model.Secret(text).Reveal(); got != text {
		t.Errorf("Reveal() = %q, want %q", got, text)
	}
	if got := fmt.Sprintf("%v|%d", model.Secret(""), model.Secret("")); got != "|" {
		t.Errorf("empty secrets format as %q, want no placeholder", got)
	}
}

func TestSecret_UsedForSensitiveFields(t *testing.T) {
	for _, e := range []any{
		model.Job{},
		model.Executor{},
		model.Placement{},
		LaunchRequest{},
		DriverHello{},
		DriverExecutor{},
		ExecutorHello{},
		api.GossipKeyChange{},
	} {
		typ := reflect.TypeOf(e)
		found := 0
		for f := range typ.Fields() {
			switch f.Name {
			case "Secret", "Token", "Key":
				found++
				if f.Type != reflect.TypeFor[model.Secret]() {
					t.Errorf("%s.%s is a %s, want a model.Secret", typ, f.Name, f.Type)
				}
			}
		}
		if found == 0 {
			t.Errorf("%s has no secret field; remove it from this list", typ)
		}
	}
}
