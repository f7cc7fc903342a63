package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hearthd/hearth/model"
)

func TestFeatureLevel_RaisesTheLimitOnArguments(t *testing.T) {
	t.Parallel()
	withArgs := func(n int) model.JobSpec {
		s := batchSpec(1, 1)
		s.Name, s.Command.Argv = "nightly", slices.Repeat([]string{"a"}, n)
		return s
	}
	const oldText = "command: 4097 arguments and 1 environment entries, the limit is 4096 each"
	w := newWorld(t)
	w.must(regApp(withArgs(4096)))
	w.refused(regApp(withArgs(4097)), model.RejectInvalid, oldText)
	w.refused(setSchedule(withArgs(4097), 0, dueAt(1)), model.RejectInvalid, oldText)
	w.must(raiseLevel(2))
	w.must(regApp(withArgs(model.MaxArgs)))
	w.must(setSchedule(withArgs(model.MaxArgs), 0, dueAt(1)))
	w.refused(regApp(withArgs(model.MaxArgs+1)), model.RejectInvalid, "hearth run")
}

func TestFeatureLevel_RaisesTheLimitOnQueues(t *testing.T) {
	t.Parallel()
	var pairs []string
	for i := range model.MaxQueues {
		pairs = append(pairs, fmt.Sprintf("queue.q%d.weight", i), "1")
	}
	w := newWorld(t)
	w.must(settingPairs(pairs[:2*64]...))
	w.refused(setting("queue.more.weight", "1"), model.RejectInvalid, "queues: 65, the limit is 64")
	w.must(raiseLevel(2))
	w.must(settingPairs(pairs...))
	w.refused(setting("queue.more.weight", "1"), model.RejectInvalid, "the limit is 256")
}

func TestFeatureLevel_RaisesTheLimitOnTokens(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.f.check = false // it takes quadratic time
	for i := range model.MaxTokens {
		if i == 1024 {
			w.refused(createToken("more", model.RoleViewer, 0), model.RejectTooMany, "token limit of 1024")
			w.must(raiseLevel(2))
		}
		w.must(createToken(fmt.Sprint("n", i), model.RoleViewer, 0))
	}
	w.f.check = true
	w.refused(createToken("more", model.RoleViewer, 0), model.RejectTooMany, "token limit of 4096")
}

// Old logs hold these commands, which their users saw fail. The leader now rewrites such values before it proposes them.
func TestSetSettings_RejectsTheSpellingsThatItAlwaysHas(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.must(raiseLevel(2))
	for pair := range slices.Chunk([]string{
		"history_retention", "7D", "kill_grace", "2min", "user_memory", "8Gi", "user_memory", ".5g", "driver_share", "50%",
		"spread_out_apps", "no", "user_cores", "4.0", "policy", "FAIR", "queue.a.max_memory", "1073741824b",
	}, 2) {
		w.rejected(setting(pair[0], pair[1]), model.RejectInvalid)
	}
}

// Older masters would refuse the resulting snapshot.
func TestFeatureLevel_RestoreKeepsTheLimitOnTokens(t *testing.T) {
	t.Parallel()
	old, rebuilt := newCluster(t, "prod"), newCluster(t, "new")
	old.f.check = false // it takes quadratic time
	for i := range level1MaxTokens {
		old.must(createToken(fmt.Sprint("n", i), model.RoleViewer, 0))
	}
	rebuilt.must(createToken("more", model.RoleOperator, 0))
	rebuilt.restoreRefused(old.v(), "the limit is 1024")
}
