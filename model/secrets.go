package model

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Limits on stored secrets.
const (
	MaxSecretBytes     = 64 << 10  // one value
	MaxUserSecretBytes = 512 << 10 // the encrypted values of one user or group
	MaxUserSecrets     = 128
	MaxSecrets         = 16384
	MaxSecretTargets   = 32 // in one spec
)

const (
	// SecretFilePrefix starts a target whose variable holds the path of a file with the value.
	SecretFilePrefix = "file:"
	// SparkSecretsVar is the executor environment variable in which a Spark driver lists its secrets, in the
	// form of FormatSecrets.
	SparkSecretsVar = "HEARTH_SECRETS"
	// SparkSecretsProperty sets SparkSecretsVar.
	SparkSecretsProperty = "spark.executorEnv." + SparkSecretsVar
	// EnvSecretVariables names the variables that a process has from secrets, separated by commas.
	EnvSecretVariables = "HEARTH_SECRET_VARIABLES"
	// EnvSecretProperties is the path of the properties that a Spark driver has from secrets.
	EnvSecretProperties = "HEARTH_SECRET_PROPERTIES"
)

// StoredSecret is the replicated record of a secret of a user or a group, or of a webhook. It is immutable.
type StoredSecret struct {
	Owner       string // a QualifiedName, a GroupOwner, WebhookOwner or JobKeysOwner
	Name        string
	KeyID       string // of the key that encrypted the value
	Ciphertext  []byte
	UpdatedWall int64 // ms since 1970
}

const groupOwnerPrefix = "group "

// GroupOwner returns the owner of a group's secrets. It equals no QualifiedName: an authenticated name has no space,
// and any other ends in a parenthesis, which no valid group has.
func GroupOwner(group string) string { return groupOwnerPrefix + group }

// Group returns the group that owns the secret, or "".
func (s *StoredSecret) Group() string {
	group, ok := strings.CutPrefix(s.Owner, groupOwnerPrefix)
	if !ok || !groupName.MatchString(group) {
		return ""
	}
	return group
}

var (
	storedSecretName = regexp.MustCompile(`^\w[\w.-]{0,63}$`)
	variableName     = regexp.MustCompile(`^[A-Za-z_]\w{0,127}$`)
	propertyName     = regexp.MustCompile(`^spark\.[\w.-]{1,250}$`)
	// publicProperty matches the properties that a driver sends to the master or puts on a command line
	// (SparkConf.isExecutorStartupConf and ApplicationDescription), that it logs, or that Hearth reads.
	publicProperty = regexp.MustCompile(`^spark\.(auth|rpc|network|ssl|executor|master|remote|jars|files|archives|` +
		`(port|driver|app|eventLog|submit|ui|local|pyspark|python|redaction|hearth)\.)|\.port$`)
	// publicVariable matches the variables that the JVM or the worker prints.
	publicVariable = regexp.MustCompile(`^(PATH|HOME|TMPDIR|JAVA_TOOL_OPTIONS|(JDK)?_JAVA_OPTIONS)$`)
)

// ValidSecretName validates the name of a stored secret. The error omits it, because it may be a
// misplaced value.
func ValidSecretName(name string) error {
	if !storedSecretName.MatchString(name) {
		return fmt.Errorf("%w: a secret's name must be 1 to 64 letters, digits, '.', '-' or '_', "+
			"and not start with '.' or '-'", ErrInvalid)
	}
	return nil
}

// IsPropertyTarget reports whether a key of ProcessSpec.Secrets is a Spark property.
func IsPropertyTarget(target string) bool { return strings.HasPrefix(target, "spark.") }

// bareSecret matches a secret that is passed in the variable of its own name. It must look like a variable, because
// any other word may be a password that was given by mistake, which errors and the log would then repeat.
var bareSecret = regexp.MustCompile(`^([A-Z]{1,12}|[A-Z][A-Z0-9]*_[A-Z0-9_]+)$`)

// ParseSecrets parses lists of the form TARGET=NAME,TARGET=NAME into ProcessSpec.Secrets. The last entry
// for a target wins, and DB_PASSWORD is short for DB_PASSWORD=DB_PASSWORD. Errors wrap ErrInvalid.
func ParseSecrets(lists ...string) (secrets map[string]string, err error) {
	for entry := range strings.FieldsFuncSeq(strings.Join(lists, ","), func(r rune) bool { return r == ',' }) {
		target, name, ok := strings.Cut(strings.TrimSpace(entry), "=")
		if !ok && bareSecret.MatchString(target) {
			name = target
		} else if !ok {
			return nil, fmt.Errorf("%w: name a secret as VARIABLE=NAME, file:VARIABLE=NAME or spark.PROPERTY=NAME",
				ErrInvalid)
		}
		if secrets == nil {
			secrets = map[string]string{}
		}
		secrets[target] = name
	}
	return secrets, errors.Join(validateSecrets(secrets, true)...)
}

// FormatSecrets is the inverse of ParseSecrets.
func FormatSecrets(secrets map[string]string) string {
	var entries []string
	for _, target := range slices.Sorted(maps.Keys(secrets)) {
		entries = append(entries, target+"="+secrets[target])
	}
	return strings.Join(entries, ",")
}

// RequiredSecrets returns Secrets without OptionalSecrets. The caller must not modify the result.
func (s *ProcessSpec) RequiredSecrets() map[string]string {
	if len(s.OptionalSecrets) == 0 {
		return s.Secrets
	}
	required := maps.Clone(s.Secrets)
	for _, target := range s.OptionalSecrets {
		delete(required, target)
	}
	return required
}

// SkippedSecretsWarning tells a user which OptionalSecrets a job lacks, or returns "" if has reports them all.
func (s *ProcessSpec) SkippedSecretsWarning(has func(name string) bool) string {
	var skipped []string
	for _, target := range s.OptionalSecrets {
		if name := s.Secrets[target]; !has(name) && !slices.Contains(skipped, name) {
			skipped = append(skipped, name)
		}
	}
	if len(skipped) == 0 {
		return ""
	}
	return "Spark runs without these secrets from the cluster's defaults: " + strings.Join(skipped, ", ") +
		"; to use them, you must be in exactly one group that has them, or store your own with `hearth secret set`"
}

func validateSecrets(secrets map[string]string, spark bool) (errs []error) {
	if len(secrets) == 0 {
		return nil
	}
	bad := appendInvalid(&errs)
	if len(secrets) > MaxSecretTargets {
		bad("%d secrets: the limit is %d", len(secrets), MaxSecretTargets)
		return errs
	}
	for _, target := range slices.Sorted(maps.Keys(secrets)) {
		variable, file := strings.CutPrefix(target, SecretFilePrefix)
		switch {
		case !propertyName.MatchString(target) && !variableName.MatchString(variable):
			bad("secret target %.64q: must be VARIABLE, file:VARIABLE or spark.PROPERTY", target)
		case IsPropertyTarget(target) && !spark:
			bad("secret for %s: only Spark has properties; use a variable", target)
		case publicProperty.MatchString(target):
			bad("secret for %s: Spark can expose this property to the masters, in logs or on command lines; "+
				"use a variable, which the driver and the executors get", target)
		case OverriddenEnv(variable) || publicVariable.MatchString(variable):
			bad("secret for %s: Hearth sets this variable, or it appears in logs; use another name", target)
		case file && secrets[variable] != "":
			bad("secret for %s: another secret sets the same variable", target)
		case ValidSecretName(secrets[target]) != nil:
			bad("secret for %s: give the name of a secret from `hearth secret list`, not its value", target)
		}
	}
	return errs
}

// SecretHint returns one line that names the variables (NAME=VALUE) and properties that seem to hold a
// password, or "" if there are none.
func SecretHint(env []string, properties map[string]string) string {
	entries := slices.Clone(env)
	for key, value := range properties {
		if key != SparkRequirementsProperty { // tiktoken==1 is no token
			entries = append(entries, key+"="+value)
		}
	}
	var names []string
	for _, entry := range entries {
		if name, value, _ := strings.Cut(entry, "="); mayHoldPassword(name, value) {
			names = append(names, PrintableName(name))
		}
	}
	return secretHint(names)
}

func mayHoldPassword(name, value string) bool {
	entry := name + "=" + value
	isPath := strings.HasPrefix(value, "/") && !IsKnownKey(name, value) // a key in base64 may start with a slash
	refersToOne := isPath || strings.Contains(value, "${env:")
	return redactArgument(entry) != entry && !refersToOne && !IsEncrypted(value)
}

func secretHint(names []string) string {
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return strings.Join(names, ", ") + " may hold a password; to keep it encrypted, " +
		"use `hearth secret set` and --secret"
}
