package fsm

import (
	"fmt"
	"slices"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

// Webhooks are the secrets of model.WebhookOwner. This file has the rules in which they differ from users' secrets.

// maxNamesInRejection bounds the webhooks or jobs that a rejection lists.
const maxNamesInRejection = 5

func webhookKey(name string) []byte { return secretKey(model.WebhookOwner, name) }

func (t *tx) hasWebhook(name string) bool {
	_, ok := t.secrets.get(webhookKey(name))
	return ok
}

// admitNotify checks that the webhook of a valid spec exists, if the spec names one.
func (t *tx) admitNotify(name string) error {
	if name == "" || t.hasWebhook(name) {
		return nil
	}
	var names []string
	for _, s := range t.secrets.collect(webhookKey("")) {
		names = append(names, s.Name)
	}
	fix := "ask an operator to run `hearth webhook set " + name + "`"
	if len(names) > 0 {
		listed := model.JoinFirst(names, maxNamesInRejection)
		fix = "choose from `hearth webhook list` (" + listed + "), or " + fix
	}
	return reject(model.RejectInvalid, "notify: there is no webhook %s; %s", name, fix)
}

// deleteWebhook refuses while a job would lose its notifications. It discards the events that are still pending,
// or a webhook whose receiver is gone could never be deleted.
func (t *tx) deleteWebhook(c *replogv1.Command, name string) error {
	if !t.hasWebhook(name) {
		return reject(model.RejectUnknownSecret, "there is no webhook %.64q; see `hearth webhook list`", name)
	}
	if users := t.webhookUsers(name); len(users) > 0 {
		return reject(model.RejectJobActive, "webhook %s is in use: replace its URL with `hearth webhook set`, "+
			"or first submit these jobs with another --notify: %s", name, model.JoinFirst(users, maxNamesInRejection))
	}
	discarded := 0
	forWebhook := func(e model.JobEvent) bool { return e.Webhook == name }
	awaitsRecovery := func(n model.Notice) bool { return n.Webhook == name }
	for _, j := range t.namedJobs.collect(nil) {
		heardOfStall := j.StalledWebhook == name
		if heardOfStall || slices.ContainsFunc(j.Events, forWebhook) || slices.ContainsFunc(j.Notices, awaitsRecovery) {
			job := t.editNamedJob(j.Key)
			if heardOfStall {
				job.StalledRun, job.StalledWebhook = "", ""
			}
			job.Notices = slices.DeleteFunc(job.Notices, awaitsRecovery)
			discarded += len(job.Events)
			job.Events = slices.DeleteFunc(job.Events, forWebhook)
			discarded -= len(job.Events)
		}
	}
	t.secrets.remove(webhookKey(name))
	if discarded > 0 {
		name += fmt.Sprintf(" (undelivered events: %d)", discarded)
	}
	t.auditLine(c, "delete webhook", name)
	return nil
}

// webhookUsers describes the schedules and the active jobs that notify a webhook.
func (t *tx) webhookUsers(name string) (users []string) {
	for _, j := range t.namedJobs.collect(nil) {
		if j.Schedule != nil && j.Notify == name {
			users = append(users, fmt.Sprintf("schedule %s of %s", j.Key.Name, j.Key.Owner))
		}
	}
	for _, a := range t.jobs.collect(nil) {
		if a.Spec.Notify == name && !a.State.Terminal() {
			users = append(users, fmt.Sprintf("%s (%s)", a.Spec.Name, a.ID))
		}
	}
	return users
}

// Webhook looks up a webhook.
func (v *View) Webhook(name string) (*model.StoredSecret, bool) {
	return v.s.secrets.get(webhookKey(name))
}

// Webhooks visits all webhooks by name until visit returns false.
func (v *View) Webhooks(visit func(*model.StoredSecret) bool) {
	v.s.secrets.walk(webhookKey(""), visit)
}
