package auth

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/security/tlsconf"
)

// driverPolicy accepts the secrets that are derived from "key". Attempt 2 is current.
type driverPolicy struct{ Policy }

func (driverPolicy) SparkUser(_ context.Context, secret model.Secret) (string, error) {
	if secret != model.NewSparkSecret("key", model.SparkCredential(secret), nil) {
		return "", model.ErrUnauthenticated
	}
	return "ada", nil
}

func (driverPolicy) Driver(_ context.Context, name string) (string, bool, error) {
	if ref, _ := model.ParseDriverRefName(name); ref.Executor != 2 {
		return "", false, model.ErrUnauthenticated
	}
	return "ada", true, nil
}

func TestAdmit_SparkSecret(t *testing.T) {
	const driver = "driver-20261201044001-0001"
	submit, register := Rule{MinRole: model.RoleSubmitter}, Rule{MinRole: model.RoleSubmitter, Drivers: true}
	for name, tc := range map[string]struct {
		key        model.Secret
		credential string
		rule       Rule
		gateway    bool
		want       error
	}{
		"user":                   {"key", "token-1", submit, true, nil},
		"operator's method":      {"key", "token-1", Rule{MinRole: model.RoleOperator}, true, model.ErrRejected},
		"used as a token":        {"key", "token-1", submit, false, model.ErrRejected},
		"current attempt":        {"key", driver + "/2", register, true, nil},
		"method not for drivers": {"key", driver + "/2", submit, true, model.ErrRejected},
		"superseded attempt":     {"key", driver + "/1", register, true, model.ErrUnauthenticated},
		"wrong secret":           {"guess", driver + "/2", register, true, model.ErrUnauthenticated},
	} {
		secret := model.NewSparkSecret(tc.key, tc.credential, nil)
		ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs(HeaderAuthorization, bearerScheme+secret.Reveal()))
		tc.rule.Certs = []tlsconf.Role{tlsconf.RoleMaster, tlsconf.RoleClient}
		got, err := Authorizer{Policy: driverPolicy{}}.Admit(ctx, "Method", tc.rule, Caller{CertRole: tlsconf.RoleMaster, Gateway: tc.gateway})
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: got error %v, want %v", name, err, tc.want)
		}
		if err == nil && (got.Principal != "ada" || got.Role != model.RoleSubmitter || got.Credential != tc.credential) {
			t.Errorf("%s: got %+v, want the submitter ada with %s", name, got, tc.credential)
		}
	}
}

func TestAdmit_MalformedCredentialHasOneErrorKind(t *testing.T) {
	_, ofToken := resolveUser(t.Context(), driverPolicy{}, Caller{}, "typo")
	_, ofDriver := Authorizer{}.admitDriver(t.Context(), "Method", Rule{}, Caller{}, "typo")
	for _, err := range []error{ofToken, ofDriver} {
		if !errors.Is(err, model.ErrUnauthenticated) || errors.Is(err, model.ErrInvalid) {
			t.Errorf("got %v, want only ErrUnauthenticated", err)
		}
	}
}
