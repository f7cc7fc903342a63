package preempt_test

import "testing"

func (tm *team) setInBarrier(job *sparkJob, inBarrier bool) {
	cmd := targets(job.app, 0, int32(tm.job(job.app).Targets[0]))
	cmd.GetSetTargets().SetInBarrier, cmd.GetSetTargets().InBarrier = true, inBarrier
	tm.must(cmd)
}

func (tm *team) startClient(user, conf string) *sparkJob {
	job := longJob(user)
	job.mode, job.conf = clientMode, conf
	return tm.start(job)
}

func TestBarrier_OwnJobsWaitForTheStage(t *testing.T) {
	t.Parallel()
	// The second job starts in the free memory, if its first executor fits there. It cannot grow on the stage's cores.
	for conf, during := range map[string]string{"": "ann:8 ann:1", "spark.executor.cores=4": "ann:8 ann:0"} {
		tm := newTeam(newCluster(t), 4096, 8)
		training := tm.startClient("ann", conf)
		tm.settles("ann:8")
		tm.setInBarrier(training, true)
		tm.startClient("ann", conf)
		tm.run(1800)
		tm.settles(during)
		tm.setInBarrier(training, false)
		tm.settles("ann:4 ann:4")
	}
}

func TestBarrier_YieldsToOtherUsersOnlyAboveTheLevel(t *testing.T) {
	t.Parallel()
	for stages, want := range map[int]string{1: "ann:8 ann:1 bob:7", 2: "ann:4 ann:4 bob:8"} {
		tm := newTeam(newCluster(t), 4096, 16)
		jobs := []*sparkJob{tm.startClient("ann", ""), tm.startClient("ann", "")}
		tm.settles("ann:8 ann:8")
		for _, job := range jobs[:stages] {
			tm.setInBarrier(job, true)
		}
		tm.startClient("bob", "")
		tm.settles(want)
	}
}
