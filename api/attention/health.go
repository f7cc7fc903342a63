package attention

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
)

// maxHealthText is the length up to which ClusterHealth.Text names problems, so that it fits a line of a terminal.
const maxHealthText = 100

// Level is how well a cluster works.
type Level string

// Levels of health.
const (
	Healthy Level = "HEALTHY"
	// Degraded means that jobs start, but a master or a worker needs attention.
	Degraded Level = "DEGRADED"
	// Unavailable means that no job can start, because there is no leader or no worker. Running jobs may continue.
	Unavailable Level = "UNAVAILABLE"
)

// ClusterHealth says whether a cluster is healthy, and if not, why.
type ClusterHealth struct {
	Level Level `json:"level"`
	// Problems are phrases such as "2 workers are dead", the most urgent first. They are empty if Level is Healthy.
	Problems []string `json:"problems"`
	// Text is one sentence, such as "The cluster is degraded: 1 of 3 masters is down; 2 workers are dead."
	Text string `json:"text"`
}

// Health sums up the masters, workers and alarms of c. It ignores jobs and schedules, because one user's mistake does
// not make a cluster unhealthy. A single master is healthy, because that size is a deliberate choice. List has the
// details of each problem.
func Health(c api.ClusterView) ClusterHealth {
	var blocker []string
	switch {
	case c.Staleness.Leader == "":
		blocker = []string{"there is no leader"}
	case len(c.Workers) == 0:
		blocker = []string{"there are no workers"}
	case WhyNoWorkers(c.Workers) != "":
		blocker = []string{"no worker is in service"}
	}
	problems := slices.Concat(blocker, masterProblems(&c), workerProblems(&c), alarmProblems(c.Alarms))
	switch {
	case len(blocker) > 0:
		return ClusterHealth{Unavailable, problems, sentence("The cluster cannot start jobs", problems)}
	case len(problems) > 0:
		return ClusterHealth{Degraded, problems, sentence("The cluster is degraded", problems)}
	}
	return ClusterHealth{Level: Healthy, Text: "The cluster is healthy."}
}

// sentence names as many problems as fit maxHealthText, and at least one.
func sentence(start string, problems []string) string {
	for named := len(problems); ; named-- {
		text := start + ": " + strings.Join(problems[:named], "; ")
		if named < len(problems) {
			text += "; and " + model.Plural(len(problems)-named, "more problem")
		}
		if len(text) < maxHealthText || named == 1 {
			return text + "."
		}
	}
}

// counted formats n with the words for one or for several. It returns nothing if n is 0.
func counted(n int, one, several string) []string {
	switch n {
	case 0:
		return nil
	case 1:
		return []string{"1 " + one}
	}
	return []string{fmt.Sprintf("%d %s", n, several)}
}

func masterProblems(c *api.ClusterView) []string {
	down, unhealthy := 0, 0
	for _, m := range c.Masters {
		if !m.Alive {
			down++
		} else if !m.Healthy {
			unhealthy++
		}
	}
	ofAll := fmt.Sprintf("of %d masters", len(c.Masters))
	out := counted(down, ofAll+" is down", ofAll+" are down")
	if c.Staleness.Leader == "" { // without a leader, MasterView.Healthy means reachable
		return append(out, counted(unhealthy, "master is unreachable", "masters are unreachable")...)
	}
	if q := liveVoters(c); q.Voters > 1 && q.Reachable <= q.Needed() {
		out = append(out, "the next master failure costs the quorum")
	}
	return append(out, counted(unhealthy, "master lags behind the leader", "masters lag behind the leader")...)
}

func workerProblems(c *api.ClusterView) []string {
	dead, silent := 0, 0
	whyDead := deadAmong(c.Workers)
	for i := range c.Workers {
		if w := &c.Workers[i]; w.State == model.WorkerUnreachable {
			silent++
		} else if whyDead(w) != "" {
			dead++
		}
	}
	return slices.Concat(
		counted(dead, "worker is dead", "workers are dead"),
		counted(silent, "worker is unreachable", "workers are unreachable"),
		unhealthyWorkers(c.Alarms))
}

func unhealthyWorkers(alarms []api.AlarmView) []string {
	count := 0
	for _, alarm := range alarms {
		if alarm.Kind != api.AlarmWorkerUnhealthy {
			continue
		}
		if alarm.Subject == api.SubjectWorkers { // there are too many to have an alarm each
			return []string{"many workers are unhealthy"}
		}
		count++
	}
	return counted(count, "worker is unhealthy", "workers are unhealthy")
}

// alarmProblems has one phrase for each kind of alarm, except the kind that unhealthyWorkers counts.
func alarmProblems(alarms []api.AlarmView) []string {
	words := map[api.AlarmKind]string{
		api.AlarmStoreStalled:   "a master's disk does not respond",
		api.AlarmDiskFull:       "a master's disk is full",
		api.AlarmMasterStuck:    "a master makes no progress",
		api.AlarmStatesDiffer:   "the masters' states differ",
		api.AlarmNameUnresolved: "a host name does not resolve",
		api.AlarmSharedAccount:  "users' jobs share one Unix account",
		api.AlarmTimeZones:      "the workers have different time zones",
		api.AlarmSecretsKey:     "a master has a missing or wrong key for secrets",
		api.AlarmLogArchive:     "logs are not being archived",
		api.AlarmWebhook:        "a webhook cannot be notified",
	}
	var out []string
	for _, alarm := range alarms {
		text, known := words[alarm.Kind]
		if !known { // from a newer master
			text = "the alarm " + string(alarm.Kind) + " is raised"
		}
		if alarm.Kind != api.AlarmWorkerUnhealthy && !slices.Contains(out, text) {
			out = append(out, text)
		}
	}
	return out
}
