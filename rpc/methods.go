package rpc

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/hearthd/hearth/model"
	pb "github.com/hearthd/hearth/proto/cluster/v1"
	"github.com/hearthd/hearth/rpc/auth"
	"github.com/hearthd/hearth/security/tlsconf"
)

// servedBy selects the master that serves a method.
type servedBy int

const (
	byAny          servedBy = iota + 1 // the server that receives the call
	byLeader                           // a standby forwards the call
	byLeaderStream                     // a standby redirects the stream, or proxies it on request
)

// route defines where a method runs and how it may be retried.
type route struct {
	by servedBy
	// mutating calls have an unknown outcome if the response is lost.
	mutating bool
	// proposal calls only propose a command, which the FSM validates. A new leader can serve them
	// before it has caught up.
	proposal       bool
	needsRequestID bool
	// blocking calls are canceled as soon as the server begins to stop.
	blocking bool
	// leaderIfStrong forwards requests whose strong field is set.
	leaderIfStrong bool
	// changesLeader calls succeed by changing the leader, so a standby must not abort them for that.
	changesLeader bool
}

// method is one row of the method table.
type method struct {
	route
	rule auth.Rule
	// audit records successful calls. Set it if no Raft command writes an audit line for the call.
	audit bool
}

// methodTable defines routing and authorization for every Hearth RPC. A server refuses to start if
// a registered method is missing.
func methodTable() map[string]method { //nolint:funlen // one row per RPC
	var (
		local            = route{by: byAny}
		localWrite       = route{by: byAny, mutating: true}
		blocking         = route{by: byAny, blocking: true}
		optionallyStrong = route{by: byAny, leaderIfStrong: true}
		leaderRead       = route{by: byLeader}
		leaderSession    = route{by: byLeaderStream, blocking: true}
		proposal         = route{by: byLeader, mutating: true, needsRequestID: true, proposal: true}
		// Reads the state before proposing, so the leader must have caught up.
		leaderWrite = route{by: byLeader, mutating: true, needsRequestID: true}
		// Has no request ID, so a standby never retries it.
		transfer = route{by: byLeader, mutating: true, changesLeader: true}
		// Safe to retry without a request ID.
		leaderIdempotent = route{by: byLeader}
	)
	var (
		users   = []tlsconf.Role{tlsconf.RoleClient, tlsconf.RoleMaster}
		members = []tlsconf.Role{tlsconf.RoleClient, tlsconf.RoleMaster, tlsconf.RoleWorker}

		master         = auth.Rule{Certs: []tlsconf.Role{tlsconf.RoleMaster}}
		worker         = auth.Rule{Certs: []tlsconf.Role{tlsconf.RoleWorker}}
		executor       = auth.Rule{ExecutorSecret: true}
		operator       = auth.Rule{Certs: users, MinRole: model.RoleOperator}
		viewer         = auth.Rule{Certs: users, MinRole: model.RoleViewer}
		viewerOrDriver = auth.Rule{Certs: users, MinRole: model.RoleViewer, Drivers: true}
		// The FSM restricts submitters to their own jobs, and a driver's credential to its own applications.
		submitter         = auth.Rule{Certs: users, MinRole: model.RoleSubmitter}
		submitterOrDriver = auth.Rule{Certs: users, MinRole: model.RoleSubmitter, Drivers: true}
		// These also admit the holder of a Spark submission ID, whom the service restricts to that one driver.
		jobReader = auth.Rule{Certs: users, MinRole: model.RoleViewer, Drivers: true, SubmissionID: true}
		jobKiller = auth.Rule{Certs: users, MinRole: model.RoleSubmitter, Drivers: true, SubmissionID: true}
		// The service verifies the application's session token in the request.
		sessionToken = auth.Rule{Certs: users, TokenOnlyRole: model.RoleSubmitter, Drivers: true}
		// Every process needs to discover the leader.
		anyMember = auth.Rule{Certs: members, Drivers: true}
		// A worker reads the status before it rejoins a different cluster.
		viewerOrMember = auth.Rule{Certs: members, MinRole: model.RoleViewer, Drivers: true}
	)
	return map[string]method{
		pb.Cluster_SubmitJob_FullMethodName:          {route: proposal, rule: submitterOrDriver},
		pb.Cluster_KillJob_FullMethodName:            {route: proposal, rule: jobKiller},
		pb.Cluster_KillJobs_FullMethodName:           {route: proposal, rule: submitterOrDriver},
		pb.Cluster_KillDrivers_FullMethodName:        {route: proposal, rule: operator, audit: true},
		pb.Cluster_KillExecutors_FullMethodName:      {route: proposal, rule: submitterOrDriver},
		pb.Cluster_FinishApp_FullMethodName:          {route: proposal, rule: sessionToken},
		pb.Cluster_SetTargets_FullMethodName:         {route: proposal, rule: sessionToken},
		pb.Cluster_SetSettings_FullMethodName:        {route: proposal, rule: operator},
		pb.Cluster_RemoveMaster_FullMethodName:       {route: leaderWrite, rule: operator},
		pb.Cluster_DrainWorkers_FullMethodName:       {route: leaderWrite, rule: operator},
		pb.Cluster_UndrainWorkers_FullMethodName:     {route: leaderWrite, rule: operator},
		pb.Cluster_TransferLeadership_FullMethodName: {route: transfer, rule: operator, audit: true},
		pb.Cluster_FinalizeUpgrade_FullMethodName:    {route: leaderIdempotent, rule: operator, audit: true},
		pb.Cluster_ChangeGossipKeys_FullMethodName:   {route: localWrite, rule: operator, audit: true},
		pb.Cluster_Staleness_FullMethodName:          {route: local, rule: anyMember},
		pb.Cluster_AwaitLeader_FullMethodName:        {route: blocking, rule: anyMember},
		pb.Cluster_Status_FullMethodName:             {route: local, rule: viewerOrMember},
		pb.Cluster_Jobs_FullMethodName:               {route: local, rule: viewerOrDriver},
		pb.Cluster_Job_FullMethodName:                {route: optionallyStrong, rule: jobReader},
		pb.Cluster_WaitJob_FullMethodName:            {route: blocking, rule: viewerOrDriver},
		pb.Cluster_Workers_FullMethodName:            {route: local, rule: viewerOrDriver},
		pb.Cluster_Settings_FullMethodName:           {route: local, rule: viewerOrDriver},
		pb.Cluster_ReadLog_FullMethodName:            {route: blocking, rule: viewerOrDriver},
		pb.Cluster_RaftServers_FullMethodName:        {route: leaderRead, rule: viewer},
		pb.Cluster_GossipMembers_FullMethodName:      {route: local, rule: viewer},
		pb.Cluster_GossipKeys_FullMethodName:         {route: local, rule: viewer},

		pb.UserServers_StartConnectServer_FullMethodName: {route: leaderWrite, rule: submitter},
		pb.UserServers_StartHistoryServer_FullMethodName: {route: leaderIdempotent, rule: master},
		// The service verifies the process's secret.
		pb.UserServers_ReadEventLog_FullMethodName:   {route: blocking, rule: worker},
		pb.UserServers_ConnectServers_FullMethodName: {route: local, rule: viewer},

		pb.Schedules_SetSchedule_FullMethodName:     {route: leaderWrite, rule: submitter},
		pb.Schedules_ChangeSchedule_FullMethodName:  {route: leaderWrite, rule: submitter},
		pb.Schedules_RunSchedule_FullMethodName:     {route: leaderWrite, rule: submitter},
		pb.Schedules_RunScheduleFor_FullMethodName:  {route: leaderWrite, rule: submitter},
		pb.Schedules_PlanScheduleRun_FullMethodName: {route: leaderWrite, rule: submitter},
		pb.Schedules_Schedules_FullMethodName:       {route: local, rule: viewer},
		pb.Schedules_Schedule_FullMethodName:        {route: leaderRead, rule: viewer},

		pb.Submissions_Rerun_FullMethodName:          {route: leaderWrite, rule: submitter},
		pb.Submissions_ReadSubmission_FullMethodName: {route: leaderRead, rule: viewer},

		pb.Webhooks_SetWebhook_FullMethodName:    {route: leaderWrite, rule: operator},
		pb.Webhooks_DeleteWebhook_FullMethodName: {route: leaderWrite, rule: operator},
		pb.Webhooks_TestWebhook_FullMethodName:   {route: leaderIdempotent, rule: operator, audit: true},
		pb.Webhooks_Webhooks_FullMethodName:      {route: leaderRead, rule: viewer},

		pb.Access_CreateToken_FullMethodName: {route: proposal, rule: operator},
		pb.Access_RevokeToken_FullMethodName: {route: proposal, rule: operator},
		pb.Access_EndSessions_FullMethodName: {route: proposal, rule: viewer},
		pb.Access_Tokens_FullMethodName:      {route: local, rule: operator},
		pb.Access_SparkSecret_FullMethodName: {route: local, rule: submitter, audit: true},
		pb.Access_Audit_FullMethodName:       {route: local, rule: operator},
		pb.Access_RecordAudit_FullMethodName: {route: local, rule: master}, // the sender retries

		pb.Access_RemoveUser_FullMethodName:      {route: proposal, rule: operator},
		pb.Access_UnpurgedWorkers_FullMethodName: {route: local, rule: operator},

		pb.Access_SignIn_FullMethodName:   {route: proposal, rule: master},
		pb.Access_LinkUser_FullMethodName: {route: proposal, rule: operator},

		pb.Access_SetSecret_FullMethodName:     {route: leaderWrite, rule: submitter},
		pb.Access_DeleteSecrets_FullMethodName: {route: proposal, rule: submitter},
		pb.Access_Secrets_FullMethodName:       {route: leaderRead, rule: submitter},
		pb.Access_RekeySecrets_FullMethodName:  {route: leaderIdempotent, rule: operator, audit: true},
		// The service verifies the process's secret.
		pb.Access_ProcessSecrets_FullMethodName: {route: local, rule: worker},

		pb.Explain_Why_FullMethodName:    {route: local, rule: viewerOrDriver},
		pb.Explain_Queues_FullMethodName: {route: local, rule: viewerOrDriver},
		pb.Explain_Usage_FullMethodName:  {route: local, rule: viewerOrDriver},

		// The service redirects the caller to the leader.
		pb.Snapshots_SaveSnapshot_FullMethodName:    {route: blocking, rule: operator, audit: true},
		pb.Snapshots_RestoreSnapshot_FullMethodName: {route: localWrite, rule: operator, audit: true},

		pb.Uploads_Upload_FullMethodName:       {route: blocking, rule: submitterOrDriver},
		pb.Uploads_CommitUpload_FullMethodName: {route: blocking, rule: submitterOrDriver},
		// The service verifies the process's secret.
		pb.Uploads_Download_FullMethodName:        {route: blocking, rule: worker},
		pb.Uploads_ReplicateUpload_FullMethodName: {route: blocking, rule: master},
		pb.Uploads_ReadUpload_FullMethodName:      {route: blocking, rule: master},

		// The service verifies where each process ran.
		pb.Archive_ArchiveLogs_FullMethodName: {route: blocking, rule: worker},
		pb.Archive_PutObjects_FullMethodName:  {route: blocking, rule: master},
		pb.Archive_GetObject_FullMethodName:   {route: blocking, rule: master},
		pb.Archive_ListObjects_FullMethodName: {route: blocking, rule: master},
		pb.Archive_ListChanges_FullMethodName: {route: blocking, rule: master},

		pb.WorkerSessions_Session_FullMethodName: {route: leaderSession, rule: worker},
		pb.DriverSessions_Session_FullMethodName: {route: leaderSession, rule: sessionToken},

		pb.Peer_Promise_FullMethodName:      {route: localWrite, rule: master},
		pb.Peer_PeerStats_FullMethodName:    {route: local, rule: master},
		pb.Peer_ReportHash_FullMethodName:   {route: local, rule: master},
		pb.Peer_SignHash_FullMethodName:     {route: local, rule: master},
		pb.Peer_LeaderGone_FullMethodName:   {route: local, rule: master},
		pb.Peer_Authenticate_FullMethodName: {route: local, rule: master},
		pb.Peer_Samples_FullMethodName:      {route: local, rule: master},
		pb.Peer_Series_FullMethodName:       {route: local, rule: master},

		pb.Peer_RequireFeatureLevel_FullMethodName: {route: localWrite, rule: master},

		pb.Worker_CheckDirectory_FullMethodName: {route: local, rule: master},
		pb.Worker_Identify_FullMethodName:       {route: local, rule: master},
		pb.Worker_ReadLog_FullMethodName:        {route: blocking, rule: master},

		pb.Executors_Session_FullMethodName: {route: blocking, rule: executor},
	}
}

// serverMethods returns methodTable plus health and reflection, which admit the same callers as the
// server's other read-only methods.
func serverMethods(cfg ServerConfig, services Services) map[string]method {
	table := methodTable()
	var rule auth.Rule
	switch {
	case services.Cluster != nil: // a master
		rule = table[pb.Cluster_Status_FullMethodName].rule
	case cfg.AuthenticateExecutor != nil: // a driver
		rule = auth.Rule{ExecutorSecret: true, ExecutorHeaders: true}
	default: // a worker
		rule = table[pb.Worker_Identify_FullMethodName].rule
	}
	for name, r := range standardMethods() {
		table[name] = method{route: r, rule: rule}
	}
	return table
}

// checkRules returns an error if any registered method has no authorization rule.
func checkRules(services map[string]grpc.ServiceInfo, table map[string]method) error {
	var missing []string
	for service, info := range services {
		for _, m := range info.Methods {
			if name := "/" + service + "/" + m.Name; !table[name].rule.Defined() {
				missing = append(missing, name)
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	slices.Sort(missing)
	return fmt.Errorf("no authorization rule for %s: add a row to rpc/methods.go", strings.Join(missing, ", "))
}
