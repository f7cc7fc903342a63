package submit

import (
	"errors"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

func TestSpec_StockMustBeTrueOrFalse(t *testing.T) {
	for value, valid := range map[string]bool{"true": true, " TRUE ": true, "false": true, "1": false, "yes": false, "": false} {
		props := map[string]string{sparkconf.Stock: value}
		_, err := Request{Resource: "job.py", Properties: props}.Spec([]string{"m:7077"})
		rejected := errors.Is(err, model.ErrInvalid) && strings.Contains(err.Error(), sparkconf.Stock)
		if rejected == valid {
			t.Errorf("%q: got error %v", value, err)
		}
	}
	if err := CheckDefaults(map[string]string{sparkconf.Stock: "yes"}); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("as a default: got error %v, want ErrInvalid", err)
	}
}

func TestSpec_RefusesTheSwitchAsAVariable(t *testing.T) {
	_, err := Request{Resource: "job.py", Env: map[string]string{sparkconf.StockVar: "true"}}.Spec([]string{"m:7077"})
	if !errors.Is(err, model.ErrInvalid) || !strings.Contains(err.Error(), "--conf "+sparkconf.Stock+"=true") {
		t.Errorf("got error %v, want one that names the property", err)
	}
}
