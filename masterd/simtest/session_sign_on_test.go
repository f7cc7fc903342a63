package simtest

import (
	"testing"
	"time"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/masterd/command"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/test/testcluster"
)

func TestSimLaunch_SaysWhetherTheOwnerIsLinked(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		c.StartMasters(1)
		leader, worker := c.Settled(20*time.Second), c.StartFakeWorker("w1")
		commit := func(cmd *replogv1.Command) {
			t.Helper()
			if err := command.Commit(t.Context(), leader.Node, cmd); err != nil {
				t.Fatal(err)
			}
		}
		wantUnlinked := func(user string, want bool) {
			t.Helper()
			submit := &replogv1.SubmitJob{Spec: codec.SpecToProto(testcluster.Sleepers(user, 1)), Token: command.NewSecret()}
			commit(&replogv1.Command{
				Principal: user, Credential: model.CredentialCertificate, Kind: &replogv1.Command_SubmitJob{SubmitJob: submit},
			})
			launch := worker.Next("launch", testcluster.IsLaunch).Launch
			if launch.Owner != user || launch.OwnerUnlinked != want {
				t.Errorf("got the owner %q, unlinked: %t, want %q and %t", launch.Owner, launch.OwnerUnlinked, user, want)
			}
			worker.Report(testcluster.RunningReport(launch.Ref))
		}
		hash := model.HashBearer("token")
		signIn := &replogv1.SignIn{Issuer: "https://id", Subject: "1", Name: "ann", Role: "submitter", Hash: hash[:]}
		commit(&replogv1.Command{Kind: &replogv1.Command_SignIn{SignIn: signIn}})
		wantUnlinked("ann", true)
		wantUnlinked("bob", false)
		commit(&replogv1.Command{Kind: &replogv1.Command_LinkUser{LinkUser: &replogv1.LinkUser{Name: "ann"}}})
		wantUnlinked("ann", false)
	})
}
