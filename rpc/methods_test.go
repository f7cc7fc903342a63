package rpc

import (
	"testing"

	pb "github.com/hearthd/hearth/proto/cluster/v1"
)

func TestMethodTable_CoversAllMethods(t *testing.T) {
	t.Parallel()
	s := NewServer(ServerConfig{}, allServices(&fakeServices{}))
	defer s.grpc.Stop()
	table := s.methods
	seen := map[string]bool{}
	for service, info := range s.grpc.GetServiceInfo() {
		for _, m := range info.Methods {
			name := "/" + service + "/" + m.Name
			seen[name] = true
			row, ok := table[name]
			if !ok || row.by == 0 {
				t.Errorf("%s is missing from the method table", name)
				continue
			}
			if (row.by == byLeaderStream) != (m.IsClientStream && row.by != byAny) {
				t.Errorf("%s: byLeaderStream must be used for exactly the leader-only streams", name)
			}
			if row.needsRequestID && (row.by != byLeader || !row.mutating) {
				t.Errorf("%s: only leader-only writes may require a request ID", name)
			}
		}
	}
	for name := range table {
		if !seen[name] {
			t.Errorf("%s has a row but is not served", name)
		}
	}
}

func TestLimits_Consistent(t *testing.T) {
	t.Parallel()
	if KeepaliveMinimum > KeepaliveInterval/2 {
		t.Fatalf("the server's minimum %s is more than half of the client's interval %s", KeepaliveMinimum, KeepaliveInterval)
	}
	if sum := KeepaliveInterval + KeepaliveTimeout; sum.Seconds() > 20 {
		t.Fatalf("detecting an unresponsive peer takes %s", sum)
	}
	if MaxMessageBytes <= 4<<20 {
		t.Fatalf("a task of the largest size does not fit into %d bytes", MaxMessageBytes)
	}
}

// A method that admits a submission ID must verify it, because the authorizer does not.
func TestMethodTable_OnlyJobAndKillJobAdmitSubmissionID(t *testing.T) {
	for name, m := range methodTable() {
		want := name == pb.Cluster_Job_FullMethodName || name == pb.Cluster_KillJob_FullMethodName
		if m.rule.SubmissionID != want {
			t.Errorf("%s admits a submission ID: %t, want %t", name, m.rule.SubmissionID, want)
		}
	}
}
