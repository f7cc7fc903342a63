package recurring

import (
	"cmp"
	"encoding/json"
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// This file interprets the body of a receiver's response.

const (
	// The leader reads maxBodyBytes of a response, and quotes at most maxQuoteBytes of them.
	maxBodyBytes  = 16 << 10
	maxQuoteBytes = 400
	// minTokenBytes is the length from which a word of a URL may be a secret.
	minTokenBytes = 6
)

// markup matches what a reader of an HTML page does not see.
var markup = regexp.MustCompile(`(?is)<(?:script|style)\b.*?(?:</(?:script|style)>|$)|<[^>]*>?`)

// reportsError reports whether a body is JSON that says that the request has failed. Slack's Web API, Rocket.Chat,
// DingTalk, WeCom and Lark do that with the status 200.
func reportsError(body []byte) bool {
	var fields map[string]any
	if json.Unmarshal(body, &fields) != nil {
		return false
	}
	for _, name := range []string{"ok", "success"} {
		if accepted, ok := fields[name].(bool); ok {
			return !accepted
		}
	}
	code, _ := fields["errcode"].(float64)
	if lark, _ := fields["code"].(float64); lark >= 400 && fields["msg"] != nil { // others put 200 there
		code = lark
	}
	text, _ := fields["error"].(string)
	details, _ := fields["error"].(map[string]any)
	return code != 0 || text != "" || len(details) > 0 || fields["status"] == "error"
}

// quoteBody returns the start of a body as one printable line, without HTML tags and without the secrets.
func quoteBody(body []byte, secrets []string) string {
	text := strings.TrimSpace(string(body))
	if strings.HasPrefix(text, "<") {
		text = html.UnescapeString(markup.ReplaceAllString(text, " "))
	}
	for _, secret := range secrets {
		text = strings.ReplaceAll(text, secret, "***")
	}
	return model.TrimText(safetext.Line(strings.Join(strings.Fields(text), " ")), maxQuoteBytes)
}

// secretsOf returns the parts of a request that a receiver may repeat and an error must not, the longest first.
// They include the single words of the URL, because those look the same however the receiver escapes the rest.
func secretsOf(req *http.Request) []string {
	u := req.URL
	password, _ := u.User.Password()
	credential := strings.TrimPrefix(req.Header.Get("Authorization"), "Basic ")
	parts := []string{u.Path, u.User.Username(), password, credential}
	for name, values := range u.Query() {
		parts = append(parts, cmp.Or(strings.Join(values, " "), name))
	}
	secrets := slices.DeleteFunc([]string{u.Path, u.RawQuery, password}, func(s string) bool { return len(s) < 2 })
	for word := range strings.FieldsFuncSeq(strings.Join(parts, " "), func(r rune) bool { return !isTokenRune(r) }) {
		common := slices.Contains([]string{"webhook", "webhooks", "services", "messages"}, word)
		if len(word) >= minTokenBytes && !common {
			secrets = append(secrets, word)
		}
	}
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	return secrets
}

func isTokenRune(r rune) bool {
	return unicode.IsLetter(r) || unicode.IsDigit(r) || r == '_' || r == '-'
}
