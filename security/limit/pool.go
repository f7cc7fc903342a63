package limit

import (
	"container/list"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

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

// retryAfter is the shortest time that a refused client is asked to wait.
const retryAfter = time.Second

// refuse reports and returns a *model.OverloadedError.
func (o Observer) refuse(name string, size int, detail string) error {
	reason := fmt.Sprintf("too many %s (limit %d): %s", name, size, detail)
	return o.report(name, &model.OverloadedError{Reason: reason, RetryAfter: retryAfter})
}

func (o Observer) report(name string, err error) error {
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

	mu   sync.Mutex
	used int
	held map[User]int
	// waiting has the waiters of each user, oldest first. rotation has the same users in the order in which
	// they are served.
	waiting  map[User]*list.List
	rotation []User
}

type waiter struct {
	units   int
	granted chan struct{}
}

// NewPool returns a pool of size units. name is their plural, such as "log streams".
func NewPool(name string, size int, observe Observer) *Pool {
	return &Pool{name: name, size: size, observe: observe, held: map[User]int{}, waiting: map[User]*list.List{}}
}

// Take takes n units without blocking. The error is a *model.OverloadedError that names the limit.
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

// Wait is like Take, but waits for the units until ctx is done. Waiting users are served in rotation.
func (p *Pool) Wait(ctx context.Context, user User, n int) (release func(), err error) {
	release = func() { p.release(user, n) }
	p.mu.Lock()
	if p.waiting[user] == nil && p.takeLocked(user, n) {
		p.mu.Unlock()
		return release, nil
	}
	if p.waiting[user] == nil {
		p.waiting[user] = list.New()
		p.rotation = append(p.rotation, user)
	}
	w := waiter{units: n, granted: make(chan struct{})}
	entry := p.waiting[user].PushBack(w)
	p.mu.Unlock()
	select {
	case <-w.granted:
	case <-ctx.Done():
		if p.withdraw(user, entry) {
			return nil, p.refuse(user)
		}
	}
	return release, nil
}

// WaitBriefly is like Wait, but gives up after MaxWait.
func (p *Pool) WaitBriefly(ctx context.Context, user User, n int) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, MaxWait)
	defer cancel()
	return p.Wait(ctx, user, n)
}

// withdraw removes a waiter. It returns false if the waiter already has its units.
func (p *Pool) withdraw(user User, entry *list.Element) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-waiterAt(entry).granted:
		return false
	default:
	}
	p.dequeueLocked(user, entry)
	p.grantLocked() // the user's next waiter may need less
	return true
}

func waiterAt(e *list.Element) waiter {
	w, _ := e.Value.(waiter)
	return w
}

// dequeueLocked removes a waiter, and also its user from the rotation if that was the user's last one.
func (p *Pool) dequeueLocked(user User, entry *list.Element) {
	p.waiting[user].Remove(entry)
	if p.waiting[user].Len() == 0 {
		delete(p.waiting, user)
		p.rotation = slices.DeleteFunc(p.rotation, func(u User) bool { return u == user })
	}
}

// grantLocked serves each user's oldest waiter, for as long as any of those fits.
func (p *Pool) grantLocked() {
	for i := 0; i < len(p.rotation); {
		user := p.rotation[i]
		oldest := p.waiting[user].Front()
		if !p.takeLocked(user, waiterAt(oldest).units) {
			i++
			continue
		}
		close(waiterAt(oldest).granted)
		p.rotation = append(slices.Delete(p.rotation, i, i+1), user)
		p.dequeueLocked(user, oldest)
	}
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
	p.grantLocked()
}

func (p *Pool) refuse(user User) error {
	detail := "retry later"
	if held := p.Held(user); user != Operator && held > 0 {
		detail = fmt.Sprintf("user %q holds %d and the rest is kept for others; use fewer at a time", user, held)
	}
	return p.observe.refuse(p.name, p.size, detail)
}
