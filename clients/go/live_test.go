package kvs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

const deadline = time.Minute

var background = context.Background()

func eventually(t *testing.T, what string, isTrue func() bool) {
	t.Helper()
	for end := time.Now().Add(deadline); !isTrue(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("still not true: ", what)
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(line)
}

func (b *logBuffer) count(part string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Count(b.text.String(), part)
}

// mockNode sends the events that a test gives it, and heartbeats.
type mockNode struct {
	client *Client
	events chan event
	log    logBuffer
}

func newMockNode(t *testing.T, events ...event) *mockNode {
	node := &mockNode{events: make(chan event, 100)}
	server := httptest.NewServer(node)
	t.Cleanup(server.Close)
	node.client = must(New(Config{Servers: []string{server.URL}, Token: "t", Logger: slog.New(slog.NewTextHandler(&node.log, nil))}))
	t.Cleanup(node.client.Close)
	node.send(events...)
	return node
}

func (n *mockNode) send(events ...event) {
	for _, event := range events {
		n.events <- event
	}
}

func (n *mockNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Preference-Applied", "settle=10")
	for {
		select {
		case event := <-n.events:
			fmt.Fprintf(w, "event: %s\ndata: %s\n\n", event.name, event.data)
		case <-time.After(time.Second):
			fmt.Fprint(w, ":\n\n")
		case <-r.Context().Done():
			return
		}
		w.(http.Flusher).Flush()
	}
}

func TestTheCopyOfACallbackStandsStillUntilItReturns(t *testing.T) {
	node := newMockNode(t, put("a", 1), put("b", 1), caughtUp)
	calls, resume := make(chan *Live), make(chan struct{})
	live := must(node.client.Live(background, "shop", OnChange(func(config *Live, _ []string) { calls <- config; <-resume })))
	defer live.Close()
	node.send(put("a", 2), settled)
	pinned := <-calls
	node.send(put("a", 3), settled, put("a", 4), changeOf(OpDelete, "b", 4), put("c", 4), settled)
	eventually(t, "the copy goes on", func() bool { return valuesOf(live.Snapshot()) == "[a:4 c:4]" })
	a, _ := pinned.Get("a")
	if _, hasC := pinned.Get("c"); valuesOf(pinned.Snapshot()) != "[a:2 b:1]" || string(a.JSON) != "2" || hasC {
		t.Error("the callback sees ", valuesOf(pinned.Snapshot()))
	}
	close(resume)
	<-calls
	if got := valuesOf(pinned.Snapshot()); got != "[a:4 c:4]" {
		t.Error("afterwards, the copy of the callback has ", got)
	}
}

func TestAnEndedContextIsLoggedButACloseIsNot(t *testing.T) {
	withDeadline, cancel := context.WithTimeout(background, time.Hour)
	defer cancel()
	for level, parent := range map[string]context.Context{"WARN": withDeadline, "INFO": background, "": background} {
		node := newMockNode(t, put("a", 1), caughtUp)
		ctx, cancel := context.WithCancel(parent)
		live := must(node.client.Live(ctx, "shop"))
		if level == "" {
			live.Close()
		}
		cancel()
		live.Close()
		if lines := node.log.count("level=" + level); live.Err() != context.Canceled || lines != min(len(level), 1) {
			t.Errorf("%q: the error is %v, and the log has %d lines", level, live.Err(), lines)
		}
	}
}

func TestClosingLeavesNoGoroutines(t *testing.T) {
	node, folder := newMockNode(t, put("a", 1), caughtUp), t.TempDir()
	live := must(node.client.Live(background, "shop", CacheFile(filepath.Join(folder, "live")), OnChange(func(*Live, []string) {})))
	node = newMockNode(t, put("a", 1), caughtUp)
	bound := must(Bind[any](background, node.client, "shop", CacheFile(filepath.Join(folder, "bound"))))
	fake := must(Bind[any](background, NewFakeStore(nil), "shop"))
	live.Close()
	bound.Close()
	fake.Close()
	eventually(t, "all goroutines have ended", func() bool {
		stacks := make([]byte, 1<<20)
		all := string(stacks[:runtime.Stack(stacks, true)])
		return !strings.Contains(all, "created by kalzu.dev/kvs") && !strings.Contains(all, "persistConn")
	})
}

func TestTheCacheIsWrittenBeforeTheStartReturnsAndAgainAfterAFailure(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "folder")
	file := filepath.Join(folder, "cache")
	if err := os.WriteFile(folder, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	node := newMockNode(t, put("a", 1), caughtUp)
	live := must(node.client.Live(background, "shop/", CacheFile(file)))
	defer live.Close()
	live.view.cache.save()
	if count := node.log.count("cannot write the cache file"); count != 1 {
		t.Fatalf("two failures were logged %d times", count)
	}
	if err := os.Remove(folder); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the file is written", func() bool { return exists(file) })
}

func TestOnlyOneFinalSlashIsAccepted(t *testing.T) {
	store := NewFakeStore(map[string]any{"shop/a": 1})
	for prefix, want := range map[string]string{"shop/": "[a:1]", "/shop/": "[a:1]", "/": "[shop/a:1]", "": "[shop/a:1]"} {
		live := must(store.Live(background, prefix))
		if live.Close(); valuesOf(live.Snapshot()) != want {
			t.Errorf("%q: got %s, want %s", prefix, valuesOf(live.Snapshot()), want)
		}
	}
	for _, prefix := range []string{"shop//", "//", "//shop"} {
		if _, err := store.Live(background, prefix); problemOf(err).Code() != "key-malformed" {
			t.Errorf("%q: %v", prefix, err)
		}
	}
}

func TestDecodeIgnoresNullAndTakesANumberAsAString(t *testing.T) {
	for _, value := range []any{nil, map[string]any{"port": nil}, map[string]any{"port": nil, "timeout": "1s"}, []byte(`{"port":null}`)} {
		got := settings{Port: 80}
		if err := must(newEntry("a", value)).Decode(&got); err != nil || got.Port != 80 {
			t.Errorf("%v: got %v (%v)", value, got, err)
		}
	}
	number, text, port := Entry{Key: "a", JSON: []byte("1.10")}, "", 80
	if err := number.Decode(&text); err != nil || text != "1.10" || number.Decode(&port) == nil || port != 80 {
		t.Error(err, text, port)
	}
}

func TestTextIsDecodedButStillToldFromJSON(t *testing.T) {
	defaults := Defaults(map[string]any{"port": []byte("5432"), "timeout": "30s"})
	live := must(NewFakeStore(nil).Live(background, "shop", defaults))
	defer live.Close()
	var (
		text    string
		port    int
		timeout time.Duration
	)
	err := errors.Join(live.Decode("port", &text), live.Decode("port", &port), live.Decode("timeout", &timeout))
	if err != nil || text != "5432" || port != 5432 || timeout != 30*time.Second {
		t.Errorf("got %q, %d and %v (%v)", text, port, timeout, err)
	}
	if entry, _ := live.Get("port"); entry.Plain() != "5432" || entry.Decode(new(any)) == nil {
		t.Errorf("the plain value is %#v", entry.Plain())
	}
	if deletion := (Entry{Key: "a"}); deletion.Plain() != nil || deletion.Decode(&text) == nil {
		t.Error("an entry without a value was decoded")
	}
}

func TestABlockedCallbackIsLogged(t *testing.T) {
	node, release := newMockNode(t, put("a", 1), caughtUp), make(chan struct{})
	defer close(release)
	live := must(node.client.Live(background, "shop", OnChange(func(*Live, []string) { <-release })))
	defer live.Close()
	live.view.mu.Lock()
	live.view.callbackPatience = 0
	live.view.mu.Unlock()
	node.send(put("a", 2), settled)
	eventually(t, "a warning", func() bool { return node.log.count("callback has not returned") == 1 })
}

func TestTheZeroLiveIsAnEmptyCopy(t *testing.T) {
	var live Live
	defer live.Close()
	if _, exists := live.Get("a"); exists || len(live.Snapshot()) != 0 || !errors.Is(live.Decode("a", new(int)), ErrNotFound) {
		t.Error("it has a value")
	}
	if live.Err() != nil || live.Age() != math.MaxInt64 {
		t.Error(live.Err(), live.Age())
	}
}
