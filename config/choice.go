package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// chooseCluster completes c from the login that its settings select; see LoadClient. sources has the origin of each
// setting. The choice never depends on which cluster is running, and a stored token goes only to the masters of its
// login, verified by its CA.
func (c *ClientConfig) chooseCluster(env []string, sources map[string]string) error {
	logins := FindLogins(env)
	// A cluster-mode driver can have its owner's home directory, but keeps its own credential.
	inDriver := Getenv(env, "HEARTH_DRIVER_ID") != ""
	namedBy := sources["client.cluster"]
	switch {
	case namedBy != "" && inDriver:
		return choiceError("%s: a driver can use only the cluster that it runs on, so do not name one", namedBy)
	case namedBy != "":
		return c.useNamedLogin(logins, sources)
	case c.TLS.Enabled() && len(c.Masters) == 0:
		// Without TLS there is no default address, because any local user can listen on it.
		c.Masters = []string{defaultMasterAddress()}
		return nil
	case c.TLS.Enabled() || inDriver:
		return nil
	case len(c.Masters) > 0:
		return c.useLoginOfMasters(logins)
	}
	current := logins.Current()
	if current == "" {
		return logins.nothingChosen()
	}
	login, err := logins.Read(current)
	c.adopt(login)
	return err
}

func (c *ClientConfig) useNamedLogin(logins Logins, sources map[string]string) error {
	login, err := logins.Read(c.Cluster)
	switch {
	case err != nil:
		return err
	case c.TLS.Enabled():
		return choiceError("%s names the cluster %s, whose login has its own CA: remove either that or %s",
			sources["client.cluster"], c.Cluster, cmp.Or(sources["tls.dir"], sources["tls.ca_file"]))
	case !login.hasMasters(c.Masters):
		return choiceError("%s names the cluster %s, whose masters are %s, but %s names others: remove one of the two",
			sources["client.cluster"], c.Cluster, strings.Join(login.Masters, ","), sources["client.masters"])
	}
	c.adopt(login)
	return nil
}

// useLoginOfMasters leaves c without credentials if no login has all of its masters.
func (c *ClientConfig) useLoginOfMasters(logins Logins) error {
	matches := slices.DeleteFunc(logins.All(), func(login ClientConfig) bool { return !login.hasMasters(c.Masters) })
	for _, login := range matches {
		if len(matches) == 1 || login.Cluster == logins.Current() {
			c.adopt(login)
			return nil
		}
	}
	if len(matches) > 1 {
		return choiceError("the logins %s and %s both have the masters %s: choose one with --cluster",
			matches[0].Cluster, matches[1].Cluster, strings.Join(c.Masters, ","))
	}
	return nil
}

func (c *ClientConfig) hasMasters(addrs []string) bool {
	return !slices.ContainsFunc(addrs, func(addr string) bool { return !slices.Contains(c.Masters, addr) })
}

// adopt takes from a login what c does not set.
func (c *ClientConfig) adopt(login ClientConfig) {
	if len(c.Masters) > 0 {
		login.Masters = c.Masters
	}
	login.TokenFile = cmp.Or(c.TokenFile, login.TokenFile)
	*c = login
}

func (l Logins) nothingChosen() error {
	if command := l.SwitchCommand(""); command != "" {
		return choiceError("no cluster is chosen: run %s, or add --cluster NAME", command)
	}
	return choiceError("no cluster is chosen: run `hearth login FILE` or `hearth dev`, "+
		"or name the masters with --masters or %s", EnvMasters)
}

// SwitchCommand quotes the commands that choose another login than from, for a message. It returns "" if there is none.
func (l Logins) SwitchCommand(from string) string {
	var commands []string
	for _, login := range l.All() {
		if login.Cluster != from {
			commands = append(commands, "`hearth cluster use "+login.Cluster+"`")
		}
	}
	return strings.Join(commands, " or ")
}

// withoutVariables returns env without the variables that set keys.
func withoutVariables(env []string, keys []key) []string {
	return slices.DeleteFunc(slices.Clone(env), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.ContainsFunc(keys, func(k key) bool { return name == k.env || name == k.envName() })
	})
}

func choiceError(format string, args ...any) error {
	return &Error{Problems: []Problem{{Rule: fmt.Sprintf(format, args...)}}}
}
