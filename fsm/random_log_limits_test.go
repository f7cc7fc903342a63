package fsm_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/model"
)

const (
	ann = `principal: "ann" credential: "certificate" `
	bob = `principal: "bob" credential: "certificate" `

	succeeds = `state: "EXITED" cause: "clean"`
	fails    = `state: "FAILED" cause: "app" exit_code: 1`
)

func plainJob(name, command string) string {
	return fmt.Sprintf(`name: %q kind: "batch" executors: 1 completions: 1 profile {cores: 1 memory_mib: 512}
		process_spec {command {argv: "true" %s}}`, name, command)
}

// repeat applies count commands in large entries.
func (g *generator) repeat(count int, command func(i int) string) {
	var texts []string
	for i := range count {
		texts = append(texts, command(i))
	}
	for batch := range slices.Chunk(texts, 100) {
		g.do(batch...)
	}
}

// exceedLimits fills the tables whose limits no random walk reaches, at each feature level that changes one.
func (g *generator) exceedLimits() {
	levelled := func(tokens int) {
		g.repeat(tokens, func(int) string {
			return fmt.Sprintf(`create_token {name: "ann" role: "viewer" hash: "%06d%026d" lifetime_ms: 60000}`, g.next(), 0)
		})
		g.repeat(3, func(int) string { return g.signIn() })
		g.repeat(260, func(i int) string { return g.settings(fmt.Sprintf("queue.q%d.exists=true", i)) })
		for _, n := range []int{4095, 4096, 15_999, 16_000} {
			g.do(fmt.Sprintf(`submit_job {token: "t" spec {%s}}`, plainJob("long", strings.Repeat(`argv: "a" `, n))))
		}
	}
	levelled(1030)
	if releasedLevel > 1 {
		for g.v.FeatureLevel() < releasedLevel {
			g.raise()
		}
		levelled(3080)
	}
	g.tick += 60_000 // the tokens expire
	g.repeat(20, func(int) string {
		return fmt.Sprintf(`sign_in {issuer: "https://idp.example" subject: "9" name: "sue" role: "viewer" hash: "%06d%026d"
			lifetime_ms: 60000 as_of_index: 1000}`, g.next(), 0)
	})
	g.repeat(130, func(i int) string { return g.secret("bob", fmt.Sprint("s", i)) })
	g.repeat(102, func(i int) string { return g.secret("cluster webhooks", fmt.Sprint("h", i)) })
	g.repeat(260, func(i int) string { return g.settings(fmt.Sprintf("group.g%d.exists=true", i)) })
	g.repeat(67, func(i int) string {
		return fmt.Sprintf(`exclude_worker {id: "w1" exclusion {exclusion_scope {user: "u%d"}}}`, i)
	})
	g.repeat(410, func(i int) string {
		if i%2 == 1 {
			return fmt.Sprintf(`leave_worker {id: "x%d" incarnation: 1}`, i-1)
		}
		return fmt.Sprintf(`register_worker {id: "x%d" incarnation: 1 offer {hostname: "h" grpc_addr: "h:1" cores: 1 memory_mib: 1}}`, i)
	})
	g.repeat(510, func(i int) string {
		return fmt.Sprintf(`record_audit {lines {principal: "u%d" action: "KillJob" outcome: %q}}`, i%7, model.AuditRefused)
	})
	g.repeat(1003, func(i int) string {
		return ann + fmt.Sprintf(`set_schedule {cron: "* * * * *" advance {next_due_wall: 1} submission {%s}}`, plainJob(fmt.Sprint("s", i), ""))
	})
	g.do(`remove_user {name: "ann"}`)
	for _, spec := range []string{plainJob("many", ""), `name: "many" kind: "driver" profile {cores: 1 memory_mib: 512} process_spec {command {argv: "true"}}`} {
		g.repeat(210, func(int) string {
			return bob + fmt.Sprintf(`submit_job {token: "t" spec {%s}}`, spec)
		})
		active := slices.Collect(g.v.ActiveJobs)
		g.repeat(len(active), func(i int) string { return fmt.Sprintf("kill_job {job: %q}", active[i].ID) })
	}
	g.tick += 2 * 86_400_000 // only the history keeps the oldest of these jobs once another ends
	g.do(fmt.Sprintf("kill_job {job: %q}", g.do(bob + `submit_job {token: "t" spec {` + plainJob("last", "") + "}}")[0].Job))
	for r := range g.v.History {
		if _, kept := g.v.Job(r.ID); !kept {
			g.do(bob+fmt.Sprintf(`rerun {id: %q token: "t" submission {%s}}`, r.ID, plainJob("many", "")), bob+fmt.Sprintf("kill_job {job: %q}", r.ID))
		}
	}
	g.repeat(16_390, func(i int) string { return fmt.Sprintf(`request_id: "%d" base: %d expire_jobs {}`, i, g.v.Index()) })
	g.do(`request_id: "0" base: 1 expire_jobs {}`)
	g.rejectEveryKind()
}

// exceedJobLimits does the same for the limits of one job, one schedule and one user.
func (g *generator) exceedJobLimits() {
	g.do(`register_worker {id: "big" incarnation: 1 offer {hostname: "h" grpc_addr: "h:1" cores: 200 memory_mib: 4096}}`)
	array := g.do(ann + `submit_job {token: "t" spec {name: "array" kind: "batch" executors: 100 completions: 1100
		profile {cores: 1 memory_mib: 1} process_spec {command {argv: "true"}}}}`)[0].Job
	for round := range 11 {
		var placements, exits string
		for i := range 100 {
			placements += fmt.Sprintf(`placements {job: %q worker: "big" incarnation: 1 cores: 1 memory_mib: 1 secret: "s"}`, array)
			exit := map[bool]string{false: succeeds, true: fails}[i%25 == 0]
			exits += fmt.Sprintf("executors {job: %q executor: %d %s}", array, round*100+i, exit)
		}
		g.do("place_executors {"+placements+"}", fmt.Sprintf(`report_executors {worker: "big" incarnation: 1 seq: %d %s}`, round+1, exits))
	}

	app := g.do(ann + `submit_job {token: "t" spec {name: "profiles" kind: "tasks" driver_addr: "h:1" profile {memory_mib: 1}}}`)[0].Job
	g.repeat(270, func(i int) string {
		return fmt.Sprintf(`set_targets {app: %q token: "t" profiles {id: %d profile {memory_mib: 1}} totals {id: %[2]d count: %d}}`, app, i+1, min(i/8, 1))
	})

	g.fillQueuedRuns()
	g.repeatSteps()

	spark := `submit_job {token: "t" spec {name: "logged" kind: "spark" driver_addr: "h:1" profile {memory_mib: 1}
		spark {main_class: "Backend" identity: "i" event_log_dir: "/logs"}}}`
	const server = `spec {name: "server" kind: "driver" profile {cores: 1 memory_mib: 1} process_spec {command {argv: "run"}}}`
	for i := range 7 {
		id := g.do(ann + spark)[0].Job
		g.do(fmt.Sprintf("kill_job {job: %q}", id), fmt.Sprintf("start_user_server {history_of: %q %s}", id, server))
		g.do(ann + fmt.Sprintf(`start_user_server {%s properties {name: "spark.a" value: %q} evict: %q}`,
			server, strings.Repeat("v", 16_372+i), g.maybeEvict(i == 4)))
	}

	g.do(g.settings("user_waiting_size=1m"))
	for range 10 {
		g.do(ann + fmt.Sprintf(`submit_job {token: "t" spec {%s}}`, plainJob("large", fmt.Sprintf("argv: %q", strings.Repeat("a", 100_000)))))
	}
}

func (g *generator) maybeEvict(evict bool) model.JobID {
	if servers := g.v.ConnectServers("ann"); evict && len(servers) > 0 {
		return servers[0].Driver
	}
	return ""
}

func (g *generator) addSchedule(name, after string) {
	g.do(ann + fmt.Sprintf(`set_schedule {cron: "* * * * *" after: %q advance {next_due_wall: %d} submission {%s}}`, after, g.lastDue(), plainJob(name, "")))
}

// The ways to start a run in runFor.
const (
	byUser  = "past: true"
	byClock = "due_wall: %[1]d advance {from_wall: %[2]d next_due_wall: %[3]d}"
	byQueue = "waiting {wall: %[1]d}"
	// A backfill of one due time takes both of these.
	newBackfill = "backfill {first_wall: %[1]d last_wall: %[1]d count: 1}"
	byBackfill  = "waiting {wall: %[1]d backfill: true backfill_index: %[4]d}"
)

// runFor starts a schedule for the latest due time.
func (g *generator) runFor(name, how string) model.JobID {
	j, _ := g.v.NamedJob(model.JobKey{Owner: "ann", Verified: true, Name: name})
	if c := chainOf(j); how == byBackfill && c.Record != nil { // the backfill only queues the time
		g.do(ann + fmt.Sprintf("run_schedule {%s submit_index: %d %s}", keyOf(j), j.Schedule.SubmitIndex, g.nextOfBackfill(c)))
		how = byQueue
	}
	if !strings.HasPrefix(how, byUser) {
		how = fmt.Sprintf(how, g.lastDue(), j.Schedule.NextDueWall, g.lastDue()+periodMs, chainOf(j).Backfill.Index)
	}
	return g.do(ann + fmt.Sprintf(`run_schedule {%s submit_index: %d token: "t" %s %s}`,
		keyOf(j), j.Schedule.SubmitIndex, how, g.submission(j, g.lastDue())))[0].Job
}

// fillQueuedRuns lets due times pile up behind a late run. It then repeats one of them in a new schedule of that name.
func (g *generator) fillQueuedRuns() {
	g.addSchedule("slow", "")
	g.runFor("slow", byUser)
	for range 36 {
		g.tick += periodMs
		g.runFor("slow", byClock)
	}
	g.do(ann + `change_schedule {key {owner: "ann" verified: true name: "slow"} action: "delete"}`)
	g.tick -= 10 * periodMs // a leader whose clock is behind
	g.addSchedule("slow", "")
	g.runFor("slow", byClock)
	g.tick += 10 * periodMs
}

// repeatSteps runs a chain's first step again while a later step is queued or active for the same due time.
func (g *generator) repeatSteps() {
	finish := func(id model.JobID, exit string) {
		w, _ := g.v.Worker("big")
		g.do(fmt.Sprintf(`place_executors {placements {job: %q worker: "big" incarnation: 1 cores: 1 memory_mib: 512 secret: "s"}}`, id),
			fmt.Sprintf(`report_executors {worker: "big" incarnation: 1 seq: %d executors {job: %q %s}}`, w.ReportSeq+1, id, exit))
	}
	g.addSchedule("first", "")
	g.addSchedule("second", "first")
	g.addSchedule("third", "second")
	for round := range 3 {
		finish(g.runFor("first", byUser), succeeds)
		finish(g.runFor("first", byClock), succeeds)
		again := g.runFor("first", byUser+" only: true")
		g.runFor("second", byQueue) // too early
		finish(again, succeeds)
		second := g.runFor("second", byQueue)
		g.runFor("first", byUser)
		finish(second, succeeds)
		third := g.runFor("third", byQueue)
		finish(g.runFor("first", byUser), fails)
		finish(third, succeeds)
		g.runFor("second", newBackfill+fmt.Sprint(" only: ", round > 0)) // on the input that the failure has spoiled
		finish(g.runFor("second", byBackfill), fails)
		g.tick += periodMs
	}
}
