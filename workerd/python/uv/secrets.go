package uv

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hearthd/hearth/model"
)

// Secrets holds the credentials for private indexes, by variable.
type Secrets map[string]model.Secret

// AddTo sets the variables in env. It skips binary values, which the supervisor would quote in an error.
func (s Secrets) AddTo(env []string) []string {
	for name, secret := range s {
		if value := secret.Reveal(); utf8.ValidString(value) && !strings.ContainsRune(value, 0) {
			env = slices.DeleteFunc(env, func(kv string) bool { return strings.HasPrefix(kv, name+"=") })
			env = append(env, name+"="+value)
		}
	}
	return env
}

// escapedSuffix names the percent-encoded copy of a variable. uv inserts a value into a URL as it is, where a
// character such as / or # would end the password.
const escapedSuffix = "__FOR_URL"

// useEscapedVariables makes the users and passwords in URLs refer to the variables of AddEscaped.
func useEscapedVariables(text string) string {
	return model.ReplaceCredentialVariables(text, func(name string) string { return "${" + name + escapedSuffix + "}" })
}

// AddEscaped adds to env a percent-encoded copy of each variable that c uses as the user or password of a URL.
func (c Command) AddEscaped(env []string) []string {
	var copies []string
	for _, kv := range env {
		name, value, _ := strings.Cut(kv, "=")
		if c.refersTo(name + escapedSuffix) {
			copies = append(copies, name+escapedSuffix+"="+model.EscapeCredential(value))
		}
	}
	return slices.Concat(env, copies)
}

// HasCredentials reports whether a variable in the result of AddEscaped may give c a password or token.
func (c Command) HasCredentials(env []string) bool {
	return slices.ContainsFunc(env, func(kv string) bool {
		name, value, _ := strings.Cut(kv, "=")
		looksSecret := strings.HasSuffix(name, "_PASSWORD") || strings.Contains(value, "@")
		secretSetting := strings.HasPrefix(name, "UV_") && looksSecret
		return c.refersTo(name) || secretSetting
	})
}

func (c Command) refersTo(variable string) bool {
	for _, text := range c.Files {
		if strings.Contains(text, "${"+variable+"}") {
			return true
		}
	}
	return false
}
