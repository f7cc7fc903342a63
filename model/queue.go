package model

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// QueueDefault is the queue of applications that specify none. It always exists, with priority 0,
// weight 1 and no cap unless configured otherwise.
const QueueDefault = "default"

// Queue limits.
const (
	// MaxQueues bounds the configured queues.
	MaxQueues = 256
	// MaxQueueNameBytes bounds the name of a queue.
	MaxQueueNameBytes = 64
	// MaxQueueWeight bounds a weight; used cores times a weight must not
	// overflow.
	MaxQueueWeight = 1 << 20
	// MaxQueuePriority bounds the absolute value of a priority.
	MaxQueuePriority = 1 << 20
)

// Queue is a scheduling queue. Queues are served by descending priority, then by ascending ratio of
// usage to weight, then by name. See SchedulingPolicy for the measure of usage.
type Queue struct {
	Name     string
	Weight   int // 1 or more
	Priority int
	// MaxCores and MaxMemoryMiB limit the executors and drivers in the queue. Zero means no limit.
	MaxCores     int
	MaxMemoryMiB int64
	// Users and Groups are the sorted lists of those who may submit to the queue. If both are empty,
	// anyone may.
	Users  []string
	Groups []string
	// Protected is set if the queue's executors are never preempted.
	Protected bool
}

// Limit returns the queue's limit.
func (q Queue) Limit() Limit { return Limit{q.MaxCores, q.MaxMemoryMiB} }

// Equal compares queues.
func (q Queue) Equal(o Queue) bool {
	sameAccess := slices.Equal(q.Users, o.Users) && slices.Equal(q.Groups, o.Groups)
	sameRank := q.Weight == o.Weight && q.Priority == o.Priority && q.Protected == o.Protected
	return q.Name == o.Name && q.Limit() == o.Limit() && sameRank && sameAccess
}

// Compare returns a negative number if PolicyFIFO serves q before o, given the cores each is using.
func (q Queue) Compare(usedQ int, o Queue, usedO int) int {
	return cmp.Or(
		cmp.Compare(o.Priority, q.Priority),
		cmp.Compare(int64(usedQ)*int64(o.Weight), int64(usedO)*int64(q.Weight)),
		strings.Compare(q.Name, o.Name),
	)
}

// Validate checks a queue; wraps ErrInvalid.
func (q Queue) Validate() error {
	var errs []error
	if err := ValidQueueName(q.Name); err != nil {
		errs = append(errs, err)
	}
	if q.Weight < 1 || q.Weight > MaxQueueWeight {
		errs = append(errs, fmt.Errorf("%w: queue %q: weight %d: must be between 1 and %d",
			ErrInvalid, q.Name, q.Weight, MaxQueueWeight))
	}
	if q.Priority < -MaxQueuePriority || q.Priority > MaxQueuePriority {
		errs = append(errs, fmt.Errorf("%w: queue %q: priority %d: must be between %d and %d",
			ErrInvalid, q.Name, q.Priority, -MaxQueuePriority, MaxQueuePriority))
	}
	if q.MaxCores < 0 || q.MaxCores > MaxTotalCores {
		errs = append(errs, fmt.Errorf("%w: queue %q: max_cores %d: must be between 0 (no limit) and %d",
			ErrInvalid, q.Name, q.MaxCores, MaxTotalCores))
	}
	if q.MaxMemoryMiB < 0 || q.MaxMemoryMiB > MaxMemoryMiB {
		errs = append(errs, fmt.Errorf("%w: queue %q: max_memory %d MiB: must be between 0 (no limit) and %d",
			ErrInvalid, q.Name, q.MaxMemoryMiB, MaxMemoryMiB))
	}
	if len(q.Users) > MaxUsers {
		errs = append(errs, fmt.Errorf("%w: queue %q: %d users: the limit is %d",
			ErrInvalid, q.Name, len(q.Users), MaxUsers))
	}
	for _, user := range q.Users {
		errs = append(errs, validUser(user))
	}
	return errors.Join(errs...)
}

// ValidQueueName checks the name of a queue: letters, digits, '-', '_' and
// '.', so that it needs no quotes anywhere. Wraps ErrInvalid.
func ValidQueueName(name string) error {
	if name == "" || len(name) > MaxQueueNameBytes {
		return fmt.Errorf("%w: queue %q: name must be 1 to %d bytes", ErrInvalid, name, MaxQueueNameBytes)
	}
	for _, r := range name {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '-', r == '_', r == '.':
		default:
			return fmt.Errorf("%w: queue %q: name may contain only letters, digits, '-', '_' and '.'", ErrInvalid, name)
		}
	}
	return nil
}

// QueueName returns the application's queue, or QueueDefault.
func (s JobSpec) QueueName() string { return cmp.Or(s.Queue, QueueDefault) }

// Queue returns the named queue. An unconfigured queue, such as the default, has priority 0, weight 1
// and no limits.
func (s Settings) Queue(name string) Queue {
	for _, q := range s.Queues {
		if q.Name == name {
			return q
		}
	}
	return Queue{Name: name, Weight: 1}
}

// HasQueue reports whether applications may be submitted to a queue.
func (s Settings) HasQueue(name string) bool {
	return name == QueueDefault || slices.ContainsFunc(s.Queues, func(q Queue) bool { return q.Name == name })
}

// QueueNames returns all queue names, starting with the default.
func (s Settings) QueueNames() []string {
	names := []string{QueueDefault}
	for _, q := range s.Queues {
		if q.Name != QueueDefault {
			names = append(names, q.Name)
		}
	}
	return names
}

// Thousandths converts a fraction between 0 and 1 to thousandths. Errors wrap ErrInvalid.
func Thousandths(share float64) (int, error) {
	milli := math.Round(share * 1000)
	inRange := share >= 0 && share <= 1
	if !inRange || math.Abs(share*1000-milli) > 1e-6 {
		return 0, fmt.Errorf("%w: share %v: must be between 0 (no limit) and 1, with three decimals at most",
			ErrInvalid, share)
	}
	return int(milli), nil
}

// ParseShare parses a fraction such as 0.25 or 25%, and returns it in thousandths.
func ParseShare(text string) (int, error) {
	number, isPercent := strings.CutSuffix(strings.TrimSpace(text), "%")
	if percent, err := strconv.ParseFloat(strings.TrimSpace(number), 64); isPercent && err == nil {
		return Thousandths(percent / 100)
	}
	return parseLoggedShare(strings.TrimSpace(text))
}

// FormatShare is the inverse of ParseShare.
func FormatShare(milli int) string { return strconv.FormatFloat(float64(milli)/1000, 'f', -1, 64) }
