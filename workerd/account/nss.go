//go:build linux

package account

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"os/user"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/hearthd/hearth/internal/hang"
	"github.com/hearthd/hearth/workerd/jobfile"
)

// nssTimeout bounds one query of the name service.
const nssTimeout = 5 * time.Second

var (
	errNoEntry     = errors.New("unknown user")
	errNameService = errors.New("the worker's name service failed")
)

// loginName matches names that are safe in a passwd file and that getent cannot take for a UID or an option.
var loginName = regexp.MustCompile(`^(\w[\w.@-]*)?[A-Za-z_][\w.@-]*$`)

// queryNSS runs getent or id, because a static binary cannot load the modules of the name service.
func queryNSS(ctx context.Context, program string, args ...string) (string, error) {
	const getentNotFound = 2
	ctx, cancel := hang.WithTimeout(ctx, nssTimeout, hang.CPUBusy)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr, cmd.WaitDelay = &stderr, time.Second
	out, err := cmd.Output()
	switch {
	case err == nil:
		line, _, _ := strings.Cut(string(out), "\n")
		return line, nil
	case ctx.Err() != nil: // ctx.Err() is not wrapped, or the leader would relaunch the process forever
		return "", fmt.Errorf("%w: %s: no response within %s", errNameService, cmd, nssTimeout)
	case program == "getent" && cmd.ProcessState.ExitCode() == getentNotFound:
		return "", errNoEntry
	}
	return "", fmt.Errorf("%w: %s: %s", errNameService, cmd, jobfile.SanitizeLine(err.Error()+" "+stderr.String()))
}

// lookupAccount returns the account that the name service has for name, whose Name may be spelled
// differently. Errors wrap errNoEntry or errNameService.
func lookupAccount(ctx context.Context, name string) (*Account, error) {
	if !loginName.MatchString(name) {
		return nil, errNoEntry
	}
	entry, err := queryNSS(ctx, "getent", "passwd", name)
	if err != nil {
		return nil, err
	}
	fields := strings.Split(entry, ":")
	if len(fields) != 7 {
		return nil, fmt.Errorf("%w: the passwd entry of %s has %d fields, want 7", errNameService, name, len(fields))
	}
	groups, err := queryNSS(ctx, "id", "-G", name)
	if err != nil {
		return nil, err
	}
	u := &user.User{Username: fields[0], Uid: fields[2], Gid: fields[3], HomeDir: fields[5]}
	return newAccount(u, strings.Fields(groups))
}

// checkExpiry refuses an account whose expiry date in shadow(5) has come. It ignores the password, which is
// often locked or old where people log in with keys. Like pam_unix, it takes day 0 for 1970-01-01, not for "never".
func checkExpiry(ctx context.Context, name string) error {
	const expiryField, secondsPerDay = 7, 24 * 60 * 60
	entry, err := queryNSS(ctx, "getent", "shadow", name)
	if err != nil && !errors.Is(err, errNoEntry) {
		return err
	}
	if fields := strings.Split(entry, ":"); len(fields) > expiryField {
		day, err := strconv.ParseInt(fields[expiryField], 10, 32)
		if expiry := time.Unix(day*secondsPerDay, 0); err == nil && day >= 0 && !time.Now().Before(expiry) {
			return fmt.Errorf("%w: the account expired on %s (an administrator can renew it with chage --expiredate)",
				ErrRefused, expiry.UTC().Format(time.DateOnly))
		}
	}
	return nil
}

// localAccount is like lookupAccount, but in a static binary it reads only /etc/passwd and /etc/group.
func localAccount(name string) (*Account, error) {
	u, err := user.Lookup(name)
	if errors.As(err, new(user.UnknownUserError)) {
		return nil, errNoEntry
	} else if err != nil {
		return nil, err
	}
	groups, err := u.GroupIds()
	if err != nil {
		return nil, err
	}
	return newAccount(u, groups)
}

func newAccount(u *user.User, groups []string) (*Account, error) {
	var ids []int
	for _, text := range append([]string{u.Uid, u.Gid}, groups...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("%w: IDs of %s: %w", errNameService, u.Username, err)
		}
		ids = append(ids, int(id))
	}
	return &Account{Name: u.Username, Home: u.HomeDir, UID: ids[0], GID: ids[1], Groups: ids[2:]}, nil
}

// idInUse reports whether the name service has a user or a group with this number.
func idInUse(ctx context.Context, id int) (bool, error) {
	for _, database := range []string{"passwd", "group"} {
		if _, err := queryNSS(ctx, "getent", database, strconv.Itoa(id)); !errors.Is(err, errNoEntry) {
			return err == nil, err
		}
	}
	return false, nil
}
