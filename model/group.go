package model

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Groups are objects within the settings. Each member and each grant has a setting name of its own, so
// concurrent changes do not overwrite each other, and each one gets an audit line.

// MaxGroups bounds the groups of a cluster.
const MaxGroups = 256

// Access is what a group may do with the work of other users.
type Access string

// Access levels.
const (
	AccessNone Access = "none"
	AccessRead Access = "read" // logs, reasons, command lines and the Spark UI
	AccessKill Access = "kill" // also kill whole jobs, but start nothing
	// AccessRun also pauses and resumes schedules, and runs their current code. It is independent of AccessKill.
	AccessRun Access = "run"
	// AccessKillAndRun is both.
	AccessKillAndRun Access = "kill,run"
)

// The kinds of a group's entries; see GroupSetting.
const (
	GroupMember = "member" // the value is true or false
	GroupUser   = "user"   // the value is the Access to that user's work
	GroupQueue  = "queue"  // the value is the Access to the work in that queue
)

// GroupSetting returns the setting name of a group's OptionExists, or of an entry given by its kind and
// name, such as group.oncall.member.ann. Adding a member creates the group.
func GroupSetting(group string, option ...string) string {
	return "group." + group + "." + strings.Join(option, ".")
}

// Group is a named set of users, and the work that is open to them. Its lists are sorted by name.
type Group struct {
	Name    string
	Members []string
	Users   []Grant
	Queues  []Grant
}

// Grant opens the work of a user, or in a queue, to a group.
type Grant struct {
	Name string
	Kill bool
	Run  bool
}

// Access returns the grant's level.
func (g Grant) Access() Access {
	switch {
	case g.Kill && g.Run:
		return AccessKillAndRun
	case g.Kill:
		return AccessKill
	case g.Run:
		return AccessRun
	}
	return AccessRead
}

// Includes reports whether a grant of a allows other, which is AccessRead, AccessKill or AccessRun.
func (a Access) Includes(other Access) bool {
	return other == AccessRead || a == other || a == AccessKillAndRun
}

// Equal compares groups.
func (g Group) Equal(o Group) bool {
	return g.Name == o.Name && slices.Equal(g.Members, o.Members) &&
		slices.Equal(g.Users, o.Users) && slices.Equal(g.Queues, o.Queues)
}

func (g Group) has(user string) bool {
	_, ok := slices.BinarySearch(g.Members, user)
	return ok
}

func findGrant(list []Grant, name string) (int, bool) {
	return slices.BinarySearchFunc(list, name, func(g Grant, name string) int { return cmp.Compare(g.Name, name) })
}

func (s Settings) findGroup(name string) (int, bool) {
	return slices.BinarySearchFunc(s.Groups, name, func(g Group, name string) int { return cmp.Compare(g.Name, name) })
}

// HasGroup reports whether a group exists.
func (s Settings) HasGroup(name string) bool {
	_, ok := s.findGroup(name)
	return ok
}

// InGroup reports whether user is a member of a group. The caller must have authenticated user.
func (s Settings) InGroup(user, group string) bool {
	i, ok := s.findGroup(group)
	return ok && s.Groups[i].has(user)
}

// Granted reports whether a group of user has at least the given access to work. The caller must have
// authenticated user.
func (s Settings) Granted(user string, access Access, work Tenant) bool {
	allows := func(list []Grant, name string) bool {
		i, ok := findGrant(list, name)
		return ok && list[i].Access().Includes(access)
	}
	return slices.ContainsFunc(s.Groups, func(g Group) bool {
		if !g.has(user) {
			return false
		}
		return allows(g.Users, work.User) || allows(g.Queues, work.Queue)
	})
}

// GroupsOf returns the names of a user's groups, in order.
func (s Settings) GroupsOf(user string) (names []string) {
	for _, g := range s.Groups {
		if g.has(user) {
			names = append(names, g.Name)
		}
	}
	return names
}

// Lists reports whether q names the user, or one of the user's groups.
func (s Settings) Lists(q Queue, user string) bool {
	return slices.Contains(q.Users, user) || slices.ContainsFunc(q.Groups, func(name string) bool {
		return s.InGroup(user, name)
	})
}

// Admits reports whether a user may submit to a queue.
func (s Settings) Admits(queue, user string) bool {
	q := s.Queue(queue)
	return len(q.Users)+len(q.Groups) == 0 || s.Lists(q, user)
}

// WithGroupsOf returns s with the groups of o. A group that both have gets the members and the grants of both, and
// where two grants differ, that of o.
func (s Settings) WithGroupsOf(o Settings) Settings {
	for _, g := range o.Groups {
		i, found := s.findGroup(g.Name)
		if found {
			own := s.Groups[i]
			g.Members = slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Members, own.Members))))
			g.Users, g.Queues = withGrants(own.Users, g.Users), withGrants(own.Queues, g.Queues)
		}
		s.Groups = replaced(s.Groups, i, found, g, true)
	}
	return s
}

func withGrants(list, more []Grant) []Grant {
	for _, grant := range more {
		i, found := findGrant(list, grant.Name)
		list = replaced(list, i, found, grant, true)
	}
	return list
}

var groupName = regexp.MustCompile(`^[\w-]{1,64}$`)

// ValidGroupName checks the name of a group. Errors wrap ErrInvalid.
func ValidGroupName(name string) error {
	if !groupName.MatchString(name) {
		return fmt.Errorf("%w: group %.64q: name must be 1 to 64 letters, digits, '-' and '_'", ErrInvalid, name)
	}
	return nil
}

func (s Settings) validateGroups() error {
	var errs []error
	if len(s.Groups) > MaxGroups {
		errs = append(errs, fmt.Errorf("%w: %d groups: the limit is %d", ErrInvalid, len(s.Groups), MaxGroups))
	}
	for _, g := range s.Groups {
		errs = append(errs, ValidGroupName(g.Name))
		if len(g.Members) > MaxUsers || len(g.Users)+len(g.Queues) > MaxUsers {
			errs = append(errs, fmt.Errorf("%w: group %q: the limit is %d members, and as many grants",
				ErrInvalid, g.Name, MaxUsers))
		}
	}
	return errors.Join(errs...)
}

// requireGroups returns an error unless all the groups exist.
func (s Settings) requireGroups(names ...string) error {
	for _, name := range names {
		if _, ok := s.findGroup(name); !ok {
			return fmt.Errorf("%w: there is no group %.64q: see `hearth group list`, "+
				"or create it with `hearth group add`", ErrInvalid, name)
		}
	}
	return nil
}

func (s *Settings) setGroup(name, option, value string) (err error) {
	g, exists := Group{Name: name}, true
	i, found := s.findGroup(name)
	if found {
		g = s.Groups[i]
	}
	switch kind, entry, _ := strings.Cut(option, "."); {
	case option == OptionExists:
		if err = setBool(&exists, value); !exists {
			err = s.checkGroupUnused(name)
		}
	case kind == GroupMember:
		err = cmp.Or(validMember(entry), g.setMember(entry, value))
	case kind == GroupUser:
		err = cmp.Or(s.requireGroups(name), validMember(entry), setGrant(&g.Users, entry, Access(value)))
	case kind != GroupQueue:
		err = fmt.Errorf("%w: a group has member.NAME, user.NAME and queue.NAME", ErrUnknownSetting)
	case !s.HasQueue(entry) && Access(value) != AccessNone: // a grant outlives its queue, as the history does
		err = fmt.Errorf("%w: there is no such queue: must be one of %v", ErrInvalid, s.QueueNames())
	default:
		err = cmp.Or(s.requireGroups(name), setGrant(&g.Queues, entry, Access(value)))
	}
	if err == nil {
		s.Groups = replaced(s.Groups, i, found, g, exists)
	}
	return err
}

// validMember also rejects a list of names, which no credential would match.
func validMember(name string) error {
	if strings.ContainsAny(name, ", ") {
		return fmt.Errorf("%w: user %.64q: must be one name, without commas or spaces", ErrInvalid, name)
	}
	return validUser(name)
}

func (s Settings) checkGroupUnused(name string) error {
	for _, q := range s.Queues {
		if slices.Contains(q.Groups, name) {
			return fmt.Errorf("%w: queue %s lists the group: "+
				"change that first with `hearth queue set %[2]s --groups`", ErrInvalid, q.Name)
		}
	}
	return s.requireGroups(name)
}

// setMember refuses to remove a user who is not a member, so that a typo cannot pass for a removal.
func (g *Group) setMember(user, value string) error {
	var member bool
	if err := setBool(&member, value); err != nil {
		return err
	}
	i, found := slices.BinarySearch(g.Members, user)
	if !member && !found {
		return fmt.Errorf("%w: the user is not a member: see `hearth group list`", ErrInvalid)
	}
	g.Members = replaced(g.Members, i, found, user, member)
	return nil
}

// setGrant adds AccessKill or AccessRun to what a grant allows. AccessRead takes both away.
func setGrant(list *[]Grant, name string, access Access) error {
	i, found := findGrant(*list, name)
	switch {
	case !slices.Contains([]Access{AccessNone, AccessRead, AccessKill, AccessRun, AccessKillAndRun}, access):
		return fmt.Errorf("%w: access %.64q: must be read, kill, run or none", ErrInvalid, access)
	case access == AccessNone && !found:
		return fmt.Errorf("%w: the group has no such grant: see `hearth group list`", ErrInvalid)
	}
	grant := Grant{Name: name}
	if found && access != AccessRead {
		grant = (*list)[i]
	}
	grant.Kill, grant.Run = grant.Kill || access.Includes(AccessKill), grant.Run || access.Includes(AccessRun)
	*list = replaced(*list, i, found, grant, access != AccessNone)
	return nil
}
