package kvs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestTheDigestIsTheSameInAllLibraries(t *testing.T) {
	entries := map[string]Entry{}
	if got := digestOf(entries); got != "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855" {
		t.Error(got)
	}
	for i, key := range []string{"shop/é", "shop/a-b", "shop/a/b", "shop/a", "shop", "shop/B"} {
		version := Version{fmt.Sprint("00000000-0000-4000-8000-00000000000", i+1), 1767225600000 + int64(i)}
		entries[key] = Entry{Key: key, Version: version}
	}
	if got := digestOf(entries); got != "1aafb0e7248069afec8f775d09c8ae8b42a728cee2d94d50e5a1149fb99de2f9" {
		t.Error(got)
	}
}

func TestOnlyAReloadThatIsMergedHasADigest(t *testing.T) {
	hasDigest := func(s script) bool { return strings.Contains(fmt.Sprint(s.stream.preferences()), "digest=") }
	if hasDigest(newRestart(t, "settle, reload")) {
		t.Error("a start from the cache file has a digest")
	}
	s := newScript(t, put("a", 1), event{name: "caught-up", id: "cursor", data: []byte("{}")})
	if s.reload(); !hasDigest(s) {
		t.Error("a reload has no digest")
	}
	if s.feed(reset); hasDigest(s) {
		t.Error("a replacement has a digest")
	}
}

func TestASkippedListingKeepsTheValuesAndRenewsTheirOrders(t *testing.T) {
	s := newScript(t, put("a", 5), put("b", 5), caughtUp)
	for range 2 {
		s.stream.orders.recent, s.stream.orders.earlier = map[string]string{}, s.stream.orders.recent
		s.reload()
		s.expect("[a:5 b:5]", event{name: "unchanged"}, caughtUp)
	}
	s.expect("[a:5 b:6]", put("a", 4), put("b", 6), settled)
}

func TestCopiesThatLoadTogetherReloadApart(t *testing.T) {
	var pauses []time.Duration
	for range 100 {
		pauses = append(pauses, time.Until(newScript(t, put("a", 1), caughtUp).reloadAt).Round(time.Minute))
	}
	if first, last := slices.Min(pauses), slices.Max(pauses); first < 5*time.Minute || last > 10*time.Minute || last-first < 3*time.Minute {
		t.Fatal("the pauses range from", first, "to", last)
	}
}
