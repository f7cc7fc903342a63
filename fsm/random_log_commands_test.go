package fsm_test

import (
	"fmt"
	"strings"

	"github.com/hearthd/hearth/model"
)

type commandKind struct {
	name     string
	weight   int
	generate func(*generator) string // the command in protobuf's text format
}

// commandKinds has a generator for each kind of command. A generator should often return a command that the current
// state accepts, and should sometimes set each field. generator.mutate adds invalid values.
func commandKinds() []commandKind {
	return []commandKind{
		{"init_cluster", 1, (*generator).initCluster},
		{"register_master", 2, (*generator).registerMaster},
		{"remove_master", 1, func(g *generator) string { return fmt.Sprintf(`remove_master {id: "m%d"}`, g.IntN(4)) }},
		{"set_settings", 5, (*generator).setSettings},
		{"raise_feature_level", 1, (*generator).raiseWrongly},
		{"checkpoint", 3, (*generator).checkpoint},

		{"register_worker", 8, func(g *generator) string { return g.registration(g.worker(isGone).ID) }},
		{"leave_worker", 1, (*generator).leaveWorker},
		{"mark_worker", 3, (*generator).markWorker},
		{"exclude_worker", 1, (*generator).excludeWorker},
		{"drain_workers", 1, (*generator).drainWorkers},
		{"undrain_workers", 3, func(g *generator) string {
			return fmt.Sprintf("undrain_workers {workers: %q}", g.worker(isDraining).ID)
		}},
		{"stop_drained", 2, (*generator).stopDrained},

		{"create_token", 2, (*generator).createToken},
		{"revoke_token", 1, (*generator).revokeToken},
		{"end_sessions", 1, func(g *generator) string { return g.caller(pick(g, "op", g.user())) + "end_sessions {}" }},
		{"record_audit", 1, (*generator).recordAudit},
		{"remove_user", 1, func(g *generator) string {
			return fmt.Sprintf("remove_user {name: %q}", pick(g, "bob", "eve", "eve", g.person()))
		}},
		{"sign_in", 2, (*generator).signIn},
		{"link_user", 1, (*generator).linkUser},
		{"set_secret", 3, (*generator).setSecret},
		{"delete_secrets", 1, (*generator).deleteSecrets},

		{"submit_job", 40, (*generator).submitJob},
		{"finish_app", 5, (*generator).finishApp},
		{"kill_job", 6, (*generator).killJob},
		{"kill_jobs", 2, (*generator).killJobs},
		{"kill_drivers", 1, func(g *generator) string { return g.caller("ann") + "kill_drivers {}" }},
		{"set_targets", 8, (*generator).setTargets},
		{"note_app", 1, (*generator).noteApp},
		{"start_user_server", 3, (*generator).startUserServer},
		{"expire_jobs", 20, (*generator).expireJobs},

		{"place_executors", 110, (*generator).placeExecutors},
		{"report_executors", 130, (*generator).reportExecutors},
		{"confirm_executors", 6, (*generator).confirmExecutors},
		{"kill_executors", 4, (*generator).killExecutors},
		{"expire_executors", 3, (*generator).expireExecutors},
		{"preempt", 3, (*generator).preempt},

		{"set_schedule", 3, (*generator).setSchedule},
		{"change_schedule", 2, (*generator).changeSchedule},
		{"run_schedule", 10, (*generator).runSchedule},
		{"rerun", 5, (*generator).rerun},
		{"check_named_job", 6, (*generator).checkNamedJob},
	}
}

// --- the cluster ---

func (g *generator) initCluster() string {
	return fmt.Sprintf(`init_cluster {cluster {id: %q epoch: 1 epoch_id: %d} ticket_key: "key" %s}`, pick(g, "c1", "c2"), 1+g.IntN(7), g.maybe(30,
		`settings {worker_selection_policy: "WORKER_ID" policy: "fifo" kill_grace_ms: 5000 preempt_after_ms: 1000
		preempt_grace_ms: 5000 history_retention_ms: 86400000 history_max_records: 100}`))
}

func (g *generator) registerMaster() string {
	return fmt.Sprintf(`register_master {master {id: "m%d" name: "master" grpc_addr: "h:%d" version: "v1" key: %q}}`,
		g.IntN(4), g.IntN(2), strings.Repeat(pick(g, "", "k", "k", "l"), 32))
}

// raiseWrongly repeats a level or skips one. Only generator.raise takes a cluster to the next.
func (g *generator) raiseWrongly() string {
	level := g.v.FeatureLevel()
	if level+2 <= releasedLevel && g.percent(50) {
		level += 2
	}
	return fmt.Sprintf("raise_feature_level {level: %d}", level)
}

func (g *generator) checkpoint() string {
	return fmt.Sprintf(`checkpoint {index: %d hash: "0123456789abcdef" signatures {master: "m1" signature: "s"}}`, g.v.Index())
}

// settings takes a list of NAME=VALUE.
func (g *generator) settings(list string) string {
	var text strings.Builder
	for setting := range strings.FieldsSeq(list) {
		name, value, _ := strings.Cut(setting, "=")
		fmt.Fprintf(&text, "settings {name: %q value: %q}", name, value)
	}
	return "set_settings {" + text.String() + "}"
}

func (g *generator) setSettings() string {
	queue, group := "queue."+pick(g, "a", "b", "default")+".", "group."+pick(g, "staff", "oncall")+"."
	access := []string{"read", "kill", "run", "kill,run", "none"}
	durations := []string{"1s", "30s", "1m30s", "10m", "11m", "24h", "25h", "1d", "0", "1.5h", "90min"}
	sizes := []string{"4g", "8G", "4096", "2048m", "1t", "1.5g", "16GiB", "0"}
	options := [][]string{
		{"policy", "fair", "fair", "fifo"},
		append([]string{pick(g, "preempt_after", "preempt_grace", "kill_grace", "history_retention")}, durations...),
		append([]string{pick(g, "user_memory", "user_waiting_size", "user.bob.max_memory", queue+"max_memory")}, sizes...),
		{pick(g, "default_cores", "max_drivers", "user_cores", "user_waiting", "user.bob.max_cores", queue+"max_cores"), "0", "0", "3", "8", "default"},
		{pick(g, "spread_out_apps", "spread_out_drivers", "driver_headroom", queue+"preemptible", queue+"exists", group+"exists"), "true", "false", "1", "yes"},
		{pick(g, queue+"weight", queue+"priority", "history_max_records"), "1", "20", "1048576", "1048577", "-1"},
		{"spark_memory_overhead", "on", "off", "auto"},
		{"driver_share", "0.5", "0", "1", "1.1", "50%"},
		{"worker_selection_policy", "WORKER_ID", "MEMORY_FREE_ASC"},
		{"history_server_url", "https://history.example", "history", ""},
		{"time_zone", "Asia/Tokyo", "UTC", "", "a?"},
		{pick(g, "spark.sql.shuffle.partitions", "spark.executorEnv.HEARTH_SECRETS"), "DB=s3", ""},
		{queue + "users", "", "", "ann", "ann,bob"},
		{queue + "groups", "", "staff"},
		{group + "member." + g.person(), "true", "true", "false"},
		{group + "member." + g.user(), "true", "true", "false"},
		append([]string{group + "user." + g.user()}, access...),
		append([]string{group + "queue." + pick(g, "a", "default")}, access...),
	}
	if !g.v.Settings().Preempts() && g.theme.weights["preempt"] > 0 {
		return g.settings("policy=fair preempt_after=5s")
	}
	if g.percent(12) { // these conflict with what is running
		return g.settings(pick(g, "policy=fifo", "queue.a.exists=false", "queue.b.exists=false", "group.staff.exists=false", "max_drivers=1"))
	}
	var list []string
	for range 1 + g.IntN(2) {
		option := pick(g, options...)
		list = append(list, option[0]+"="+pick(g, option[1:]...))
	}
	return g.caller("op") + g.settings(strings.Join(list, " "))
}

// --- workers ---

var workerIDs = []model.WorkerID{"w1", "w2", "w3", "w4"}

func isGone(w *model.Worker) bool     { return !w.State.Up() || w.Offer.Fault != "" || w.Overcommitted }
func isDraining(w *model.Worker) bool { return w.Drain != nil }

func (g *generator) worker(match func(*model.Worker) bool) *model.Worker {
	return pickFrom(g, g.v.Workers, match)
}

// near returns n, or rarely a neighbour.
func near[T ~int | ~int64 | ~uint64](g *generator, n T) T {
	if g.percent(4) {
		return n + 1
	}
	if n > 0 && g.percent(4) {
		return n - 1
	}
	return n
}

func (g *generator) registration(id model.WorkerID) string {
	incarnation, inventory, trouble := uint64(1), "", ""
	if w, ok := g.v.Worker(id); ok {
		incarnation = near(g, w.Incarnation+uint64(g.IntN(2)))
		g.v.WorkerExecutors(id, func(e *model.Executor) bool {
			inventory += g.maybe(80, "inventory {%s}", g.report(e))
			return true
		})
		trouble = g.maybe(5, `fault: "the disk is full"`) + g.maybe(3, `withdrawn: "it is stopping"`)
	}
	return fmt.Sprintf(`register_worker {id: %q incarnation: %d boot_id: %q %s %s offer {hostname: %[1]q grpc_addr: "h:1" cores: %[6]d
		memory_mib: %d resources {name: "gpu" addresses: ["0", "1"]} labels {name: "spark/4.1.4" value: "true"}
		labels {name: "zone" value: %q} %s}}`,
		id, incarnation, pick(g, "boot", "boot", "boot", "reboot"), inventory,
		g.maybe(20, "certificate: %q", pick(g, id, id, "w1"))+g.maybe(10, "new_journal: true")+g.maybe(10, "archiving: true"),
		pick(g, 2, 4, 4, 4, 8), pick(g, 4096, 16384, 16384), pick(g, "a", "a", "b"), trouble)
}

func (g *generator) leaveWorker() string {
	w := g.worker(nil)
	return fmt.Sprintf("leave_worker {id: %q incarnation: %d %s}", w.ID, near(g, w.Incarnation), g.maybe(50, `reason: "stopped"`))
}

func (g *generator) markWorker() string {
	w := g.worker(pick(g, nil, isGone))
	return fmt.Sprintf("mark_worker {id: %q incarnation: %d report_seq: %d last_contact_tick: %d restart_window_ms: %d state: %q %s}",
		w.ID, near(g, w.Incarnation), near(g, w.ReportSeq), near(g, w.LastContactTick), pick(g, 0, 5000, 60_000, 600_000, 600_001),
		pick(g, "ALIVE", "ALIVE", "UNREACHABLE", "RESTARTING", "DEAD"), g.maybe(40, "process_gone: true")+g.maybe(40, "lease_expired: true"))
}

func (g *generator) excludeWorker() string {
	w := g.worker(func(w *model.Worker) bool { return len(w.Exclusions) > 0 })
	return fmt.Sprintf("exclude_worker {id: %q lift: %t exclusion {exclusion_scope {%s} confirmed: %t until_tick: %d}}",
		w.ID, g.percent(50), pick(g, "all_users: true", `user: "ann"`), g.percent(50), g.tick+60_000)
}

func (g *generator) drainWorkers() string {
	return g.caller("op") + fmt.Sprintf("drain_workers {workers: %q %s deadline_ms: %d idle_only: %t}",
		g.worker(nil).ID, g.maybe(20, "workers: %q", g.worker(nil).ID), pick(g, 0, 5000, 600_000), g.percent(25))
}

func (g *generator) stopDrained() string {
	w, index := g.worker(isDraining), uint64(0)
	if w.Drain != nil {
		index = w.Drain.Index
	}
	e := g.process(func(e *model.Executor) bool { return e.Worker == w.ID })
	return fmt.Sprintf("stop_drained {worker: %q drain: %d executors {job: %q executor: %d}}", w.ID, near(g, index), e.Job, e.ID)
}

// --- access ---

func (g *generator) user() string { return pick(g, "ann", "ann", "ann", "bob") }

// annsTwin has the same model.AllocatedUID as ann.
const annsTwin = "eve237932935"

// person returns a name from single sign-on. Some look like others.
func (g *generator) person() string {
	return pick(g, "eve", "eve", "Eve", "joe", "joe@example.com", "kim", "kim.lee", "op", "bob", "master", annsTwin)
}

// caller returns the envelope of a request that is usually made by user.
func (g *generator) caller(user string) string {
	if g.percent(8) {
		user = pick(g, g.user(), g.person())
	}
	credential := "certificate"
	if g.anonymous != g.percent(4) {
		credential = ""
	} else if user != "ann" || g.percent(30) {
		if token := pickFrom(g, g.v.Tokens, func(t *model.Token) bool { return t.Name == user }); token.Name == user {
			credential = string(token.ID)
		}
	}
	if g.percent(3) {
		credential = pick(g, "token-000000000000", g.process(isAttempt).Ref().String())
	}
	return fmt.Sprintf("principal: %q credential: %q own_only: %t ", user, credential, user != "op" && g.percent(60))
}

// tokenHash is no random value, because that would not compress. Some are repeated.
func (g *generator) tokenHash() string { return fmt.Sprintf("%06d%026d", near(g, g.next()), 0) }

func (g *generator) createToken() string {
	return g.caller(pick(g, "op", "op", g.person())) + fmt.Sprintf("create_token {name: %q role: %q hash: %q lifetime_ms: %d first: %t same_person: %t}",
		pick(g, g.user(), g.user(), "op", g.person()), pick(g, "viewer", "submitter", "operator"), g.tokenHash(),
		pick(g, 0, 999, 1000, 60_000, 3_600_000), g.percent(10), g.percent(30))
}

func (g *generator) revokeToken() string {
	return g.caller("op") + fmt.Sprintf("revoke_token {id: %q}", pickFrom(g, g.v.Tokens, nil).ID)
}

func (g *generator) recordAudit() string {
	return fmt.Sprintf(`record_audit {lines {wall: %d principal: %q credential: %q action: %q outcome: %q from: %q count: %d}}`,
		g.wall(), pick(g, g.user(), ""), pick(g, "", "certificate"), pick(g, "KillJob", "read submission"),
		pick(g, model.AuditOK, model.AuditRefused), pick(g, "", "192.0.2.7"), g.IntN(3))
}

func (g *generator) signIn() string {
	groups := g.maybe(50, "member_of: %q", pick(g, "staff", "oncall")) + g.maybe(30, "not_member_of: %q", pick(g, "staff", "oncall"))
	hash := fmt.Sprintf(" hash: %q ", g.tokenHash())
	if !g.early && g.percent(15) { // the early form had no sign-in without a token
		hash = ""
	}
	return fmt.Sprintf(`sign_in {issuer: "https://idp.example" subject: "%d" name: %q role: %q lifetime_ms: %d as_of_index: %d %s}`,
		g.IntN(5), g.person(), pick(g, "submitter", "submitter", "submitter", "viewer", "operator", ""), pick(g, 60_000, 86_400_000),
		pick(g, g.v.Index(), g.v.Index(), g.v.Index()/2+1), groups+hash+g.maybe(20, `terminal: "192.0.2.8"`))
}

func (g *generator) linkUser() string {
	return g.caller("op") + fmt.Sprintf(`link_user {name: %q issuer: "https://idp.example" %s}`, g.person(), g.maybe(60, `subject: "%d"`, g.IntN(6)))
}

func (g *generator) secret(owner, name string) string {
	return fmt.Sprintf(`set_secret {secret {owner: %q name: %q key_id: "k1" ciphertext: "old"}}`, owner, name)
}

func (g *generator) setSecret() string {
	owner, name := pick(g, g.user(), g.person(), "group staff", "group oncall"), pick(g, "db", "s3")
	if g.percent(15) {
		owner, name = "cluster webhooks", pick(g, "oncall", "pager", "chat")
	}
	if g.percent(20) {
		return fmt.Sprintf(`set_secret {secret {owner: %q name: %q key_id: "k2" ciphertext: "new"} reencrypts: "old"}`, owner, name)
	}
	return g.caller(pick(g, "op", "ann")) + g.secret(owner, name)
}

func (g *generator) deleteSecrets() string {
	s := pickFrom(g, g.v.Secrets, nil)
	return g.caller(pick(g, "op", "ann")) + fmt.Sprintf("delete_secrets {owner: %q name: %q all: %t}", s.Owner, pick(g, s.Name, s.Name, "none"), g.percent(15))
}
