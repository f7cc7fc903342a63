package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"go.etcd.io/bbolt"
)

// Constants of bbolt's file format, version 2. Its integers are in native byte order.
const (
	pageHeaderSize   = 16 // id (8), type (2), element count (2), overflow pages (4)
	elementSize      = 16
	bucketHeaderSize = 16 // root page (8), sequence (8)
	branchPage       = 1
	leafPage         = 2
	bucketElement    = 1
)

// checkPages verifies the B+tree structure of a bbolt file before it is opened for writing.
//
// With NoFreelistSync, both bbolt.Open and Tx.Check walk the tree in a goroutine of their own, where
// a corrupt page crashes the process. This walk runs in the caller's goroutine. It panics on an
// offset that is out of range, and the caller recovers from that.
func checkPages(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if info, err := file.Stat(); err != nil || info.Size() == 0 {
		return err
	}
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }() // read-only
	return db.View(func(tx *bbolt.Tx) error {
		size := uint64(db.Info().PageSize)
		w := pageWalker{file: file, pageSize: size, seen: make([]bool, uint64(tx.Size())/size)}
		return w.checkPage(uint64(tx.Cursor().Bucket().Root()), nil, nil)
	})
}

type pageWalker struct {
	file     *os.File
	pageSize uint64
	seen     []bool // by page id
}

// checkPage checks the subtree at id, whose keys must start at first and stay below limit. A nil
// key is no bound.
func (w *pageWalker) checkPage(id uint64, first, limit []byte) error {
	var header [pageHeaderSize]byte
	if id >= uint64(len(w.seen)) {
		return fmt.Errorf("page %d is beyond the end of the database", id)
	}
	if _, err := w.file.ReadAt(header[:], int64(id*w.pageSize)); err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	if binary.NativeEndian.Uint64(header[:]) != id {
		return fmt.Errorf("page %d has an invalid header", id)
	}
	count := 1 + uint64(binary.NativeEndian.Uint32(header[12:]))
	for i := id; i < id+count; i++ {
		if w.seen[i] {
			return fmt.Errorf("page %d is referenced twice", i)
		}
		w.seen[i] = true
	}
	page := make([]byte, count*w.pageSize)
	if _, err := w.file.ReadAt(page, int64(id*w.pageSize)); err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	return w.checkElements(page, first, limit)
}

func (w *pageWalker) checkElements(page, first, limit []byte) error {
	kind, count := binary.NativeEndian.Uint16(page[8:]), int(binary.NativeEndian.Uint16(page[10:]))
	validBranch := kind == branchPage && count > 0
	if kind != leafPage && !validBranch {
		return fmt.Errorf("invalid page of type %d with %d elements", kind, count)
	}
	// Backwards, so that each key is the limit for the element before it.
	for i := count - 1; i >= 0; i-- {
		element := page[pageHeaderSize+i*elementSize:]
		field := func(n int) uint32 { return binary.NativeEndian.Uint32(element[4*n:]) }
		var key []byte
		var err error
		if kind == branchPage { // key offset, key size, child page
			key = element[field(0):][:field(1)]
			err = w.checkPage(binary.NativeEndian.Uint64(element[8:]), key, limit)
		} else { // flags, key offset, key size, value size
			data := element[field(1):]
			key = data[:field(2)]
			if value := data[len(key):][:field(3)]; field(0)&bucketElement != 0 {
				err = w.checkBucket(value)
			}
		}
		if err != nil {
			return err
		}
		pastLimit := limit != nil && bytes.Compare(key, limit) >= 0
		wrongFirst := i == 0 && first != nil && !bytes.Equal(key, first)
		if len(key) == 0 || pastLimit || wrongFirst {
			return errors.New("database keys are out of order")
		}
		limit = key
	}
	return nil
}

func (w *pageWalker) checkBucket(value []byte) error {
	if root := binary.NativeEndian.Uint64(value[:bucketHeaderSize:len(value)]); root != 0 {
		return w.checkPage(root, nil, nil)
	}
	return w.checkElements(value[bucketHeaderSize:len(value):len(value)], nil, nil) // an inline bucket
}
