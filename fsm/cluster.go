package fsm

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/hearthd/hearth/fsm/codec"
	"github.com/hearthd/hearth/model"
	replogv1 "github.com/hearthd/hearth/proto/replog/v1"
)

const (
	// maxIDBytes bounds the ids of clusters, masters and workers.
	maxIDBytes = 128
	// maxSettingChanges bounds one SetSettings command, in which each change writes an audit line.
	maxSettingChanges = 256
	// maxSettingsBytes bounds the encoded settings, which must fit in a snapshot's header.
	maxSettingsBytes = MaxEntryBytes
)

// validID validates a node-generated ID. IDs are embedded in index keys, so they must not contain
// NUL or spaces.
func validID(what, id string) error {
	if id == "" || len(id) > maxIDBytes {
		return fmt.Errorf("%w: %s id: %d bytes, want 1 to %d", model.ErrInvalid, what, len(id), maxIDBytes)
	}
	for i := range len(id) {
		if id[i] <= ' ' || id[i] > '~' {
			return fmt.Errorf("%w: %s id %q: must be printable ASCII without spaces", model.ErrInvalid, what, id)
		}
	}
	return nil
}

func (t *tx) initCluster(c *replogv1.InitCluster) (Result, error) {
	id := codec.ClusterFromProto(c.GetCluster())
	if t.meta.cluster == id && !id.IsZero() {
		return Result{Repeated: true}, nil
	}
	if !t.meta.cluster.IsZero() {
		return Result{}, reject(model.RejectInitialised, "cluster is already initialized as %s", t.meta.cluster)
	}
	if err := validID("cluster", id.ID); err != nil {
		return Result{}, reject(model.RejectInvalid, "%v", err)
	}
	settings := model.DefaultSettings()
	if c.GetSettings() != nil {
		settings = codec.SettingsFromProto(c.GetSettings())
	}
	if err := t.validateSettings(&settings); err != nil {
		return Result{}, reject(model.RejectInvalid, "%v", err)
	}
	t.meta.cluster, t.meta.settings, t.meta.ticketKey = id, &settings, c.GetTicketKey()
	t.recountAllocated()
	t.changedOnce(ChangeCluster)
	t.changedOnce(ChangeSettings)
	return Result{}, nil
}

func (t *tx) registerMaster(c *replogv1.Command, p *replogv1.RegisterMaster) (Result, error) {
	m := codec.MasterFromProto(p.GetMaster())
	if err := validID("master", string(m.ID)); err != nil {
		return Result{}, reject(model.RejectInvalid, "%v", err)
	}
	for _, s := range []string{m.GRPCAddr, m.RaftAddr, m.SerfAddr, m.HTTPAddr, m.SparkAddr, m.Version} {
		if len(s) > model.MaxNameBytes {
			return Result{}, reject(model.RejectInvalid,
				"master %s: an address or the version has more than %d bytes", m.ID, model.MaxNameBytes)
		}
	}
	if err := model.ValidNodeName(m.Name); err != nil {
		return Result{}, reject(model.RejectInvalid, "master %s: %v", m.ID, err)
	}
	old, ok := t.masters.get([]byte(m.ID))
	if ok && old.Removed {
		return Result{}, reject(model.RejectMasterRemoved,
			"master %s was removed from the cluster; restart it with an empty data directory to rejoin", m.ID)
	}
	if n := len(m.Key); n != 0 && n != model.MasterKeyBytes {
		return Result{}, reject(model.RejectInvalid,
			"master %s: its key has %d bytes, want %d", m.ID, n, model.MasterKeyBytes)
	}
	if ok && old.Key != "" && m.Key != old.Key {
		if m.Key != "" {
			return Result{}, reject(model.RejectInvalid,
				"master %s: identity key does not match the registered key; another node may be using this ID", m.ID)
		}
		m.Key = old.Key
	}
	m.Removed = false
	if ok {
		m.ChangeIndex = old.ChangeIndex
		if *m == *old {
			return Result{Repeated: true}, nil
		}
	}
	m.ChangeIndex = t.index
	if ok {
		own, first := t.masters.edit([]byte(m.ID))
		*own = *m
		if first {
			t.changed(Change{Kind: ChangeMaster, Master: m.ID})
		}
	} else {
		t.masters.insert([]byte(m.ID), m)
		t.changed(Change{Kind: ChangeMaster, Master: m.ID})
	}
	t.auditLine(c, "register master", string(m.ID))
	return Result{}, nil
}

func (t *tx) removeMaster(c *replogv1.Command, p *replogv1.RemoveMaster) (Result, error) {
	old, ok := t.masters.get([]byte(p.GetId()))
	if !ok {
		return Result{}, reject(model.RejectUnknownMaster, "master %q is not registered", p.GetId())
	}
	if old.Removed {
		return Result{Repeated: true}, nil
	}
	own, first := t.masters.edit([]byte(p.GetId()))
	own.Removed, own.ChangeIndex = true, t.index
	if first {
		t.changed(Change{Kind: ChangeMaster, Master: own.ID})
	}
	t.auditLine(c, "remove master", p.GetId())
	return Result{}, nil
}

func (t *tx) setSettings(c *replogv1.Command, p *replogv1.SetSettings) error {
	if n := len(p.GetSettings()); n > maxSettingChanges {
		return reject(model.RejectTooMany, "%d settings in one command: the limit is %d", n, maxSettingChanges)
	}
	next := *t.meta.settings
	for _, s := range p.GetSettings() {
		if err := next.Set(s.GetName(), s.GetValue()); errors.Is(err, model.ErrUnknownSetting) {
			return reject(model.RejectUnknownSetting, "%v", err)
		} else if err != nil {
			return reject(model.RejectInvalid, "%v", err)
		}
	}
	if err := t.checkSettings(&next); err != nil {
		return err
	}
	if err := t.checkQueuesKept(&next); err != nil {
		return err
	}
	if err := t.checkSecretGroupsKept(&next); err != nil {
		return err
	}
	if next.Equal(*t.meta.settings) {
		return nil
	}
	before := t.meta.settings
	t.meta.settings = &next
	t.endSignInsOfFormerMembers(before)
	t.recountAllocated()
	if !next.Preempts() {
		t.resumeAll()
	}
	t.changedOnce(ChangeSettings)
	for _, s := range p.GetSettings() {
		t.auditLine(c, "set setting", model.TrimReason(s.GetName()+"="+s.GetValue()))
	}
	return nil
}

func (t *tx) checkSettings(s *model.Settings) error {
	if err := t.validateSettings(s); err != nil {
		return reject(model.RejectInvalid, "%v", err)
	}
	if n := proto.Size(codec.SettingsToProto(t.settingsToMeasure(*s))); n > maxSettingsBytes {
		return reject(model.RejectTooMany, "the settings would take %d bytes, and the limit is %d: list fewer users",
			n, maxSettingsBytes)
	}
	return nil
}
