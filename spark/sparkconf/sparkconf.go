package sparkconf

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/magiconair/properties"

	"github.com/hearthd/hearth/internal/usertext"
)

// DefaultsFile is the name of the default properties in a configuration directory.
const DefaultsFile = "spark-defaults.conf"

// DriverFile holds the properties of a cluster-mode driver, in its directory.
const DriverFile = ".hearth-spark.properties"

// The properties that name the Python of executors and of the driver.
const (
	Python       = "spark.pyspark.python"
	DriverPython = "spark.pyspark.driver.python"
	// PythonInPath is their value with a virtual environment. A driver sends it to its executors, and the
	// environment has another path on each worker.
	PythonInPath = "python3"
)

// Properties that secure Spark's connections.
const (
	Secret  = "spark.authenticate.secret" //nolint:gosec // the name of a property
	Encrypt = "spark.network.crypto.enabled"
	// Cipher and AuthEngineVersion must be the same for both ends of a connection.
	Cipher            = "spark.network.crypto.cipher"
	AuthEngineVersion = "spark.network.crypto.authEngineVersion"
	// SASLFallback, which is on by default, lets a server turn Encrypt off. A server that lacks the
	// secret can then relay the handshake to another and act as the client.
	SASLFallback = "spark.network.crypto.saslFallback"
	// UIKill lets anyone who reaches a driver's UI port cancel its jobs. Spark's default is true.
	UIKill = "spark.ui.killEnabled"
)

// CustomEncryption reports whether properties change the encryption in a way that a peer must match. get
// returns "" for an unset property.
func CustomEncryption(get func(name string) string) bool {
	for name, usual := range map[string]string{
		Cipher: "AES/CTR/NoPadding", AuthEngineVersion: "1",
		"spark.network.sasl.serverAlwaysEncrypt": "false", "spark.ssl.rpc.enabled": "false",
	} {
		if value := get(name); value != "" && !strings.EqualFold(value, usual) {
			return true
		}
	}
	return false
}

// OnlyGCM reports whether the only CustomEncryption is AES-GCM with version 2 of the handshake, which Spark
// recommends. The shuffle service of a worker with ShuffleGCMLabel accepts that.
func OnlyGCM(get func(name string) string) bool {
	others := func(name string) string {
		if name == Cipher || name == AuthEngineVersion {
			return ""
		}
		return get(name)
	}
	gcm := strings.EqualFold(get(Cipher), "AES/GCM/NoPadding") && get(AuthEngineVersion) == "2"
	return gcm && !CustomEncryption(others)
}

var comment = regexp.MustCompile(`(?m)^[ \t]*[#!].*`)

// Parse reads a properties file and trims its values, like Spark's Utils.getPropertiesFromFile.
// References such as ${env:NAME} stay as they are, because Spark expands them on use.
func Parse(data []byte) (map[string]string, error) {
	text, err := usertext.Decode(data, comment)
	if err != nil {
		return nil, err
	}
	props, err := Decode([]byte(joinSurrogates(logicalLines(text))))
	if err != nil { // its text may quote a secret
		return nil, errors.New("not a valid properties file; check its backslashes")
	}
	trimmed := make(map[string]string, len(props))
	for _, key := range slices.Sorted(maps.Keys(props)) {
		trimmed[TrimName(key)] = trimValue(props[key])
	}
	return trimmed, nil
}

// Decode is the inverse of Encode. Unlike Parse, it keeps white space around values.
func Decode(data []byte) (map[string]string, error) {
	p, err := (&properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}).LoadBytes(data)
	if err != nil {
		return nil, err
	}
	return p.Map(), nil
}

// Encode returns a file in UTF-8 for java.util.Properties.load, sorted by key.
func Encode(props map[string]string) []byte {
	var out []byte
	for _, key := range slices.Sorted(maps.Keys(props)) {
		out = fmt.Appendf(out, "%s=%s\n", escape(key, `\ =:#!`), escape(props[key], `\`))
	}
	return out
}

// escape writes the special characters, a leading space or byte order mark, and control characters as \uXXXX.
func escape(text, special string) string {
	var b strings.Builder
	for i, r := range text {
		dropped := r == ' ' || r == '\ufeff' // by a parser, at the start of the text
		wouldBeDropped := i == 0 && dropped
		if unicode.IsControl(r) || strings.ContainsRune(special, r) || wouldBeDropped {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// SplitOptions splits JVM options at white space, like Spark's launcher. Quotes group words, and a
// backslash escapes the next character except in single quotes.
func SplitOptions(text string) ([]string, error) {
	var (
		words           []string
		word            strings.Builder
		quote           rune
		inWord, escaped bool
	)
	for _, r := range text + " " {
		switch {
		case escaped:
			word.WriteRune(r)
			escaped = false
		case r == '\\' && quote != '\'':
			escaped, inWord = true, true
		case r == quote:
			quote = 0
		case quote == 0 && strings.ContainsRune(`"'`, r):
			quote, inWord = r, true
		case quote != 0 || !unicode.IsSpace(r):
			word.WriteRune(r)
			inWord = true
		case inWord:
			words, inWord = append(words, word.String()), false
			word.Reset()
		}
	}
	if inWord {
		return nil, errors.New("a quote is not closed, or the text ends with a backslash")
	}
	return words, nil
}

// DriverOptions returns the JVM options that a driver's properties ask for.
func DriverOptions(props map[string]string) (options []string, err error) {
	for _, key := range []string{"spark.driver.defaultJavaOptions", "spark.driver.extraJavaOptions"} {
		words, err := SplitOptions(props[key])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		options = append(options, words...)
	}
	return options, nil
}
