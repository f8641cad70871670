package kvs

import (
	"errors"
	"testing"
)

func TestALiveCopyRefusesOnlyASnapshotWithItsPresentVersions(t *testing.T) {
	store := NewFakeStore(map[string]any{"shop/a": 1, "shop/b": 1})
	live := must(store.Live(background, "shop", Defaults(map[string]int{"b": 0})))
	defer live.Close()
	for name, change := range map[string]func() error{
		"the same value again":     func() error { return store.Put("shop/a", 1) },
		"a new key":                func() error { return store.Put("shop/c", 1) },
		"a delete above a default": func() error { return store.Delete("shop/b") },
	} {
		snapshot := live.Snapshot()
		live.Refuse(snapshot)
		// The value of the prefix itself is no part of the copy.
		if err := store.Put("shop", name); err != nil || !live.view.condition().isRefused || live.Err() != nil {
			t.Fatal("the refusal does not last until ", name, err)
		}
		err := change()
		if live.Refuse(snapshot); err != nil || live.view.condition().isRefused {
			t.Fatal("the refusal outlasts ", name, err)
		}
	}
	new(Live).Refuse(nil)
}

func TestOnlyTheEndOfABindingHidesItsInvalidContent(t *testing.T) {
	node := newMockNode(t, put("port", 1), caughtUp, changeOf(OpDelete, "port", 2), settled, cutOff)
	config := must(Bind[settings](background, node.client, "shop", Defaults(settings{Port: 1})))
	node.send(put("pools", 3), settled)
	eventually(t, "the error shows the content", func() bool {
		return config.err() == errCutOff && errors.Is(config.Err(), ErrInvalidConfig)
	})
	if config.Close(); errors.Is(config.Err(), ErrInvalidConfig) {
		t.Fatal(config.Err())
	}
}
