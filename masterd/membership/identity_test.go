package membership

import (
	"errors"
	"testing"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/test/support/fliptest"
)

func TestIdentity_ConcurrentPromises(t *testing.T) {
	id, err := OpenIdentity(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer id.Close()
	seenByBoth := id.Promised()
	if err := id.SwapPromise(seenByBoth, Promise{From: "master-a", Cluster: NewCluster()}); err != nil {
		t.Fatal(err)
	}
	err = id.SwapPromise(seenByBoth, Promise{From: "master-b", Cluster: NewCluster()})
	if got := id.Promised().From; !errors.Is(err, errPromiseChanged) || got != "master-a" {
		t.Errorf("second promise: error %v, promised to %s; want errPromiseChanged and master-a", err, got)
	}
}

// The promise is in identity.json only until the cluster is bootstrapped.
func TestMasterDataDir_ByteFlipsInPromise(t *testing.T) {
	dir := t.TempDir()
	id, err := OpenIdentity(dir)
	if err != nil {
		t.Fatal(err)
	}
	p := Promise{From: "master-0", Cluster: NewCluster(), Members: []model.MasterID{"master-0", id.ID()}}
	if err := errors.Join(id.SwapPromise(nil, p), id.Close()); err != nil {
		t.Fatal(err)
	}
	open := func(string) error {
		_, err := OpenIdentity(dir)
		return err
	}
	if err := fliptest.Run(dir, fliptest.Rules{"identity.json": fliptest.Rejected(ErrInvalidIdentity.Error(), open)}); err != nil {
		t.Error(err)
	}
}
