package limit

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/hearthd/hearth/model"
)

// User names the holder of a share of a Pool.
type User string

const (
	// Operator stands for operators, daemons, and everyone on a cluster without authentication. It may
	// use a whole pool.
	Operator User = ""
	// Unverified is the one share of all other callers that are allowed in without a credential.
	Unverified User = "(unverified)"
	// Workers is for Conn.Admit. Their connections take no share, but leave an eighth of the port free.
	Workers User = "(workers)"
)

// UserOf returns the holder of an authorized caller's share. credential is empty if the caller chose
// principal itself.
func UserOf(principal, credential string, role model.Role) User {
	switch {
	case role == model.RoleOperator:
		return Operator
	case credential == "" || principal == "":
		return Unverified
	}
	return User(principal)
}

type userKey struct{}

// WithUser returns a context for work on behalf of user.
func WithUser(ctx context.Context, user User) context.Context {
	return context.WithValue(ctx, userKey{}, user)
}

// UserFrom returns the user that WithUser stored in ctx, or Operator.
func UserFrom(ctx context.Context) User {
	user, _ := ctx.Value(userKey{}).(User)
	return user
}

// Observer is told the name of the limit and the reason for each refusal or eviction. It is called
// concurrently, and may be nil.
type Observer func(name string, reason error)

// refuse reports and returns an error that wraps model.ErrUnavailable.
func (o Observer) refuse(name string, size int, detail string) error {
	err := fmt.Errorf("%w: too many %s (limit %d): %s", model.ErrUnavailable, name, size, detail)
	if o != nil {
		o(name, err)
	}
	return err
}

// Pool shares a resource among users. An eighth is kept for Operator. Of the rest, a user may hold
// no more than is still free: one user gets half, the next half of what remains, and so on. This is the
// dynamic threshold of Choudhury and Hahne (IEEE/ACM Transactions on Networking, 1998).
// It is safe for concurrent use.
type Pool struct {
	name    string
	size    int
	observe Observer

	mu      sync.Mutex
	used    int
	held    map[User]int
	waiters []waiter // oldest first
}

type waiter struct {
	user    User
	granted chan struct{}
}

// NewPool returns a pool of size units. name is their plural, such as "log streams".
func NewPool(name string, size int, observe Observer) *Pool {
	return &Pool{name: name, size: size, observe: observe, held: map[User]int{}}
}

// Take takes n units without blocking. The error wraps model.ErrUnavailable and names the limit.
// Call release once.
func (p *Pool) Take(user User, n int) (release func(), err error) {
	p.mu.Lock()
	ok := p.takeLocked(user, n)
	p.mu.Unlock()
	if !ok {
		return nil, p.refuse(user)
	}
	return func() { p.release(user, n) }, nil
}

// Wait is like Take for one unit, but waits for it until ctx is done.
func (p *Pool) Wait(ctx context.Context, user User) (release func(), err error) {
	release = func() { p.release(user, 1) }
	p.mu.Lock()
	if p.takeLocked(user, 1) {
		p.mu.Unlock()
		return release, nil
	}
	w := waiter{user, make(chan struct{})}
	p.waiters = append(p.waiters, w)
	p.mu.Unlock()
	select {
	case <-w.granted:
	case <-ctx.Done():
		if p.withdraw(w) {
			return nil, p.refuse(user)
		}
	}
	return release, nil
}

// withdraw removes w from the queue. It returns false if w already has its unit.
func (p *Pool) withdraw(w waiter) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.waiters, w)
	if i >= 0 {
		p.waiters = slices.Delete(p.waiters, i, i+1)
	}
	return i >= 0
}

// Held returns the number of units that user holds.
func (p *Pool) Held(user User) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held[user]
}

func (p *Pool) takeLocked(user User, n int) bool {
	room := p.size - p.used
	if user != Operator {
		room = p.size*7/8 - p.used - p.held[user]
	}
	if n > room {
		return false
	}
	p.used += n
	p.held[user] += n
	return true
}

func (p *Pool) release(user User, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used -= n
	p.held[user] -= n
	if p.held[user] == 0 {
		delete(p.held, user)
	}
	waiting := p.waiters[:0]
	for _, w := range p.waiters {
		if p.takeLocked(w.user, 1) {
			close(w.granted)
		} else {
			waiting = append(waiting, w)
		}
	}
	p.waiters = waiting
}

func (p *Pool) refuse(user User) error {
	detail := "retry later"
	if held := p.Held(user); user != Operator && held > 0 {
		detail = fmt.Sprintf("user %q holds %d and the rest is kept for others; use fewer at a time", user, held)
	}
	return p.observe.refuse(p.name, p.size, detail)
}
