package web

import (
	"fmt"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/api/jobspec"
	"github.com/hearthd/hearth/model"
	apiv1 "github.com/hearthd/hearth/proto/api/v1"
	"github.com/hearthd/hearth/spark/sparkconf"
)

const (
	exampleBody = `{"command": ["echo", "hello"]}`
	// anonymousUser owns submissions without credentials. The leader replaces it with an
	// authenticated name.
	anonymousUser = "http"
)

// specOf converts a request to a valid spec, with the defaults of `hearth submit` or `hearth spark submit`. Only a
// Spark application depends on cluster and sparkDefaults. warning names the settings that have no effect, or that
// should be secrets.
func specOf(
	in *apiv1.SubmitRequest, cluster api.ClusterView, sparkDefaults map[string]string,
) (spec model.JobSpec, warning string, err error) {
	if (len(in.GetCommand()) == 0) == (in.GetSpark() == nil) {
		return spec, "", invalid(`set either command or spark; `+
			`send a body such as %s or {"spark": {"resource": "URL"}}`, exampleBody)
	}
	spec, err = jobspec.Build(in, jobspec.AsField)
	if err != nil {
		return model.JobSpec{}, "", invalid("%v", err)
	}
	if in.GetSpark() != nil {
		return sparkSpecOf(in, spec.Files, cluster, sparkDefaults)
	}
	spec.User = anonymousUser
	return spec, sparkconf.PasswordHint(spec.Command.Env, nil), spec.Validate()
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", model.ErrInvalid, fmt.Sprintf(format, args...))
}
