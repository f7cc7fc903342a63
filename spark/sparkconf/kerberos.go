package sparkconf

import (
	"maps"
	"strings"

	"github.com/hearthd/hearth/model"
)

// See docs/internals/adr/0050-kerberos.md.
const (
	// Principal is what --principal sets.
	Principal = "spark.kerberos.principal"
	// Keytab is what --keytab sets. As the target of a secret, it gets the path of a private file with the value.
	Keytab = "spark.kerberos.keytab"
	// KeytabCapability marks the workers that know that target. An older one would take the keytab for text.
	KeytabCapability = model.CapabilityPrefix + "keytab"
)

// IsTokenSetting reports whether a property says how Spark obtains delegation tokens. Its name has the word
// "credentials", but its value is no password.
func IsTokenSetting(name string) bool {
	return strings.HasPrefix(name, "spark.security.credentials.") || name == "spark.kerberos.renewal.credentials"
}

// SecretsOfProcess returns a copy of those of a job's secrets that its processes get. Only a driver gets a keytab.
func SecretsOfProcess(kind model.Kind, secrets map[string]string) map[string]string {
	own := maps.Clone(secrets)
	if kind != model.KindDriver {
		delete(own, Keytab)
	}
	return own
}
