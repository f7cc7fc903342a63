package api

import (
	"testing"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/internal/tlsconf"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
)

func TestSubmissionCommand_SparkOwner(t *testing.T) {
	sub := model.Submission{RequestID: "r", Spec: model.AppSpec{
		Name: "job", User: "ada", Kind: model.AppKindSpark, DriverAddr: "driver:4500", Profile: model.Profile{MemoryMiB: 1},
		Spark: &model.SparkSpec{MainClass: "Executor", Identity: "digest"},
	}}
	for want, call := range map[string]rpc.CallInfo{
		"ada": {CertRole: tlsconf.RoleMaster, Principal: "m1", Credential: auth.CredentialCertificate},
		"bob": {CertRole: tlsconf.RoleMaster, Principal: "bob", Credential: "token-0123456789ab"},
	} {
		cmd, err := submissionCommand(fsm.New().View(), call, sub)
		if user := cmd.GetRegisterApp().GetSpec().GetUser(); err != nil || cmd.GetPrincipal() != want || user != want {
			t.Errorf("got principal %q, user %q and error %v, want %s", cmd.GetPrincipal(), user, err, want)
		}
	}
}
