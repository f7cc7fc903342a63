package model

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/internal/safetext"
)

// This file orders the steps of a pipeline, and decides which of them a backfill runs. The FSM and the dry run both
// call it, so a change to a result here is a changed rule.

// Links returns the names of a step's predecessors, or of its successors.
type Links func(step string) []string

// Reachable returns the given steps and all that links lead to. Each comes before the steps that it links to.
func Reachable(from []string, links Links) (steps []string) {
	seen := map[string]bool{}
	var visit func([]string)
	visit = func(names []string) {
		for _, name := range slices.Backward(names) {
			if !seen[name] {
				seen[name] = true
				visit(links(name))
				steps = append(steps, name)
			}
		}
	}
	visit(from)
	slices.Reverse(steps)
	return steps
}

// PipelineOf returns all steps that are connected to one, each after its predecessors. The order is the same for each
// of these steps.
func PipelineOf(step string, predecessors, successors Links) []string {
	var first []string
	Reachable([]string{step}, func(name string) []string {
		before := predecessors(name)
		if len(before) == 0 {
			first = append(first, name)
		}
		return slices.Concat(before, successors(name))
	})
	slices.Sort(first)
	return Reachable(first, successors)
}

// BackfillScope is the part of a pipeline on which a backfill of one step works.
type BackfillScope struct {
	// Steps is the whole pipeline, each step after its predecessors.
	Steps         []*NamedJob
	missing, only bool
	own           int
	predecessors  [][]int
	// involved marks the steps that the backfill is to complete, and reached also those that merely follow one of them.
	involved, reached []bool
	index             map[string]int
}

// NewBackfillScope returns the scope of a backfill of the named step. missing and only are as in Backfill.
func NewBackfillScope(pipeline []*NamedJob, step string, missing, only bool) *BackfillScope {
	n := len(pipeline)
	s := &BackfillScope{
		Steps: pipeline, missing: missing, only: only, index: make(map[string]int, n),
		predecessors: make([][]int, n), involved: make([]bool, n), reached: make([]bool, n),
	}
	for i, j := range pipeline {
		s.index[j.Key.Name] = i
		for _, name := range j.Schedule.Predecessors() {
			s.predecessors[i] = append(s.predecessors[i], s.index[name])
		}
	}
	s.own = s.index[step]
	s.involved[s.own], s.reached[s.own] = true, true
	if only {
		return s
	}
	s.spread(s.involved)
	earlier := make([]bool, n)
	earlier[s.own] = missing
	for i := s.own; i >= 0; i-- {
		for _, before := range s.predecessors[i] {
			earlier[before] = earlier[before] || earlier[i]
		}
		s.involved[i] = s.involved[i] || earlier[i]
	}
	copy(s.reached, s.involved)
	s.spread(s.reached)
	return s
}

// spread marks the steps that run after a marked one.
func (s *BackfillScope) spread(marked []bool) {
	for i := range marked {
		marked[i] = marked[i] || s.anyPredecessor(i, marked)
	}
}

func (s *BackfillScope) anyPredecessor(i int, marked []bool) bool {
	return slices.ContainsFunc(s.predecessors[i], func(before int) bool { return marked[before] })
}

func (s *BackfillScope) marked(marks []bool) (steps []*NamedJob) {
	for i, j := range s.Steps {
		if marks[i] {
			steps = append(steps, j)
		}
	}
	return steps
}

// Involved returns the steps that the backfill is to complete. A failure of one of them stops it.
func (s *BackfillScope) Involved() []*NamedJob { return s.marked(s.involved) }

// Reached returns the steps that the backfill can cause to run. A repaired predecessor also runs its other successors.
func (s *BackfillScope) Reached() []*NamedJob { return s.marked(s.reached) }

// DuePlan is what a backfill does for one due time, if every run succeeds.
type DuePlan struct {
	// Start names the steps that the backfill queues. Run also has those that then follow.
	Start, Run []string
	// InFlight is set if a step is already running or queued.
	InFlight bool
	// Blocked names the involved steps that cannot succeed, and Reason says why the first of them cannot.
	Blocked []string
	Reason  string
	// Unknown names the involved steps whose status is DueUnknown. It is empty unless the backfill has Missing.
	Unknown []string
}

// Plan returns the plan for a due time. It takes time in proportion to the steps and their links.
func (s *BackfillScope) Plan(key DueKey) (p DuePlan) {
	n := len(s.Steps)
	// runs marks the steps that get a run or have one in flight, outdated those behind such a step, and lacking those
	// whose output is unfit for their successors in the end.
	marks := make([]bool, 4*n)
	runs, outdated, lacking, unknown := marks[:n], marks[n:2*n], marks[2*n:3*n], marks[3*n:]
	runsUnknown := false
	for i, j := range s.Steps {
		name, o := j.Key.Name, j.OutcomeOf(key)
		if o.State == RunQueued && j.Schedule.Holds(key) {
			o = j.LastOutcomeOf(key)
		}
		status := o.Status()
		inFlight := status == DueRunning || status == DueWaiting
		lacking[i] = o.State != RunFinished && !inFlight
		if !s.reached[i] {
			continue
		}
		p.InFlight = p.InFlight || inFlight
		wanted := i == s.own
		if s.missing {
			wanted = s.involved[i] && slices.Contains([]DueStatus{DueFailed, DueNotRun}, status)
		}
		follows := s.anyPredecessor(i, runs)
		outdated[i] = follows || s.anyPredecessor(i, outdated)
		unknown[i] = status == DueUnknown && !outdated[i]
		// A user has already run the step on unknown input, or has asked for that with a backfill without Missing.
		asked := o.Owed || o.Job != ""
		trusts := asked && !outdated[i]
		reason := s.obstacle(i, func(before int) bool {
			trusted := trusts && unknown[before]
			return lacking[before] && !trusted
		})
		starts := wanted && !outdated[i]
		switch {
		case reason == "" && starts:
			p.Start = append(p.Start, name)
			fallthrough
		case reason == "" && follows && s.follows(inFlight):
			p.Run, runs[i], lacking[i] = append(p.Run, name), true, false
			runsUnknown = runsUnknown || status == DueUnknown
		case inFlight:
			runs[i] = true
		case wanted || outdated[i]:
			lacking[i] = lacking[i] || outdated[i]
			if s.involved[i] {
				p.Blocked = append(p.Blocked, name)
			}
			if s.involved[i] && p.Reason == "" {
				p.Reason = reason
			}
		}
		if s.missing && status == DueUnknown && s.concerns(i, runs[i]) {
			p.Unknown = append(p.Unknown, name)
		}
	}
	if s.missing && runsUnknown {
		p.Start, p.Run = nil, nil
	}
	if len(p.Unknown) > 0 {
		p.Blocked, p.Reason = nil, ""
	}
	return p
}

// follows reports whether a step gets a further run after a predecessor's. With Missing, one in flight is that run.
func (s *BackfillScope) follows(inFlight bool) bool { return !inFlight || !s.missing }

func (s *BackfillScope) concerns(i int, runs bool) bool { return s.involved[i] || runs }

// obstacle says why a step cannot run, or returns "". Without Missing, the leader has checked the input of the
// backfill's own step by LacksInput.
func (s *BackfillScope) obstacle(i int, lacking func(before int) bool) string {
	j := s.Steps[i]
	if i != s.own && j.Schedule.Paused {
		return j.Key.Name + " is paused"
	}
	checked := i == s.own && !s.missing
	if s.only || checked {
		return ""
	}
	for _, before := range s.predecessors[i] {
		if lacking(before) {
			return fmt.Sprintf("%s needs %s, which has not succeeded", j.Key.Name, s.Steps[before].Key.Name)
		}
	}
	return ""
}

// Changes returns the sorted keys at which Plan may give another result than just before, so that a caller need not
// plan each of 10,000 days. It returns false below feature level 4, where any key may differ.
func (s *BackfillScope) Changes() (keys []DueKey, ok bool) {
	for _, j := range s.Steps {
		if j.Schedule.Record == nil {
			return nil, false
		}
		for _, o := range j.Schedule.Record.Ranges {
			keys = append(keys, o.Period.Key, o.Period.End)
		}
		for i := range j.Runs {
			p := j.Runs[i].Period
			keys = append(keys, p.Key, p.Key+1, p.End)
		}
		for _, q := range j.Schedule.Queued {
			keys = append(keys, q.Key(), q.Key()+1)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys), true
}

// CheckInput refuses to run a step for a range of due times, if a predecessor has not succeeded for one of them. keys
// are in ascending order, and label names one as the user would type it. A rerun may also repeat a time for which a
// predecessor has never run, as the first run did. The error is a *RejectedError.
func CheckInput(step string, predecessors []*NamedJob, keys []DueKey, label func(DueKey) string, rerun bool) error {
	for _, key := range keys {
		for _, before := range predecessors {
			o := before.OutcomeOf(key)
			if excused := rerun && o.State == ""; excused || !o.LacksInput() {
				continue
			}
			first, missing := step, " --missing"
			if before.Schedule.Record == nil { // below feature level 4
				first, missing = before.Key.Name, ""
			}
			times := "--for " + label(key)
			if len(keys) > 1 {
				times = "--from " + label(keys[0]) + " --to " + label(keys[len(keys)-1])
			}
			text := fmt.Sprintf("%s runs after %s, which has not succeeded for %s (%s): "+
				"add --only, or run the earlier steps too with `hearth schedule run %s --user %s %s%s`",
				step, before.Key.Name, label(key), o.Describe(),
				safetext.ShellWord(first, "NAME"), safetext.ShellWord(before.Key.Owner, "USER"), times, missing)
			return RejectNoInput.Err(text)
		}
	}
	return nil
}

// TextNeedsDueTime refuses to run a later step, whose name it takes, for the present time.
const TextNeedsDueTime = "%s runs after other steps, which have not run for the present time: " +
	"name a due time with --for, or add --only to run it without them"
