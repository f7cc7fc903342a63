package submit

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

// WithDefaults returns r with the cluster's defaults (model.Settings.SparkDefaults) beneath its properties.
func (r Request) WithDefaults(defaults map[string]string) Request {
	props := map[string]string{}
	maps.Copy(props, r.Properties)
	for key, value := range defaults {
		if !r.decides(key) {
			props[key] = value
		}
	}
	r.Properties = props
	return r
}

// decides reports whether the submitter has chosen a property's value. spark-submit fills in some by itself.
func (r Request) decides(key string) bool {
	value, set := r.Properties[key]
	switch key {
	case VersionProperty:
		return set || r.Version != "" || r.Scala != ""
	case "spark.jars":
		addedBySpark := value == r.Resource && r.MainClass != submitClass
		return set && !addedBySpark
	case "spark.submit.pyFiles":
		return value != ""
	}
	return set
}

// ManagedProperty reports whether a property says how one driver is started or reached.
func ManagedProperty(name string) bool {
	return slices.Contains([]string{
		"spark.master", "spark.remote", "spark.submit.deployMode", "spark.driver.host",
		"spark.driver.bindAddress", "spark.driver.supervise", RetriesProperty, ReplaceProperty, NotifyProperty,
		"spark.connect.grpc.binding.address", "spark.connect.grpc.binding.port", "spark.connect.authenticate.token",
	}, name)
}

// CheckDefaults validates the Spark properties among changes to the cluster's settings. Call it before they are
// proposed, because the log also keeps rejected commands. Errors wrap model.ErrInvalid or model.ErrTooLarge.
func CheckDefaults(changes map[string]string) error {
	props := map[string]string{}
	isSet := func(name, value string) bool { return strings.HasPrefix(name, "spark.") && value != "" }
	for _, name := range keysWhere(changes, isSet) {
		value := changes[name]
		switch {
		case ManagedProperty(name), name == "spark.app.name":
			return fmt.Errorf("%w: %s cannot have a default, because it describes one driver; remove it",
				model.ErrInvalid, name)
		case IsCredential(name, value), model.SecretHint(nil, map[string]string{name: value}) != "":
			return fmt.Errorf("%w: %.128q seems to hold a password, and every user can read the settings; "+
				"have users pass it with --secret, or put it in the workers' spark-defaults.conf",
				model.ErrInvalid, name)
		}
		props[name] = value
	}
	_, err := Request{Resource: NoResource, Properties: props}.Spec([]string{"master:7077"})
	return err
}
