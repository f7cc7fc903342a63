package rest

import (
	"strings"
	"testing"
)

func TestParseCreate_FollowsAByteOrderMarkAndRefusesLatin1(t *testing.T) {
	const body = "{\"action\": \"CreateSubmissionRequest\", \"clientSparkVersion\": \"4.1.4\",\r\n\"appResource\": \"März.jar\", " +
		"\"mainClass\": \"A\", \"appArgs\": [], \"sparkProperties\": {}, \"environmentVariables\": {}}"
	if req, _, err := parseCreate([]byte("\ufeff" + body)); req.Resource != "März.jar" || err != nil {
		t.Errorf("got %q, %v", req.Resource, err)
	}
	_, _, err := parseCreate([]byte(strings.Replace(body, "ä", "\xe4", 1)))
	if err == nil || !strings.Contains(err.Error(), "line 2 is not valid UTF-8") {
		t.Errorf("got %v, want the line", err)
	}
}
