package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

const (
	// requestTimeout limits one request to a member.
	requestTimeout = time.Second
	// putEvery is the interval between hedged puts. A put that a follower forwarded to the dead
	// leader can only time out, so waiting for it would be unfair to etcd.
	putEvery = 10 * time.Millisecond
	putLimit = 2 * time.Second
	goLimit  = 30 * time.Second
	valueLen = 256
)

// timer holds a connection to each member and the client prepared by "arm".
type timer struct {
	endpoints []string
	each      []*clientv3.Client
	armed     *clientv3.Client
	load      *loader
}

func dial(endpoints ...string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: 5 * time.Second, Logger: zap.NewNop()})
}

func client(args []string, in io.Reader, out io.Writer) error {
	fs := flag.NewFlagSet("client", flag.ContinueOnError)
	list := fs.String("endpoints", "", "host:port of every member")
	if err := fs.Parse(args); err != nil {
		return err
	}
	t := &timer{endpoints: strings.Split(*list, ",")}
	for _, ep := range t.endpoints {
		c, err := dial(ep)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		t.each = append(t.each, c)
	}
	lines := bufio.NewScanner(in)
	for lines.Scan() {
		response, err := t.handle(strings.Fields(lines.Text()))
		if err != nil {
			response = "error: " + strings.ReplaceAll(err.Error(), "\n", " ")
		}
		if _, err := fmt.Fprintln(out, response); err != nil {
			return err
		}
	}
	return lines.Err()
}

func (t *timer) handle(words []string) (string, error) {
	switch {
	case len(words) == 1 && words[0] == "leader":
		return t.leader(), nil
	case len(words) == 2 && words[0] == "arm":
		n, err := strconv.Atoi(words[1])
		if err != nil {
			return "", err
		}
		return "armed", t.arm(n)
	case len(words) == 2 && words[0] == "burst":
		n, err := strconv.Atoi(words[1])
		if err != nil {
			return "", err
		}
		return t.burst(n)
	case len(words) == 1 && words[0] == "go":
		return t.put()
	case len(words) == 1 && words[0] == "connect":
		return "connected", t.connect()
	case len(words) == 5 && words[0] == "load" && t.load != nil:
		var n [4]int
		for i, w := range words[1:] {
			v, err := strconv.Atoi(w)
			if err != nil || v < 1 {
				return "", fmt.Errorf("load: invalid count %q", w)
			}
			n[i] = v
		}
		return t.load.run(n[0], n[1], n[2], n[3])
	}
	return "", fmt.Errorf("unknown command %q", words)
}

// leader returns the leader's index once all members agree on it and have caught up.
func (t *timer) leader() string {
	var ids, leaders, applied []uint64
	for n, c := range t.each {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		s, err := c.Status(ctx, t.endpoints[n])
		cancel()
		if err != nil {
			return "none"
		}
		ids, leaders, applied = append(ids, s.Header.MemberId), append(leaders, s.Leader), append(applied, s.RaftAppliedIndex)
	}
	if slices.Min(leaders) != slices.Max(leaders) || slices.Min(applied) != slices.Max(applied) {
		return "none"
	}
	if n := slices.Index(ids, leaders[0]); n >= 0 {
		return strconv.Itoa(n)
	}
	return "none"
}

func (t *timer) arm(but int) error {
	if t.armed != nil {
		if err := t.armed.Close(); err != nil && !errors.Is(err, context.Canceled) {
			return err
		}
	}
	var rest []string
	for n, ep := range t.endpoints {
		if n != but {
			rest = append(rest, ep)
		}
	}
	c, err := dial(rest...)
	if err != nil {
		return err
	}
	t.armed = c
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	for range rest { // round robin, so this reads once from each endpoint
		if _, err := c.Get(ctx, "probe", clientv3.WithSerializable()); err != nil {
			return err
		}
	}
	return nil
}

// put writes until one put is acknowledged and returns the time of the ack.
func (t *timer) put() (string, error) {
	if t.armed == nil {
		return "", errors.New("not armed")
	}
	ctx, cancel := context.WithTimeout(context.Background(), goLimit)
	value := strings.Repeat("x", valueLen)
	first := make(chan int64, 1)
	var attempts sync.WaitGroup
	defer attempts.Wait()
	defer cancel()
	tick := time.NewTicker(putEvery)
	defer tick.Stop()
	for {
		attempts.Go(func() {
			actx, stop := context.WithTimeout(ctx, putLimit)
			defer stop()
			if _, err := t.armed.Put(actx, "probe", value); err == nil {
				select {
				case first <- monotonic():
				default:
				}
			}
		})
		select {
		case at := <-first:
			return strconv.FormatInt(at, 10), nil
		case <-ctx.Done():
			return "", errors.New("no put was acknowledged")
		case <-tick.C:
		}
	}
}

// burst starts n clients that each connect and put one key, and returns the seconds until all have finished.
func (t *timer) burst(n int) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), goLimit)
	defer cancel()
	errs := make([]error, n)
	began := time.Now()
	var clients sync.WaitGroup
	for i := range n {
		clients.Go(func() {
			c, err := dial(t.endpoints...)
			if err == nil {
				_, err = c.Put(ctx, "burst"+strconv.Itoa(i), strings.Repeat("x", valueLen))
				_ = c.Close()
			}
			errs[i] = err
		})
	}
	clients.Wait()
	return fmt.Sprint(time.Since(began).Seconds()), cmp.Or(errs...)
}

// monotonic reads CLOCK_MONOTONIC, which is comparable across processes.
func monotonic() int64 {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts) // cannot fail for this clock
	return ts.Nano()
}
