package submit

import (
	"net/url"
	"path"
	"regexp"
	"strings"

	"github.com/hearthd/hearth/model"
)

var urlScheme = regexp.MustCompile(`^[A-Za-z][\w+.-]*:`)

// fileName returns the name of the application's file, as its user would type it. Only a URL has escapes, and
// credentials to leave out.
func (r Request) fileName() string {
	if strings.HasPrefix(r.Resource, "./") { // it came with the submission
		return path.Base(r.Resource)
	}
	if !urlScheme.MatchString(r.Resource) {
		location, _, _ := strings.Cut(r.Resource, "?")
		return path.Base(location)
	}
	escaped := path.Base(model.RedactURL(r.Resource))
	if name, err := url.PathUnescape(escaped); err == nil {
		return name
	}
	return escaped
}
