package web

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/config"
	"github.com/hearthd/hearth/model"
	apiv1 "github.com/hearthd/hearth/proto/api/v1"
	"github.com/hearthd/hearth/spark/submit"
)

// driverSpecOf converts a request to a valid spec, with the defaults of `hearth driver submit` or
// `hearth spark submit`. warning names the Spark settings that have no effect.
func driverSpecOf(
	in *apiv1.SubmitDriverRequest, cluster api.ClusterView, defaults map[string]string,
) (spec model.JobSpec, warning string, err error) {
	if (len(in.GetCommand()) == 0) == (in.GetSpark() == nil) {
		return spec, "", invalid(`set either command or spark; `+
			`send a body such as %s or {"spark": {"resource": "URL"}}`, exampleBody)
	}
	if err := checkName(givenName(in), in); err != nil {
		return spec, "", err
	}
	spec, err = commonSpecOf(in, config.DefaultDriverMemory)
	if err := errors.Join(checkCounts(map[string]*int32{"cores": in.Cores}), err); err != nil {
		return model.JobSpec{}, "", err
	}
	if in.GetSpark() != nil {
		return sparkSpecOf(in, spec.Files, cluster, defaults)
	}
	spec.Kind, spec.Supervise = model.KindDriver, in.GetSupervise()
	return spec, model.SecretHint(spec.Command.Env, nil), spec.Validate()
}

// givenName returns the name that the user has chosen, or "" if the driver gets a default one.
func givenName(in *apiv1.SubmitDriverRequest) string {
	return cmp.Or(in.GetName(), in.GetSpark().GetConf()["spark.app.name"])
}

func sparkSpecOf(
	in *apiv1.SubmitDriverRequest, files []model.File, cluster api.ClusterView, defaults map[string]string,
) (model.JobSpec, string, error) {
	app := in.GetSpark()
	for _, key := range slices.Sorted(maps.Keys(app.GetConf())) {
		if !strings.HasPrefix(key, "spark.") {
			return model.JobSpec{}, "", invalid("spark.conf %.64q: a name must start with spark.", key)
		}
	}
	req := submit.Request{
		Resource: app.GetResource(), MainClass: app.GetMainClass(), Args: app.GetArgs(),
		Properties: sparkProperties(in), Env: in.GetEnv(), Files: files, User: anonymousUser,
	}.WithDefaults(defaults)
	if _, ok := in.GetFiles()[req.Resource]; ok {
		req.Resource = "./" + req.Resource
	}
	var addrs []string
	for _, m := range cluster.Masters {
		if m.SparkAddr != "" {
			addrs = append(addrs, m.SparkAddr)
		}
	}
	spec, err := req.Spec(addrs)
	if err != nil {
		return spec, "", err
	}
	maps.Copy(spec.Require, in.GetRequire())
	spec.EnforceMemory = in.GetEnforceMemory() // for Validate to reject
	return spec, req.Warning(), spec.Validate()
}

// sparkProperties returns the application's conf, overridden by the fields that are set.
func sparkProperties(in *apiv1.SubmitDriverRequest) map[string]string {
	props := map[string]string{}
	maps.Copy(props, in.GetSpark().GetConf())
	addCommonProperties(props, in)
	if in.GetSupervise() {
		props["spark.driver.supervise"] = "true"
	}
	return props
}
