package scheduler

import (
	"reflect"

	"github.com/hearthd/hearth/model"
)

// SetID is a map key for an immutable set of workers. Sets with one ID are equal. Equal sets can have
// different IDs, but a View returns the same set for all work with the same exclusions.
type SetID struct {
	address any // keeps the set alive, so no other set gets its address
}

// IDOf returns the ID of a set in constant time. All empty sets have the zero ID.
func IDOf(set map[model.WorkerID]bool) SetID {
	if len(set) == 0 {
		return SetID{}
	}
	return SetID{reflect.ValueOf(set).UnsafePointer()}
}
