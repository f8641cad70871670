package kvs

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

// newRestart returns a copy whose cache file has a:5, once a node has responded with the applied preferences.
func newRestart(t *testing.T, applied string) script {
	s := newScript(t)
	entry := Entry{Key: "shop/a", Version: Version{Timestamp: 5}, JSON: []byte("5")}
	s.replica.restore(content{map[string]Entry{"a": entry}, time.Now(), "saved"})
	s.status, s.stream.cursor, s.stream.reloadFrom = s.replica.status, FromStart, "saved"
	s.connect(applied)
	return s
}

func (s script) connect(applied string) { s.stream.begin(http.Header{"Preference-Applied": {applied}}) }

func resetFor(cause string) event {
	return event{name: "reset", data: fmt.Appendf(nil, `{"cause":%q}`, cause)}
}

func TestOnlyAContinuousLoadProvesThatTheLastKeyWasDeleted(t *testing.T) {
	purged, lost := resetFor("purged"), resetFor("lost")
	for name, test := range map[string]struct {
		applied  string
		events   []event
		isProven bool
	}{
		"a reload":                {"settle, reload", []event{caughtUp}, true},
		"a purge":                 {"settle", []event{purged, caughtUp}, true},
		"no reload":               {"settle", []event{caughtUp}, false},
		"no cause":                {"settle, reload", []event{reset, caughtUp}, false},
		"a purge after a loss":    {"settle", []event{lost, purged, caughtUp}, false},
		"a purge and a slow node": {"settle", []event{purged, behind}, false},
	} {
		s := newRestart(t, test.applied)
		if s.expect("[]", test.events...); s.status.isEmptied == test.isProven {
			t.Error(name)
		}
	}
}

func TestAContinuousLoadWithAnOlderValueWaitsForContact(t *testing.T) {
	s := newRestart(t, "settle, reload")
	s.expect("[a:5]", cutOff, put("a", 1), caughtUp)
	s.expect("[a:6]", put("a", 6), settled)
}

func TestChangesApplyOnTopOfTheFileUntilANodeHasAllItsWrites(t *testing.T) {
	s := newRestart(t, "settle, reload")
	if s.expect("[a:5]", put("a", 1), put("deleted", 1), put("b", 6), behind); s.stream.cursor != "saved" {
		t.Fatal("the stream continues from ", s.stream.cursor)
	}
	s.expect("[a:5 b:6]", changeOf(OpDelete, "a", 2), put("b", 6), changeOf(OpDelete, "c", 7), settled)
	s.reload()
	s.connect("settle, reload")
	s.expect("[a:5 b:6]", put("deleted", 1), put("b", 6), behind)
	s.expect("[a:5 b:6]", put("c", 3), settled)
	s.reload()
	s.connect("settle, reload")
	if s.expect("[b:6 revealed:1]", put("b", 6), put("revealed", 1), caughtUp); time.Until(s.reloadAt) <= reloadIntervalIfBehind {
		t.Fatal("the next reload is at ", s.reloadAt)
	}
}

var lacks4To5 = event{name: "caught-up", data: []byte(`{"behind":true,"lacks":[4,5]}`)}

func TestAReloadHidesAllButTheWritesThatItsNodeMayLack(t *testing.T) {
	s := newScript(t, put("a", 3), put("b", 4), put("c", 5), put("d", 6), caughtUp, put("e", 5), put("f", 6))
	s.reload()
	s.expect("[b:4 c:5 e:5]", lacks4To5)
	s.reload()
	s.expect("[a:3 b:4 c:5 e:5]", put("a", 3), lacks4To5)
}

func TestPermissionsApplyOnTopOfTheFileButNoDeletedKeyReturns(t *testing.T) {
	s := newRestart(t, "settle, reload")
	s.feed(put("deleted", 1), lacks4To5)
	s.expect("[a:5]", changeOf(OpDelete, "later", 7), settled)
	for _, name := range []string{"b", "c", "b"} {
		s.reload()
		s.connect("settle, reload")
		s.feed(put("deleted", 1), put("later", 6), put(name, 1), lacks4To5)
		s.expect("[a:5 "+name+":1]", settled)
	}
}
