package recurring

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/hearthd/hearth/fsm"
	"github.com/hearthd/hearth/model"
)

const (
	// alarmAge is how long an event may be pending, while no other is delivered, before it raises api.AlarmWebhook.
	alarmAge = 2 * time.Minute
	// testTimeout is below client.AttemptTimeout, after which the client would repeat the test.
	testTimeout = 4 * time.Second
)

// Webhooks is a master's access to the receivers of notifications. It outlives the terms of the loop, and is safe
// for concurrent use.
type Webhooks struct {
	View func() *fsm.View
	Wall func() time.Time
	// URL decrypts the URL of a webhook. Its errors omit the URL.
	URL func(webhook string) (*url.URL, error)
	// WebURL returns the address of the web UI, for links.
	WebURL    func() string
	Transport *http.Transport

	// senders maps each webhook that has a running sender to the text of its latest failure, which may be empty.
	senders sync.Map

	// mu guards what the previous call of Alarms has seen.
	mu       sync.Mutex
	backlogs map[string]backlog
	dropped  uint64
}

// backlog describes the pending events of a webhook.
type backlog struct {
	events     int
	newest     uint64 // the highest number
	oldestWall int64
	// deliveredAt is when this master last saw that an event had been delivered.
	deliveredAt time.Time
}

// Test posts a test message, and returns the receiver's failure. It blocks for at most 4 s.
func (w *Webhooks) Test(ctx context.Context, webhook string) error {
	cluster := w.View().Cluster().ID
	return w.post(ctx, webhook, message{
		Text: "This is a test of the Hearth webhook " + literal(webhook) + ".\n" + w.WebURL(),
		ID:   cluster + "-test-" + rand.Text(), Event: "test", Time: model.RFC3339(w.Wall().UnixMilli()),
		Cluster: cluster, URL: w.WebURL(),
	}, testTimeout)
}

// LastError returns why this leader last failed to deliver to a webhook, or "" once no event is pending.
func (w *Webhooks) LastError(webhook string) string {
	value, _ := w.senders.Load(webhook)
	text, _ := value.(string)
	return text
}

// Pending counts the events that wait for delivery, by webhook.
func (w *Webhooks) Pending() map[string]int {
	counts := map[string]int{}
	for j := range w.View().NamedJobsWithEvents {
		for _, e := range j.Events {
			counts[e.Webhook]++
		}
	}
	return counts
}

// observe updates the backlogs. An event was delivered if more are gone than the cluster has dropped.
func (w *Webhooks) observe(v *fsm.View) map[string]backlog {
	w.mu.Lock()
	defer w.mu.Unlock()
	backlogs, kept := map[string]backlog{}, map[string]int{}
	for j := range v.NamedJobsWithEvents {
		for _, e := range j.Events {
			b := backlogs[e.Webhook]
			backlogs[e.Webhook] = backlog{
				events: b.events + 1, newest: max(b.newest, e.Number),
				oldestWall: min(e.Wall, cmp.Or(b.oldestWall, e.Wall)),
			}
			if e.Number <= w.backlogs[e.Webhook].newest {
				kept[e.Webhook]++
			}
		}
	}
	for webhook, b := range backlogs {
		before := w.backlogs[webhook]
		b.deliveredAt = before.deliveredAt
		if gone := before.events - kept[webhook]; gone > 0 && uint64(gone) > v.DroppedEvents()-w.dropped {
			b.deliveredAt = time.Now()
		}
		backlogs[webhook] = b
	}
	w.backlogs, w.dropped = backlogs, v.DroppedEvents()
	return backlogs
}

// Alarms returns the texts of api.AlarmWebhook, by webhook. It must be called regularly, because it detects deliveries
// as changes in the replicated state. That works on standbys too. Every user may see an alarm, so it names neither a
// job nor a host.
func (w *Webhooks) Alarms() map[string]string {
	v, texts := w.View(), map[string]string{}
	for webhook, b := range w.observe(v) {
		waited := w.Wall().Sub(time.UnixMilli(b.oldestWall)).Abs() // the clock may have been set back
		if min(waited, time.Since(b.deliveredAt)) < alarmAge {
			continue
		}
		fix := "`hearth webhook list` shows an operator the cause"
		if _, ok := v.Webhook(webhook); !ok { // a restored job can name a webhook that was deleted since the backup
			fix = "it does not exist, so create it with `hearth webhook set " + webhook + "`"
		}
		texts[webhook] = fmt.Sprintf("notifications for webhook %s have been waiting since %s; %s",
			webhook, model.FormatTime(b.oldestWall), fix)
	}
	return texts
}
