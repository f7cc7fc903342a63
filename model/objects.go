package model

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Queues and per-user limits are objects within the settings. Each option has a setting name of its
// own, such as queue.etl.weight, so one command changes it and leaves the others alone.

// MaxUsers bounds the users of a queue, and the users with limits of their own.
const MaxUsers = 1000

// Options of queues and users. A user has OptionExists, OptionMaxCores and OptionMaxMemory.
const (
	// OptionExists creates the object or, if false, deletes it. Any other option also creates it.
	OptionExists      = "exists"
	OptionWeight      = "weight"
	OptionPriority    = "priority"
	OptionMaxCores    = "max_cores"
	OptionMaxMemory   = "max_memory"
	OptionUsers       = "users"  // separated by commas
	OptionGroups      = "groups" // separated by commas
	OptionPreemptible = "preemptible"
)

// QueueSetting returns the setting name of a queue's option.
func QueueSetting(queue, option string) string { return "queue." + queue + "." + option }

// UserSetting returns the setting name of a user's option.
func UserSetting(user, option string) string { return "user." + user + "." + option }

// Inherit in a field of UserLimits selects the cluster's limit for all users. Its text is "default".
const Inherit = -1

// UserLimits overrides user_cores and user_memory for one user. Zero means no limit.
type UserLimits struct {
	Name         string
	MaxCores     int
	MaxMemoryMiB int64
}

// Validate checks the name and the ranges; wraps ErrInvalid.
func (u UserLimits) Validate() error {
	err := validUser(u.Name)
	if u.MaxCores < Inherit || u.MaxCores > MaxTotalCores || u.MaxMemoryMiB < Inherit || u.MaxMemoryMiB > MaxMemoryMiB {
		err = errors.Join(err, fmt.Errorf(
			"%w: user %q: max_cores must be between 0 (no limit) and %d, and max_memory at most %s",
			ErrInvalid, u.Name, MaxTotalCores, FormatMemory(MaxMemoryMiB)))
	}
	return err
}

func validUser(name string) (err error) {
	checkName(func(format string, args ...any) {
		err = fmt.Errorf("%w: "+format, append([]any{ErrInvalid}, args...)...)
	}, "user", name, true)
	return err
}

func (s Settings) findUser(name string) (int, bool) {
	return slices.BinarySearchFunc(s.Users, name, func(u UserLimits, name string) int {
		return cmp.Compare(u.Name, name)
	})
}

// UserLimit returns the limit on a user's executors and drivers in all queues.
func (s Settings) UserLimit(user string) Limit {
	l := Limit{s.UserCores, s.UserMemoryMiB}
	if i, ok := s.findUser(user); ok {
		if n := s.Users[i].MaxCores; n != Inherit {
			l.Cores = n
		}
		if n := s.Users[i].MaxMemoryMiB; n != Inherit {
			l.MemoryMiB = n
		}
	}
	return l
}

// setOption sets the option of a queue, user or group. ok is false if name is none of these.
func (s *Settings) setOption(name, value string) (ok bool, err error) {
	kind, rest, _ := strings.Cut(name, ".")
	dot := strings.LastIndexByte(rest, '.') // the object's name may contain dots
	switch {
	case kind == "spark":
		return true, s.setSparkDefault(name, value)
	case dot < 0:
		return false, nil
	case kind == "queue":
		return true, s.setQueue(rest[:dot], rest[dot+1:], value)
	case kind == "group":
		group, option, _ := strings.Cut(rest, ".")
		return true, s.setGroup(group, option, value)
	case kind == "user":
		return true, s.setUser(rest[:dot], rest[dot+1:], value)
	}
	return false, nil
}

func (s *Settings) setQueue(name, option, value string) (err error) {
	q, exists := s.Queue(name), true
	switch option {
	case OptionExists:
		err = setBool(&exists, value)
	case OptionWeight:
		err = setInt(&q.Weight, value)
	case OptionPriority:
		err = setInt(&q.Priority, value)
	case OptionMaxCores:
		err = setInt(&q.MaxCores, value)
	case OptionMaxMemory:
		err = setMemory(&q.MaxMemoryMiB, value)
	case OptionUsers:
		q.Users = splitNames(value)
	case OptionGroups:
		q.Groups = splitNames(value)
		err = s.requireGroups(q.Groups...)
	case OptionPreemptible:
		var preemptible bool
		err = setBool(&preemptible, value)
		q.Protected = !preemptible
	default:
		err = fmt.Errorf("%w: a queue has weight, priority, max_cores, max_memory, users, groups and preemptible",
			ErrUnknownSetting)
	}
	if err != nil {
		return err
	}
	if !exists && !s.HasQueue(name) {
		return fmt.Errorf("%w: there is no such queue: must be one of %v", ErrInvalid, s.QueueNames())
	}
	i, found := slices.BinarySearchFunc(s.Queues, name, func(q Queue, name string) int {
		return cmp.Compare(q.Name, name)
	})
	s.Queues = replaced(s.Queues, i, found, q, exists)
	return nil
}

// splitNames parses a comma-separated list into a sorted set.
func splitNames(list string) (names []string) {
	for name := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		names = append(names, strings.TrimSpace(name))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (s *Settings) setUser(name, option, value string) (err error) {
	u, exists := UserLimits{Name: name, MaxCores: Inherit, MaxMemoryMiB: Inherit}, true
	i, found := s.findUser(name)
	if found {
		u = s.Users[i]
	}
	switch {
	case option == OptionExists:
		err = setBool(&exists, value)
	case option == OptionMaxCores && value == "default":
		u.MaxCores = Inherit
	case option == OptionMaxMemory && value == "default":
		u.MaxMemoryMiB = Inherit
	case option == OptionMaxCores:
		if err = setInt(&u.MaxCores, value); u.MaxCores < 0 && err == nil {
			err = fmt.Errorf("%w: %q: must be a number of cores, 0 (no limit) or default", ErrInvalid, value)
		}
	case option == OptionMaxMemory:
		err = setMemory(&u.MaxMemoryMiB, value)
	default:
		err = fmt.Errorf("%w: a user has max_cores and max_memory", ErrUnknownSetting)
	}
	if err != nil {
		return err
	}
	if !exists && !found {
		return fmt.Errorf("%w: the user has no limits of their own", ErrInvalid)
	}
	hasOwnLimit := u.MaxCores != Inherit || u.MaxMemoryMiB != Inherit
	s.Users = replaced(s.Users, i, found, u, exists && hasOwnLimit)
	return nil
}

// replaced returns a copy of list that has x at position i if keep is set, instead of the element there
// if found is set. An empty result is nil.
func replaced[T any](list []T, i int, found bool, x T, keep bool) []T {
	out := append([]T(nil), list[:i]...)
	if keep {
		out = append(out, x)
	}
	if found {
		i++
	}
	return append(out, list[i:]...)
}
