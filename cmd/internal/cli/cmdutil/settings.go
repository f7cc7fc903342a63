package cmdutil

import (
	"context"
	"errors"
	"strings"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// ParseSettings splits NAME=VALUE arguments. A malformed or repeated one is a usage error.
func ParseSettings(args []string) (map[string]string, error) {
	values := make(map[string]string, len(args))
	for _, a := range args {
		name, value, ok := sparkconf.SplitAssignment(a)
		if !ok || name == "" {
			return nil, Usagef("setting %q: want NAME=VALUE", a)
		}
		if _, twice := values[name]; twice {
			return nil, Usagef("setting %q is given twice", name)
		}
		values[name] = value
	}
	return values, nil
}

// ExplainMissingQueue rewords the refusal of a change to a queue that does not exist, because the masters name the
// underlying setting, which the user has not typed. It returns other errors as they are. queue may be empty.
func ExplainMissingQueue(ctx context.Context, c *Session, queue string, refusal error) error {
	if queue == "" || !errors.Is(refusal, model.ErrInvalid) {
		return refusal
	}
	if settings, err := c.Settings(ctx); err == nil && !settings.HasQueue(queue) {
		return Usagef("no such queue %q: the cluster has %s, and `hearth queue set` creates more",
			queue, strings.Join(settings.QueueNames(), ", "))
	}
	return refusal
}
