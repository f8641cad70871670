package kvs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// script feeds events to a follower without a network.
type script struct {
	*follower
	t *testing.T
}

// noView is for a replica that the test reads itself.
type noView struct{}

func (noView) record(map[string]Entry, status) {}
func (noView) react()                          {}
func (noView) wait()                           {}
func (noView) isCurrent() bool                 { return false }
func (noView) condition() condition            { return condition{} }

func newScript(t *testing.T, events ...event) script {
	r := newReplica("shop", slog.New(slog.NewTextHandler(&logBuffer{}, nil)), 0)
	r.running, r.view, r.cache = context.Background(), noView{}, newCacheFile("", "shop", r.log)
	s := script{newFollower(r, &stream{}), t}
	s.collect(Change{Op: OpReset})
	s.feed(events...)
	return s
}

var (
	caughtUp  = event{name: "caught-up", data: []byte("{}")}
	behind    = event{name: "caught-up", data: []byte(`{"behind":true}`)}
	settled   = event{name: "settled", data: []byte(`{"whole":true}`)}
	lagging   = event{name: "settled", data: []byte(`{"whole":false}`)}
	cutOff    = event{name: "cut-off", data: []byte(`{"seconds":9}`)}
	inContact = event{name: "in-contact"}
	reset     = event{name: "reset"}
	heartbeat = event{}
)

// changeOf returns an event whose value is its order.
func changeOf(op Op, name string, order int) event {
	const format = `{"op":%q,"key":"shop/%s","uuid":"%[3]d","order":"%09[3]d","timestamp":%[3]d,"data":%[3]d}`
	return event{name: string(op), data: fmt.Appendf(nil, format, op, name, order)}
}

func put(name string, order int) event { return changeOf(OpPut, name, order) }

func (s script) feed(events ...event) {
	s.t.Helper()
	if _, err := s.stream.deliver(events, func(change Change, _ error) bool { return s.advance(change, nil) }); err != nil {
		s.t.Fatal(err)
	}
}

func (s script) expect(want string, events ...event) {
	s.t.Helper()
	s.feed(events...)
	if got := valuesOf(s.replica.entries); got != want {
		s.t.Fatalf("got %s, want %s", got, want)
	}
}

func valuesOf(entries map[string]Entry) string {
	values := map[string]string{}
	for name, entry := range entries {
		values[name] = string(entry.JSON)
	}
	return strings.TrimPrefix(fmt.Sprint(values), "map")
}

func TestChangesAreShownOnlyAtTheEndOfACommit(t *testing.T) {
	s := newScript(t)
	s.expect("[]", put("a", 1), heartbeat)
	s.expect("[a:1]", caughtUp)
	currentAt := s.replica.status.currentAt
	s.expect("[a:1]", put("a", 2), heartbeat, put("b", 2), heartbeat)
	s.expect("[a:2 b:2]", lagging, heartbeat)
	if s.replica.status.currentAt != currentAt || s.replica.err() != errLagging {
		t.Fatalf("a copy that lags has the status %v", s.replica.status)
	}
	s.expect("[b:2]", changeOf(OpDelete, "a", 3), settled)
	if s.replica.status.currentAt == currentAt || s.replica.err() != nil {
		t.Fatalf("a current copy has the status %v", s.replica.status)
	}
}

func TestAResetDiscardsWhatIsHeldBackAndWaitsForContact(t *testing.T) {
	s := newScript(t, put("a", 5), put("b", 5), caughtUp, put("c", 6))
	s.expect("[a:5 b:5]", reset, cutOff, put("a", 1), caughtUp, put("d", 2), inContact)
	s.expect("[a:1 d:2]", settled)
}

func TestAReloadTakesNothingBackAndRemovesWhatIsHidden(t *testing.T) {
	s := newScript(t, put("a", 5), put("hidden", 5), changeOf(OpDelete, "deleted", 5), caughtUp)
	s.reload()
	s.expect("[a:5 hidden:5]", put("a", 1), put("deleted", 1), behind)
	if time.Until(s.reloadAt) > reloadIntervalIfBehind {
		t.Fatal("the next reload is at ", s.reloadAt)
	}
	s.reload()
	s.expect("[a:5]", put("a", 5), caughtUp)
	s.reload()
	s.expect("[a:5 hidden:5]", put("a", 5), put("hidden", 5), caughtUp)
}

func TestNewRightsDuringALoadLeadToOneReload(t *testing.T) {
	s := newScript(t, put("a", 1), event{name: "rights", data: []byte("{}")}, caughtUp)
	if time.Until(s.reloadAt) > time.Second {
		t.Fatal("the first reload is at ", s.reloadAt)
	}
	s.reload()
	if s.feed(put("a", 1), caughtUp); time.Until(s.reloadAt) < reloadIntervalIfBehind {
		t.Fatal("the second reload is at ", s.reloadAt)
	}
}

func TestANodeThatWasCutOffGetsALimitedTimeToCatchUp(t *testing.T) {
	s := newScript(t)
	s.replica.entries["a"] = Entry{Key: "shop/a", Version: Version{Timestamp: 5}, JSON: []byte("5")}
	s.expect("[a:5]", cutOff, put("a", 1), caughtUp, inContact, heartbeat)
	s.contactAt = s.contactAt.Add(-catchUpTime)
	s.expect("[a:5]", cutOff, heartbeat, inContact, heartbeat)
	if s.replica.err() != errCatchingUp {
		t.Fatal(s.replica.err())
	}
	s.contactAt = s.contactAt.Add(-catchUpTime)
	s.expect("[a:1]", heartbeat)
}

func TestACopyHasTheNewestChangesOfTheLastCommitInAnyOrder(t *testing.T) {
	for seed := range uint64(200) {
		random, s := rand.New(rand.NewPCG(seed, 0)), newScript(t, caughtUp)
		newest, entries, shown := map[string]int{}, map[string]Entry{}, map[string]Entry{}
		for range 40 {
			name, order := fmt.Sprint(random.IntN(4)), 1+random.IntN(60)
			op, entry := OpPut, Entry{Key: name, JSON: fmt.Append(nil, order)}
			if order%3 == 0 {
				op, entry = OpDelete, Entry{}
			}
			if order > newest[name] {
				newest[name] = order
				setEntry(entries, name, entry)
			}
			s.expect(valuesOf(shown), changeOf(op, name, order), heartbeat)
			if random.IntN(3) == 0 {
				shown = maps.Clone(entries)
				s.expect(valuesOf(shown), settled)
			}
		}
	}
}

func TestALargeCopyRemembersTheOrderOfEveryEntry(t *testing.T) {
	s := newScript(t)
	for i := range 2*rememberedKeys + 1 {
		change := Change{Op: OpPut, Entry: Entry{Key: fmt.Sprint("shop/", i), JSON: []byte("2")}}
		s.stream.orders.isNew(change, "000000002")
		s.collect(change)
	}
	if s.feed(put("0", 1), caughtUp); string(s.replica.entries["0"].JSON) != "2" {
		t.Fatal("a value has gone back")
	}
}

func TestAPanicOfTheReaderShowsInTheError(t *testing.T) {
	s := newScript(t, caughtUp)
	// The stream of a script has no transport.
	if s.follow(context.Background()); !strings.Contains(fmt.Sprint(s.replica.err()), "panic") || !s.logged["panic"] {
		t.Fatal(s.replica.err())
	}
}

func TestAnOutageIsUnavailableButARefusalIsNot(t *testing.T) {
	s := newScript(t, caughtUp)
	for cause, isUnavailable := range map[error]bool{errSilent: true, &Problem{Status: 401}: false} {
		s.step(Change{}, cause)
		if err := s.replica.err(); !errors.Is(err, cause) || errors.Is(err, ErrUnavailable) != isUnavailable {
			t.Error(err)
		}
	}
}
