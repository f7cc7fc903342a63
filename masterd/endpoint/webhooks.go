package endpoint

import (
	"context"
	"fmt"
	"net/url"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
	"github.com/hearthd/hearth/rpc"
	"github.com/hearthd/hearth/rpc/auth"
)

// Delivery posts to webhooks. *recurring.Webhooks implements it.
type Delivery interface {
	Test(ctx context.Context, webhook string) error
	Pending() map[string]int
	LastError(webhook string) string
}

// WebhookService implements rpc.WebhookService. It stores webhooks as the secrets of model.WebhookOwner.
type WebhookService struct {
	Secrets  *SecretService
	Delivery Delivery
}

// SetWebhook encrypts a URL and commits it. An open cluster without a secrets key stores it as it is.
func (s *WebhookService) SetWebhook(ctx context.Context, call rpc.CallInfo, name string, target model.Secret) error {
	if err := model.ValidWebhookName(name); err != nil {
		return err
	}
	if _, err := model.ParseWebhookURL(target); err != nil {
		return err
	}
	committer := s.Secrets.Committer
	if !committer.Leader.Leading() {
		return committer.Leader.NotLeader()
	}
	stored, err := s.encrypt(name, target)
	if err != nil {
		return fmt.Errorf("%w: on the leader, %w", model.ErrRejected, err)
	}
	_, err = committer.commit(ctx, call, setSecretCommand(stored, nil))
	return err
}

func (s *WebhookService) encrypt(name string, target model.Secret) (*model.StoredSecret, error) {
	if !s.Secrets.Secured && !s.Secrets.needsKeys() {
		plain := []byte(target.Reveal())
		return &model.StoredSecret{Owner: model.WebhookOwner, Name: name, KeyID: model.NoKey, Ciphertext: plain}, nil
	}
	keys, err := s.Secrets.loadKeys()
	if err != nil {
		return nil, err
	}
	// A webhook that is in use cannot be deleted, so replacing it is the only repair after its key is lost.
	old, exists := s.Secrets.View().Webhook(name)
	if keyLost := exists && lacksKey(keys, old); !keyLost {
		if _, err := s.Secrets.allKeys(); err != nil {
			return nil, err
		}
	}
	return keys.Encrypt(model.WebhookOwner, name, target), nil
}

// DeleteWebhook deletes a webhook that no schedule and no active job names, with its pending events.
func (s *WebhookService) DeleteWebhook(ctx context.Context, call rpc.CallInfo, name string) error {
	if err := model.ValidWebhookName(name); err != nil {
		return err
	}
	deletion := &replogv1.DeleteSecrets{Owner: model.WebhookOwner, Name: name}
	cmd := &replogv1.Command{Kind: &replogv1.Command_DeleteSecrets{DeleteSecrets: deletion}}
	_, err := s.Secrets.Committer.commit(ctx, call, cmd)
	return err
}

// TestWebhook posts a test message. The receiver's failure wraps model.ErrRejected, so that clients do not retry.
func (s *WebhookService) TestWebhook(ctx context.Context, name string) error {
	if err := model.ValidWebhookName(name); err != nil {
		return err
	}
	if leader := s.Secrets.Committer.Leader; !leader.Leading() {
		return leader.NotLeader()
	}
	if _, ok := s.Secrets.View().Webhook(name); !ok {
		return errNoWebhook(name)
	}
	if err := s.Delivery.Test(ctx, name); err != nil {
		return fmt.Errorf("%w: %s", model.ErrRejected, err.Error())
	}
	return nil
}

// Webhooks lists the webhooks. Only an operator sees their hosts and errors.
func (s *WebhookService) Webhooks(ctx context.Context) (api.WebhooksView, error) {
	if leader := s.Secrets.Committer.Leader; !leader.Leading() {
		return api.WebhooksView{}, leader.NotLeader()
	}
	out := api.WebhooksView{Version: api.ViewVersion, Webhooks: []api.WebhookView{}}
	pending := s.Delivery.Pending()
	for stored := range s.Secrets.View().Webhooks {
		view := api.WebhookView{
			Name: stored.Name, UpdatedAt: model.RFC3339(stored.UpdatedWall),
			Encrypted: !stored.Unencrypted(), Pending: pending[stored.Name],
		}
		if auth.CallerOf(ctx).Role == model.RoleOperator {
			if target, err := s.URL(stored.Name); err != nil {
				view.LastError = err.Error()
			} else {
				view.Host, view.LastError = target.Host, s.Delivery.LastError(stored.Name)
			}
		}
		out.Webhooks = append(out.Webhooks, view)
	}
	return out, nil
}

// URL decrypts the URL of a webhook. No RPC may return it.
func (s *WebhookService) URL(name string) (*url.URL, error) {
	stored, ok := s.Secrets.View().Webhook(name)
	if !ok {
		return nil, errNoWebhook(name)
	}
	if stored.Unencrypted() {
		return model.ParseWebhookURL(model.Secret(stored.Ciphertext))
	}
	keys, err := s.Secrets.loadKeys()
	if err != nil {
		return nil, err
	}
	target, err := keys.Decrypt(stored)
	if err != nil {
		return nil, err
	}
	return model.ParseWebhookURL(target)
}

func errNoWebhook(name string) error {
	return fmt.Errorf("%w: there is no webhook %s; create it with `hearth webhook set %s`",
		model.ErrNotFound, name, name)
}
