package limit

import (
	"context"
	"fmt"
	"maps"
	"runtime"
	"sync"
	"time"

	"github.com/hearthd/hearth/internal/retry"
	"github.com/hearthd/hearth/model"
)

// Estimates of the CPU time that a Turn cannot measure, because other goroutines or other masters spend it.
const (
	// RequestCost is for receiving a small request and sending its response.
	RequestCost = 100 * time.Microsecond
	// CommitCost is for replicating a small command.
	CommitCost = 200 * time.Microsecond
	// ConnectionCost is for both ends of a new TLS connection.
	ConnectionCost = time.Millisecond
	// ByteCost is for each byte that is decoded or replicated.
	ByteCost = 32 * time.Nanosecond
)

// MaxWait is how long a request should wait in a Queue or a Pool before it is refused. Clients wait longer
// for an attempt, so they can tell an overloaded master from a dead one.
const MaxWait = 2 * time.Second

const (
	// Each user earns one second of CPU time in every earnSeconds, and can save up to maxSaved.
	earnSeconds = 4
	maxSaved    = 2 * time.Second
	// maxTurn ends a turn even if its request is stuck. It also limits what a user pays for a stalled process.
	maxTurn = time.Second
	// minSweep is the number of accounts below which a Queue does not look for unused ones.
	minSweep = 1024
)

// Queue makes users take turns at the CPU. It is safe for concurrent use.
//
// Few requests compute at a time. The Go scheduler has no priorities, so only a short run queue keeps Raft,
// gossip and heartbeats ahead of thousands of clients. The other requests wait, and the Queue serves their
// users in rotation, as Kubernetes' API Priority and Fairness does.
//
// Each user also has a token bucket of CPU time, which holds two seconds and refills at a quarter of a core.
// A burst of several thousand requests thus runs at full speed, but a flood leaves the master mostly idle.
type Queue struct {
	name    string
	observe Observer
	seats   *Pool

	mu       sync.Mutex
	accounts map[User]*account
	sweepAt  int // the number of accounts at which unused ones are deleted
}

// account is one user's state in a Queue.
type account struct {
	// front is held by the user's oldest waiting request. The other requests wait for it in order.
	front chan struct{}

	// Guarded by Queue.mu.
	waiting int
	// fullAt is when the user's bucket will be full again. Each charge moves it into the future.
	fullAt time.Time
}

// NewQueue returns an empty queue. name is the plural of what waits in it, such as "gRPC calls".
func NewQueue(name string, observe Observer) *Queue {
	// One user gets almost half of a Pool, which leaves about one core for the master's own work.
	seats := max(4, 2*(runtime.GOMAXPROCS(0)-1))
	return &Queue{
		name: name, observe: observe, seats: NewPool(name, seats, nil),
		accounts: map[User]*account{}, sweepAt: minSweep,
	}
}

// Wait blocks until it is the user's turn, and charges the user the estimated cost. The caller must End the turn.
// After MaxWait, or if ctx is done first, Wait returns a *model.OverloadedError. A nil Queue returns a nil Turn
// immediately.
func (q *Queue) Wait(ctx context.Context, user User, cost time.Duration) (*Turn, error) {
	ctx, cancel := context.WithTimeout(ctx, MaxWait)
	defer cancel()
	return q.waitUntilDone(ctx, user, cost)
}

func (q *Queue) waitUntilDone(ctx context.Context, user User, cost time.Duration) (*Turn, error) {
	if q == nil {
		return nil, nil //nolint:nilnil // a nil Turn does nothing
	}
	a := q.join(user)
	defer q.leave(a)
	if !a.reachFront(ctx) {
		return nil, q.refuse(user, a)
	}
	defer func() { <-a.front }()
	for debt := q.debt(a); debt > 0; debt = q.debt(a) {
		if retry.Sleep(ctx, debt) != nil {
			return nil, q.refuse(user, a)
		}
	}
	release, err := q.seats.Wait(ctx, user, 1)
	if err != nil {
		return nil, q.refuse(user, a)
	}
	q.charge(user, cost)
	// A goroutine that another has woken runs before those that the network has woken, so a chain of turns
	// would keep Raft from its messages.
	runtime.Gosched()
	began := time.Now()
	end := sync.OnceFunc(func() {
		q.charge(user, min(time.Since(began), maxTurn))
		release()
	})
	return &Turn{queue: q, user: user, end: end, expiry: time.AfterFunc(maxTurn, end)}, nil
}

// Pace is Wait for work that is covered by its estimated cost, and so needs no Turn. It is for clients that do not
// retry, so it waits until ctx is done.
func (q *Queue) Pace(ctx context.Context, user User, cost time.Duration) error {
	turn, err := q.waitUntilDone(ctx, user, cost)
	turn.End()
	return err
}

// PaceDenial delays the response to a request from host that has failed authentication, for at most MaxWait.
// Repeating the request then gains its sender no CPU time.
func (q *Queue) PaceDenial(ctx context.Context, host string, cost time.Duration) {
	turn, _ := q.Wait(ctx, Stranger(host), cost) // the request fails in any case
	turn.End()
}

// reachFront prefers a free front to a done ctx, so that an idle Queue refuses nothing.
func (a *account) reachFront(ctx context.Context) bool {
	select {
	case a.front <- struct{}{}:
		return true
	default:
	}
	select {
	case a.front <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (q *Queue) join(user User) *account {
	q.mu.Lock()
	defer q.mu.Unlock()
	a := q.accountLocked(user)
	a.waiting++
	return a
}

func (q *Queue) leave(a *account) {
	q.mu.Lock()
	defer q.mu.Unlock()
	a.waiting--
}

func (q *Queue) accountLocked(user User) *account {
	if a := q.accounts[user]; a != nil {
		return a
	}
	if len(q.accounts) >= q.sweepAt {
		now := time.Now()
		maps.DeleteFunc(q.accounts, func(_ User, a *account) bool { return a.waiting == 0 && !a.fullAt.After(now) })
		q.sweepAt = max(minSweep, 2*len(q.accounts))
	}
	a := &account{front: make(chan struct{}, 1)}
	q.accounts[user] = a
	return a
}

func (q *Queue) charge(user User, cost time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	a, now := q.accountLocked(user), time.Now()
	if a.fullAt.Before(now) {
		a.fullAt = now
	}
	a.fullAt = a.fullAt.Add(earnSeconds * cost)
}

// debt returns how long the bucket of a stays empty, which is 0 if it has anything left.
func (q *Queue) debt(a *account) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	emptyUntil := a.fullAt.Add(-earnSeconds * maxSaved)
	return max(0, time.Until(emptyUntil))
}

func (q *Queue) refuse(user User, a *account) error {
	err := &model.OverloadedError{
		Reason:     fmt.Sprintf("too many %s are waiting for this master", q.name),
		RetryAfter: retryAfter + q.debt(a),
	}
	if err.RetryAfter > retryAfter {
		err.Reason = fmt.Sprintf("the %s of user %q have used up that user's share of this master's time; "+
			"send fewer of them", q.name, user)
	}
	return q.observe.report(q.name, err)
}

// Turn is a request's permission to compute, for up to a second. Its user pays for the time until End. It is
// safe for concurrent use, and a nil Turn does nothing.
type Turn struct {
	queue  *Queue
	user   User
	end    func() // idempotent
	expiry *time.Timer
}

// End gives the next request its turn. Call it when the request is done, and also before the request waits for
// the network or for Raft. Only the first call has an effect.
func (t *Turn) End() {
	if t != nil {
		t.expiry.Stop()
		t.end()
	}
}

// Charge adds an estimated cost to the user's account, before or after End.
func (t *Turn) Charge(cost time.Duration) {
	if t != nil {
		t.queue.charge(t.user, cost)
	}
}

// User returns the user whose turn it is. All work that needs no turn counts as one further user. The result
// is never Operator, so no flood can take a whole Pool under it.
func (t *Turn) User() User {
	if t == nil {
		return "(daemons)"
	}
	return t.user
}

type turnKey struct{}

// WithTurn returns a context for the work of t.
func WithTurn(ctx context.Context, t *Turn) context.Context {
	return context.WithValue(ctx, turnKey{}, t)
}

// TurnFrom returns the turn that WithTurn stored in ctx, or nil.
func TurnFrom(ctx context.Context) *Turn {
	t, _ := ctx.Value(turnKey{}).(*Turn)
	return t
}

// Named returns the user under which u takes turns. Operator and Unverified each stand for many callers, so those
// take turns by a name, such as their principal or their host. Then one operator's script does not delay the
// others, nor does one user's on a cluster without authentication.
func (u User) Named(name string) User {
	switch u {
	case Operator:
		return User("(operator) " + name)
	case Unverified:
		return Unverified + " " + User(name)
	default:
		return u
	}
}

// Stranger returns the user under which the requests that fail authentication at one host take turns.
func Stranger(host string) User { return User("(stranger) " + host) }
