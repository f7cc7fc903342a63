//go:build linux

package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/testcluster"
)

// withCron splits a command line into words, in which ~ stands for a space.
func withCron(line string) []string {
	words := strings.Fields(line)
	for i, word := range words {
		words[i] = strings.ReplaceAll(word, "~", " ")
	}
	return words
}

// match is like expect for a line in the syntax of withCron. It returns stdout.
func (s *simCLI) match(line string, code int, patterns ...string) string {
	s.t.Helper()
	var out, errs strings.Builder
	streams := s.s
	streams.Out, streams.Err = &out, &errs
	streams.Env = append(streams.Env, "HEARTH_MASTERS="+s.addr)
	got := execute(s.t.Context(), withCron(line), streams)
	text := regexp.MustCompile(" +").ReplaceAllString(errs.String()+out.String(), " ")
	if got != code {
		s.t.Errorf("hearth %s: got exit code %d, want %d:\n%s", line, got, code, text)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(text) {
			s.t.Errorf("hearth %s: output does not match %q:\n%s", line, pattern, text)
		}
	}
	return strings.TrimSpace(out.String())
}

// No master is running, so each error comes before any upload.
func TestSubmit_RejectsBadRecurringFlags(t *testing.T) {
	for flags, want := range map[string]string{
		"--schedule @daily":         "--schedule needs --name",
		"--replace":                 "--replace needs --name",
		"--notify oncall":           "--notify needs --name",
		"--name n --time-zone UTC":  "--time-zone applies to --schedule",
		"--name n --schedule=":      "must not be empty",
		"--name n --schedule 0~2~*": "needs 5 fields",
		"--name n --schedule @daily --time-zone Mars/Olympus": "unknown time zone",
		"--name n --schedule @daily --replace":                "already updates the schedule",
		"--name n --schedule @daily --wait":                   "hearth schedule run NAME --wait",
		"--name n --schedule @daily --follow":                 "hearth schedule run NAME --wait",
		"--name n --notify https://example.org/hook":          "webhook",
	} {
		for _, command := range []string{"submit", "submit --deploy-mode cluster", "spark submit"} {
			code, _, stderr := runLine(t, withCron(command+" "+flags+" file:/app.py")...)
			if code != cmdutil.ExitUsage || !strings.Contains(stderr, want) {
				t.Errorf("%s %s: got exit code %d and %q, want %q", command, flags, code, stderr, want)
			}
		}
	}
	if code, _, stderr := runLine(t, withCron("submit --service --name n --schedule @daily true")...); !strings.Contains(stderr, "never finishes") {
		t.Errorf("a scheduled service: got exit code %d and %q", code, stderr)
	}
}

func TestSimSchedule_FromSubmissionToDeletion(t *testing.T) {
	for _, command := range []string{"submit --private-dir", "submit --deploy-mode cluster"} {
		t.Run(command, func(t *testing.T) {
			runJobs(t, func(t *testing.T, s *simCLI) {
				submit := command + " --name nightly --schedule 0~2~*~*~* --time-zone Europe/Berlin -- "
				name := s.match(submit+"fail 7", 0, `created schedule nightly: 0 2 \* \* \* \(Europe/Berlin\)`,
					`(due \w{3} \S+ 02:00 \+01:00\n.*){3}`, "`hearth schedule run nightly`")
				if name != "nightly" {
					t.Errorf("got %q on stdout, want only the name", name)
				}
				s.match("why nightly", 0, "Schedule nightly has no run", `next due \w{3} \S+ 02:00`)
				s.match("logs nightly", cmdutil.ExitUnknownJob, `schedule "nightly" has no run`)
				s.match("schedule show nightly", 0, "It has not run yet")
				s.match("schedule show nightly --submission", 0, "^command fail 7")

				failed := s.match("schedule run nightly --wait", 7)
				s.match("schedule pause nightly", 0, "paused schedule nightly$")
				s.match(submit+"sleep 1", 0, "updated schedule nightly", "it is paused")
				finished := s.match("schedule run nightly --wait", 0)
				s.match("schedule list", 0, `^nightly \S+ 0 2 \* \* \* \(Europe/Berlin\) paused FINISHED F\.$`)
				s.match("schedule show nightly -o wide", 0, finished+` FINISHED .*\n.*`+failed+" FAILED .*7")
				s.match("why nightly", 0, finished+` \(nightly\) has FINISHED`, "is paused")
				s.match("job show nightly", 0, "^"+finished, `^due \S+\+01:00$`, "hearth schedule show nightly")
				s.match("job list --all -o wide", 0, " DUE ", "^"+failed+` .* \S+\+01:00 .*7`)
				s.match("schedule resume nightly", 0, `next due \w{3} \S+ 02:00 \+01:00`)

				s.match(command+" --name nightly --schedule *~*~*~*~* -o json -- sleep forever", 0, `"updated": true`, `"time_zone": "Europe/Berlin"`)
				time.Sleep(3*time.Minute + 10*time.Second)
				s.match("schedule list", 0, ` SKIPPED F\.AS$`)
				s.match("schedule show nightly -o wide", 0, `\+01:00 and \d later - SKIPPED - - .*still active`, `\+01:00 \S+ ACTIVE \S+ \dm`)
				s.match("why -o wide nightly", 0, `\(nightly\) is RUNNING`, "SKIPPED: .*still active")
				s.match("schedule run nightly", cmdutil.ExitFailed, "active run")
				s.match("schedule pause nightly", 0, "its active run continues")
				s.match("kill nightly", 0, "schedule nightly stays")
				s.match("__complete schedule run ni", 0, "^nightly$")
				s.match("schedule delete nightly", 0, "deleted schedule nightly")
				s.match("schedule run nightly", cmdutil.ExitFailed, "no schedule")
			})
		})
	}
}

func TestSimSchedule_WarnsAtSubmission(t *testing.T) {
	runJobs(t, func(_ *testing.T, s *simCLI) {
		const submit, blocked = "submit --private-dir --name n --schedule @daily ", "warning: its runs cannot start .*"
		s.match(submit+"--memory 1t -- true", 0, blocked+"the largest worker offers 4 GiB")
		s.match("schedule list -o wide", 0, "^n .*the largest worker offers 4 GiB")
		s.match("status -o wide", 0, "SCHEDULE_FAILING .*its next run cannot start")
		s.match("submit --deploy-mode cluster --name n --schedule @daily --cores 5 -- true", 0, blocked+"5 cores for its driver")
		s.match(submit+"--require zone=b -- true", 0, blocked+"zone=b")
		s.match(submit+"--executors 3 --min-executors 3 --cores 2 -- true", 0, blocked+"gang needs 3")
		s.match(submit+"--max-runtime 23h59m55s -- true", 0, "warning: a run that hangs .* kill grace of 10s")
		s.match(submit+"-- etl "+time.Now().AddDate(0, 0, -1).Format("20060102"), 0, "warning: every run gets the date")

		s.match(submit+"--cores 2 -- true", 0, `\Ahearth: updated`)
		s.match("schedule list -o wide", 0, "^n .* -$")
		s.match("settings set user_cores=1", 0)
		s.match("schedule list -o wide", 0, "^n .*user_cores for user")
	})
}

func TestSimSchedule_OneOffJobDoesNotHideAFailure(t *testing.T) {
	runJobs(t, func(_ *testing.T, s *simCLI) {
		s.match("submit --private-dir --name nightly --schedule @yearly --time-zone Asia/Tokyo -- fail 7", 0)
		failed := s.match("schedule run nightly --wait", 7)
		for range api.MaxListedRuns {
			s.match("submit --private-dir --name nightly --wait -- sleep 1", 0)
		}
		s.match("schedule list", 0, ` FAILED F$`)
		s.match("status -o wide", 0, "SCHEDULE_FAILING .*"+failed)
		again := s.match("rerun --wait nightly", 7) // not the one-off job
		s.match("schedule show nightly -o wide", 0, `\+09:00 \(by hand\) `+again+" FAILED")
	})
}

func TestSubmit_RejectsARetryDelayWithoutEffect(t *testing.T) {
	for line, want := range map[string]string{
		"submit --retry-delay 1m":                               "add --retries",
		"submit --retries 1 --retry-delay soon":                 `"--retry-delay" flag: must be a duration`,
		"submit --retries 1 --retry-delay 1h --max-runtime 1h":  "no retry could start",
		"submit --service --retry-delay 1m":                     "only for batch jobs and drivers",
		"submit --deploy-mode cluster --retry-delay 1m":         "add --retries or --supervise",
		"spark submit --retry-delay 1m":                         "add --retries or --supervise",
		"spark submit --supervise --retries 0 --retry-delay 1m": "raise --retries",
	} {
		code, _, stderr := runLine(t, strings.Fields(line+" file:/app.py")...)
		if code != cmdutil.ExitUsage || !strings.Contains(stderr, want) {
			t.Errorf("%s: got exit code %d and %q, want %q", line, code, stderr, want)
		}
	}
}

func TestSimSchedule_PausesBetweenTries(t *testing.T) {
	for _, command := range []string{
		"submit --private-dir --retries 2",
		"submit --private-dir --retries 2 --executors 2 --min-executors 2",
		"submit --deploy-mode cluster --retries 2",
	} {
		t.Run(command, func(t *testing.T) {
			runJobs(t, func(t *testing.T, s *simCLI) {
				takes := func(line string, want time.Duration) {
					t.Helper()
					began := time.Now()
					s.match(line, 7)
					if got := time.Since(began); got < want || got > want+15*time.Second {
						t.Errorf("%s took %s, want a little over %s", line, got, want)
					}
				}
				s.match(command+" --name nightly --schedule @yearly -- fail 7", 0)
				takes("schedule run nightly --wait", 90*time.Second)
				takes(command+" --name once --retry-delay 2m --wait -- fail 7", 4*time.Minute)
				s.match("rerun --detach once", 0)
				time.Sleep(time.Minute)
				s.match("why -o wide once", 0, `waits for its next try in \S+ \(at \S+Z\).*7`)
				s.match("job show once", 0, "^retry delay 2m$")
			})
		})
	}
}

func TestSimSchedule_UpdateNamesTheRunThatKeepsRestarting(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		const submit = "submit --deploy-mode cluster --name nightly --supervise --schedule @yearly "
		s.match(submit+"-- fail 7", 0)
		broken := s.match("schedule run nightly --detach", 0)
		time.Sleep(time.Minute)
		s.match(submit+"-- sleep 1", 0, "updated schedule", "warning: "+broken+" is still active.*`hearth kill "+broken+"`")
		s.match("kill "+broken, 0)
		if out := s.match(submit+"-o json -- sleep 1", 0); strings.Contains(out, "active_runs") {
			t.Errorf("got %s after the kill, want no active run", out)
		}
	})
}

func TestSimSchedule_OtherUsers(t *testing.T) {
	runTeam(t, 3, func(_ *testing.T, x team) {
		ann, bob := x.invite("add ann"), x.invite("add bob")
		ann.s.In = strings.NewReader("hunter2")
		ann.want("secret set db", 0)
		ann.match("submit --deploy-mode cluster --name etl --schedule @yearly --secret DB=db -- private-program", 0)
		stream := ann.match("submit --deploy-mode cluster --detach --name clicks --supervise --secret DB=db -- sleep forever", 0)
		ann.match("secret delete db", 0, "schedule etl needs db", stream+`\) needs db`, "^deleted secret db")
		time.Sleep(time.Second) // for the standby
		ann.match("status -o wide", 0, `SCHEDULE_FAILING .*etl.*its next run cannot start`)
		ann.match("schedule list -o wide", 0, `^etl ann .*secret for DB: .* the secret db;`)
		ann.match("why -o wide etl", 0, `secret for DB: .* the secret db;`)
		ann.match("schedule show etl -o wide", 0, `^problem secret for DB: .* the secret db; .*hearth secret set db`)
		ann.match("schedule show etl --submission", 0, "private-program")
		bob.match("schedule show etl --user ann", 0, "@yearly")
		bob.match("schedule show etl --user ann --submission", cmdutil.ExitRejected)
		bob.match("schedule pause etl", cmdutil.ExitFailed, "--user")
		bob.match("schedule pause etl --user ann", cmdutil.ExitRejected, "belongs to ann")
		x.match("schedule pause etl --user ann", 0)
		x.match("user remove ann --yes", 0, "delete their schedules: etl")
		time.Sleep(time.Second)
		if left := runJSON[api.SchedulesView](x.simCLI, "schedule", "list").Schedules; len(left) > 0 {
			x.t.Errorf("got %+v after the removal", left)
		}
	})
}

func TestSimSchedule_NamesCannotInjectShellCommands(t *testing.T) {
	runTeam(t, 1, func(t *testing.T, x team) {
		ann, bob := x.invite("add ann"), x.invite("add bob")
		ann.match("submit --name etl-ann --schedule @yearly -- true", 0)
		for _, name := range []string{"etl-bob", "etl`id`", "etl$(id)", "etl;id", "etl*", "etl:id", `etl\'";id;#`, "-etl"} {
			bob.match("submit --name="+name+" --schedule @yearly -- true", 0)
		}
		for flags, want := range map[string]string{"": "etl-ann", "--user bob": "etl-bob"} {
			var out strings.Builder
			streams := ann.s
			streams.Out, streams.Env = &out, append(streams.Env, "HEARTH_MASTERS="+ann.addr)
			execute(t.Context(), append(strings.Fields("__complete schedule show "+flags), ""), streams)
			if got, _, _ := strings.Cut(out.String(), "\n:"); got != want {
				t.Errorf("with flags %q: Ann is offered %q, want only %s", flags, got, want)
			}
		}
		id := bob.match(`schedule run --detach etl\'";id;#`, 0)
		x.match("job show "+id, 0, "hearth schedule show NAME --user bob$")
		x.match("kill "+id, 0, "`hearth schedule pause NAME --user bob`")
	})
}

func TestSimSparkSubmit_ReplacesSchedulesAndNotifies(t *testing.T) {
	testcluster.RunSeed(t, 1, func(t *testing.T, c *testcluster.Cluster) {
		s := startSparkMaster(t, c)
		script := filepath.Join(t.TempDir(), "job.py")
		if err := os.WriteFile(script, []byte("print(1)"), 0o600); err != nil {
			t.Fatal(err)
		}
		s.s.In = strings.NewReader("https://chat.example.org/hook")
		s.match("webhook set oncall", 0)
		s.match("__complete spark submit --notify on", 0, "^oncall$")
		s.match("__complete webhook test on", 0, "^oncall$")

		deploy := "spark submit --detach --name clicks --supervise --replace --notify oncall " + script
		first := s.match(deploy, 0, "nothing is replaced")
		second := s.match(deploy, 0, "stopping "+first+"; .* starts once")
		s.match("spark submit --detach --name clicks --supervise "+script, cmdutil.ExitFailed, second+".*--replace")
		s.match("job show "+second, 0, "^replaces "+first, "^notify oncall$")
		s.match("job show "+first, 0, string(model.JobKilled))

		defaults := filepath.Join(t.TempDir(), "defaults.conf")
		if err := os.WriteFile(defaults, []byte("spark.app.name team\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		for range 2 { // a default name identifies no job
			s.match("spark submit --detach --supervise --properties-file "+defaults+" "+script, 0)
		}

		s.match("spark submit -c spark.app.name=nightly -c spark.standalone.submit.waitAppCompletion=true "+
			"--schedule 0~2~*~*~* --time-zone Europe/Berlin --notify oncall "+script, 0, "created schedule nightly")
		s.match("schedule show nightly --submission", 0, "^file job.py", "^notify oncall$")
	})
}

func TestSimSchedule_RestoreNamesThoseThatAreGoneOrBack(t *testing.T) {
	runJobs(t, func(t *testing.T, s *simCLI) {
		backup := filepath.Join(t.TempDir(), "backup.snap")
		s.match("submit --private-dir --name old --schedule @daily -- true", 0)
		s.match("operator snapshot save "+backup, 0)
		s.match("schedule delete old", 0)
		s.match("submit --private-dir --name new --schedule @daily -- true", 0)
		s.match("operator snapshot restore --yes "+backup, 0, "^schedule old of .* is back, and is paused", "^schedule new of .* is gone")
	})
}

func TestSimSubmit_RefusesSecondCopyOfNamedJob(t *testing.T) {
	runTeam(t, 1, func(_ *testing.T, x team) {
		ann, bob := x.invite("add ann"), x.invite("add bob")
		for name, command := range map[string]string{
			"web": "submit --service --private-dir", "clicks": "submit --deploy-mode cluster --supervise",
		} {
			unnamed := command + " --detach -- sleep forever"
			named := command + " --detach --name " + name + " -- sleep forever"
			bob.match(named, 0)
			first := ann.match(named, 0)
			ann.match(named, cmdutil.ExitFailed, first+".*--replace.*another --name")
			ann.match("submit --deploy-mode cluster --detach --name "+name+" -- sleep forever", 0)
			ann.match(named, cmdutil.ExitFailed, first)
			ann.match("kill "+first, 0)
			ann.match(named, 0)
			ann.match(unnamed, 0)
			ann.match(unnamed, 0)
		}
	})
}

func TestSimSubmit_NotesWhatNewVersionDrops(t *testing.T) {
	runTeam(t, 1, func(_ *testing.T, x team) {
		x.s.In = strings.NewReader("https://chat.example.org/hook")
		x.match("webhook set data", 0)
		ann := x.invite("add ann")
		ann.s.In = strings.NewReader("hunter2")
		ann.match("secret set db", 0)
		const flags = " --notify data --max-runtime 4h --secret DB=db --supervise"
		dropped := []string{"no longer has --notify data$", "no longer has --max-runtime 4h", "no longer has --secret DB=db$", "no longer has --supervise$"}

		ann.match("submit --deploy-mode cluster --name nightly --schedule 0~2~*~*~* --time-zone Europe/Berlin"+flags+" -- true", 0)
		ann.match("submit --deploy-mode cluster --name nightly --schedule 0~3~*~*~* --time-zone UTC -- true", 0, append(dropped,
			"now has --time-zone UTC instead of Europe/Berlin$", `now has --schedule .0 3 \* \* \*. instead of .0 2 `)...)
		ann.match("submit --deploy-mode cluster --name nightly --schedule 0~3~*~*~* -- false", 0, `schedule run nightly.\n.*is read-only.*\nnightly$`) // no note

		ann.match("submit --deploy-mode cluster --detach --name clicks --replace"+flags+" -- sleep forever", 0)
		ann.match("submit --deploy-mode cluster --detach --name clicks --replace -- sleep forever", 0, dropped...)
	})
}

func TestSimSchedule_SlowRunIsComparedWithRecentRuns(t *testing.T) {
	runJobs(t, func(_ *testing.T, s *simCLI) {
		const submit = "submit --private-dir --name nightly --schedule @yearly -- sleep "
		s.match(submit+"10", 0)
		for range 4 {
			s.match("schedule run nightly --wait", 0)
		}
		s.match("why nightly -o json", 0, `"RECENT_RUNS"`, "this run took 10s, against a median of 10s for the 3 successful runs")
		s.match(submit+"30", 0)
		slow := s.match("schedule run nightly --wait", 0)
		s.match("why "+slow, 0, "This run took 30s, over twice the median of 10s for the 4 successful runs")
		s.match("status -o wide", 0, "SCHEDULE_SLOW "+slow+" nightly .*this run took 30s")
	})
}
