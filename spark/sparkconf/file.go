package sparkconf

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/hearthd/hearth/internal/usertext"
)

// maxFileBytes bounds a properties file. The properties of a job must fit in far less.
const maxFileBytes = 1 << 20

// ReadFile is Parse for a user's file. Its errors name the path, and match fs.ErrNotExist if that is missing.
func ReadFile(path string) (map[string]string, error) {
	data, err := usertext.ReadFileBytes(path, maxFileBytes)
	if err != nil {
		return nil, err
	}
	props, err := Parse(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return props, nil
}

var (
	trailingComment = regexp.MustCompile(`[ \t]#`)
	quotedValue     = regexp.MustCompile(`^("[^"]+"|'[^']+'|“.*”|‘.*’)$`)
)

// FileWarnings names the values from a properties file that seem to be written as in a shell script. It does not quote
// them, because they may be passwords.
func FileWarnings(props map[string]string) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(props)) {
		splitsAtQuotes := strings.HasSuffix(name, "JavaOptions")
		switch value := props[name]; {
		case !strings.HasPrefix(name, "spark."):
		case trailingComment.MatchString(value):
			warnings = append(warnings, fmt.Sprintf(`the value of %q includes "#" and what follows it; `+
				"in a properties file, a comment needs a line of its own", name))
		case quotedValue.MatchString(value) && !splitsAtQuotes:
			warnings = append(warnings, fmt.Sprintf("the value of %q includes its quotes; "+
				"a properties file needs none", name))
		}
	}
	return warnings
}
