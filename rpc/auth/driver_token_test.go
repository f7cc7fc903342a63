package auth

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/hearthd/hearth/internal/tlsconf"
	"github.com/hearthd/hearth/model"
)

// driverPolicy is a lagging replica that knows attempts 1 and 2. Attempt 2 is current.
type driverPolicy struct{ Policy }

func (driverPolicy) CatchUp(context.Context) error { return model.ErrUnavailable }

func (driverPolicy) DriverSecret(name string) (string, bool) {
	ref, _ := model.ParseDriverRefName(name)
	return "secret", ref.Executor <= 2
}

func (driverPolicy) Driver(_ context.Context, name string) (string, error) {
	if ref, _ := model.ParseDriverRefName(name); ref.Executor != 2 {
		return "", model.ErrUnauthenticated
	}
	return "ada", nil
}

func TestAdmit_DriverToken(t *testing.T) {
	const driver = model.DriverID("driver-20261201044001-0001")
	admit := func(token model.Secret, drivers bool) (Caller, error) {
		ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs(HeaderAuthorization, bearerScheme+token.Reveal()))
		rule := Rule{Certs: []tlsconf.Role{tlsconf.RoleMaster}, MinRole: model.RoleSubmitter, Drivers: drivers}
		return Authorizer{Policy: driverPolicy{}}.Admit(ctx, "Method", rule, Caller{CertRole: tlsconf.RoleMaster, CertName: "m1"})
	}
	current := model.DriverToken(driver.Ref(2), "secret")
	got, err := admit(current, true)
	if err != nil || got.Principal != "ada" || got.Role != model.RoleSubmitter || got.Credential != driver.Ref(2).String() {
		t.Errorf("got %+v and error %v, want attempt 2 as the submitter ada", got, err)
	}
	if _, err := admit(current, false); !errors.Is(err, model.ErrRejected) {
		t.Errorf("method that is not for drivers: got error %v, want ErrRejected", err)
	}
	if _, err := admit(model.DriverToken(driver.Ref(3), "secret"), true); !errors.Is(err, model.ErrUnavailable) {
		t.Errorf("attempt that is not replicated yet: got error %v, want ErrUnavailable", err)
	}
	for name, token := range map[string]model.Secret{
		"wrong secret":       model.DriverToken(driver.Ref(2), "guess"),
		"superseded attempt": model.DriverToken(driver.Ref(1), "secret"),
	} {
		if _, err := admit(token, true); !errors.Is(err, model.ErrUnauthenticated) {
			t.Errorf("%s: got error %v, want ErrUnauthenticated", name, err)
		}
	}
}
