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
	// alarmAge is how long an event may be pending before it raises api.AlarmWebhook.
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

// Alarms returns the texts of api.AlarmWebhook, by webhook. It reads only replicated state, so all masters agree.
// Every user may see an alarm, so it names neither a job nor a host.
func (w *Webhooks) Alarms() map[string]string {
	v, now := w.View(), w.Wall()
	oldest := map[string]int64{}
	for j := range v.NamedJobsWithEvents {
		for _, e := range j.Events {
			if now.Sub(time.UnixMilli(e.Wall)).Abs() >= alarmAge { // the clock may have been set back
				oldest[e.Webhook] = min(e.Wall, cmp.Or(oldest[e.Webhook], e.Wall))
			}
		}
	}
	texts := map[string]string{}
	for webhook, wall := range oldest {
		fix := "`hearth webhook list` shows an operator the cause"
		if _, ok := v.Webhook(webhook); !ok { // a restored job can name a webhook that was deleted since the backup
			fix = "it does not exist, so create it with `hearth webhook set " + webhook + "`"
		}
		texts[webhook] = fmt.Sprintf("notifications for webhook %s have been waiting since %s; %s",
			webhook, model.RFC3339(wall), fix)
	}
	return texts
}
