package diagnose

import (
	"strings"
	"testing"
)

// `klist -k` lists the principal of a keytab that has only RC4 keys, so that advice would lead nowhere.
func TestDriver_KeytabWithOnlyRC4(t *testing.T) {
	const stderr = `Exception in thread "main" java.io.UncheckedIOException: cannot log in to Kerberos as etl@EXAMPLE.ORG` +
		"\nCaused by: javax.security.auth.login.LoginException: Unable to obtain password from user\n"
	got := ofJVM(t, Driver, Logs{Stderr: stderr}).String()
	for _, want := range []string{"only RC4 keys", "klist -ke", "AES"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want it to contain %q", got, want)
		}
	}
}
