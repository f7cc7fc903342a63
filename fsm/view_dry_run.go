package fsm

import (
	"google.golang.org/protobuf/proto"

	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// dryRunBatch is a copy-on-write generation that no record has, so a dry run copies whatever it changes.
const dryRunBatch = 1 << 63

// DryRun returns the result that c would have as the next command. It applies c with the FSM's own handler, in
// a transaction that it discards, so it changes neither the state nor c. It is safe for concurrent use.
func (v *View) DryRun(c *replogv1.Command) Result {
	t := begin(v.s, v.Index()+1, dryRunBatch)
	t.selectRules(nil)
	res := t.apply(proto.CloneOf(c))
	res.Remembered = res.Repeated && v.Applied(c)
	return res
}
