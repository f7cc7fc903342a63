package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

func setWebhook(name string) *replogv1.Command { return setSecret(model.WebhookOwner, name, "url", "") }

func (w *world) rejectedWithText(c *replogv1.Command, want string) {
	w.t.Helper()
	if got := w.do(c)[0]; got.Rejection == model.RejectNone || !strings.Contains(got.Text, want) {
		w.t.Errorf("got %q, want a rejection with %q", got.Text, want)
	}
}

func TestWebhooks_SubmissionNeedsOneThatExists(t *testing.T) {
	t.Parallel()
	w, driver, app := newWorld(t), driverOf(true), taskSpec()
	driver.Notify, app.Notify = "oncall", "oncall"
	wantRejected := func(text string) {
		t.Helper()
		w.rejectedWithText(submitDriver(driver), text)
		w.rejectedWithText(regApp(app), text)
	}
	wantRejected("there is no webhook oncall; ask an operator to run `hearth webhook set oncall`")
	w.do(setWebhook("data"), setWebhook("ops"), setSecret("ann", "oncall", "1", ""))
	wantRejected("(data, ops)")
	w.must(setWebhook("oncall"))
	w.must(submitDriver(driver))
	w.must(regApp(app))
}

func TestWebhooks_ApplicationLeavesNotifyingToItsDriver(t *testing.T) {
	t.Parallel()
	w, driver, app := newWorld(t).withWorkers(1, 4), driverOf(true), taskSpec()
	driver.Notify, app.Notify = "oncall", "oncall"
	w.must(setWebhook("oncall"))
	id := w.must(asSubmitter("ann", "certificate", submitDriver(driver))).Job
	w.launch(id, "w1")
	if got := w.app(w.must(asSubmitter("ann", id.Ref(1).String(), regApp(app))).Job).Spec.Notify; got != "" {
		t.Errorf("the application notifies %q, want only its driver to notify", got)
	}
}

func TestWebhooks_DeletionIsRefusedWhileJobsNotify(t *testing.T) {
	t.Parallel()
	w, driver, app := newWorld(t), driverOf(true), taskSpec()
	driver.Notify, app.Notify = "a", "b"
	w.do(setWebhook("a"), setWebhook("b"), setWebhook("c"))
	driverID, appID := w.must(submitDriver(driver)).Job, w.must(regApp(app)).Job
	w.rejectedWithText(deleteSecrets(model.WebhookOwner, "a", false), string(driverID))
	w.rejectedWithText(deleteSecrets(model.WebhookOwner, "b", false), string(appID))
	w.rejected(asSubmitter("ann", "certificate", deleteSecrets(model.WebhookOwner, "c", false)), model.RejectNotOwner)
	w.rejected(deleteSecrets(model.WebhookOwner, "", true), model.RejectUnknownSecret)
	w.must(deleteSecrets(model.WebhookOwner, "c", false))
	w.secretsAre("cluster webhooks/a=url cluster webhooks/b=url")
}

func TestWebhooks_Limit(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for n := range model.MaxWebhooks {
		w.must(setWebhook(fmt.Sprint(n)))
	}
	w.rejected(setWebhook("more"), model.RejectTooMany)
	w.must(setWebhook("0"))
}
