package model

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
)

// This file lists what the leader encrypts in a submission without being asked. See ADR 0034.

// The lists are exact, unlike the pattern of Redact, because the masters cannot read a setting that they have
// encrypted. They may grow at any time, since an encrypted value is recognized by its form.
var (
	knownVariable = regexp.MustCompile(exactly(
		`AWS_(ACCESS_KEY|ACCESS_KEY_ID|SECRET_KEY|SECRET_ACCESS_KEY|SESSION_TOKEN)`,
		`AZURE_(CLIENT_SECRET|STORAGE_(KEY|ACCOUNT_KEY|ACCESS_KEY|SAS_TOKEN|CONNECTION_STRING))`,
		`HADOOP_CREDSTORE_PASSWORD|PGPASSWORD|MYSQL_PWD`,
	))
	// The first group has Hadoop's properties, for the whole job or for one catalog, and the second has Iceberg's.
	knownProperty = regexp.MustCompile(exactly(
		`spark\.(hadoop\.|sql\.catalog\..+\.hadoop\.)?`+oneOf(
			`fs\.s3a\.(bucket\..+\.)?(access\.key|secret\.key|session\.token|(server-side-)?encryption\.key)`,
			`fs\.s3a\.proxy\.password|fs\.s3[an]?\.aws(AccessKeyId|SecretAccessKey)`,
			`fs\.azure\.(account\.key|account\.oauth2\.(client\.secret|user\.password|refresh\.token))(\..+)?`,
			`fs\.azure\.sas\.(fixed\.token(\..+)?|[^.]+\.[^.]+\.blob\.core\..+)`,
			`(fs\.adl|dfs\.adls)\.oauth2\.credential`,
			`(fs\.gs|google\.cloud)\.auth\.(service\.account\.private\.key|client\.secret|refresh\.token)`,
			`fs\.gs\.encryption\.key|javax\.jdo\.option\.ConnectionPassword|hive\.metastore\.client\.plain\.password`,
		),
		`spark\.sql\.catalog\..+\.`+oneOf(
			`password|credential|token|header\.Authorization`,
			`access-key-id|secret-access-key|session-token|s3\.sse\.key`,
			`adls\.(auth\.shared-key\.account\.key|(sas-token|connection-string)\..+)|client-secret`,
		),
		`spark\.(.+\.)?sasl\.jaas\.config`,
		`spark\.kafka\.clusters\..+\.ssl\.(key|keystore|truststore)\.password`,
	))
	// variableProperty matches the start of a property that sets a variable.
	variableProperty = regexp.MustCompile(`^spark\.(executorEnv|yarn\.appMasterEnv|kubernetes\.driverEnv)\.`)
)

func oneOf(patterns ...string) string { return `(` + strings.Join(patterns, `|`) + `)` }

func exactly(patterns ...string) string { return `^` + oneOf(patterns...) + `$` }

// IsKnownKey reports whether a variable or a Spark property is known to hold a key or a password, and value is one in
// clear. A value that refers to a variable of the worker or to a secret, as in ${env:NAME}, is none.
func IsKnownKey(name, value string) bool {
	if value == "" || strings.Contains(value, "${env:") || IsEncrypted(value) {
		return false
	}
	if !IsPropertyTarget(name) {
		return knownVariable.MatchString(name)
	}
	if prefix := variableProperty.FindString(name); prefix != "" {
		return knownVariable.MatchString(name[len(prefix):])
	}
	return knownProperty.MatchString(name)
}

// EnvEncryptedVariables is the variable in which a submission names more of its variables for the leader to encrypt,
// separated by commas. The CLI sets it for --env-file. Unlike known keys, those values are never stored in clear.
const EnvEncryptedVariables = "HEARTH_ENCRYPTED_VARIABLES"

// EncryptedVariables returns the names in EnvEncryptedVariables. env has entries of the form NAME=VALUE.
func EncryptedVariables(env []string) (names []string) {
	for _, entry := range env {
		if list, ok := strings.CutPrefix(entry, EnvEncryptedVariables+"="); ok && list != "" {
			names = append(names, strings.Split(list, ",")...)
		}
	}
	return names
}

// IsKeytab reports whether data starts like a Kerberos keytab: with the format's version, and the length of an entry,
// which is negative if the entry was removed.
func IsKeytab(data []byte) bool {
	return bytes.HasPrefix(data, []byte("\x05\x02\x00\x00")) || bytes.HasPrefix(data, []byte("\x05\x02\xff\xff"))
}

// IsKeytab reports whether the file is a keytab, in clear or encrypted. The leader encrypts no other file.
func (f File) IsKeytab() bool { return IsKeytab(f.Data) || f.IsEncrypted() }

// ClearKeysWarning names the known keys and keytabs that a stored spec holds in clear, or returns "".
func (s *ProcessSpec) ClearKeysWarning() string {
	var names, warnings []string
	s.WithValues(func(name, value string) string {
		if IsKnownKey(name, value) && mayHoldPassword(name, value) && !slices.Contains(names, PrintableName(name)) {
			names = append(names, PrintableName(name))
		}
		return value
	})
	// --env also sets the executors' property, which the user has not typed.
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		variable, forExecutors := strings.CutPrefix(name, "spark.executorEnv.")
		return forExecutors && slices.Contains(names, variable)
	})
	if len(names) > 0 {
		warnings = append(warnings, secretHint(names))
	}
	for _, f := range s.Files {
		if IsKeytab(f.Data) {
			warnings = append(warnings, "the keytab "+PrintableName(f.Name)+" is stored unencrypted, because at "+
				"its submission the masters had no key for secrets or their upgrade was not finalized; "+
				"submit it again once an operator has seen to that")
		}
	}
	return strings.Join(warnings, "; ")
}
