package kvs

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSchemeAndPortAreOptional(t *testing.T) {
	for given, want := range map[string]string{
		"db1": "https://db1:8080", "db1:80/kvs/": "https://db1:80/kvs", "https://db1": "https://db1", "http://db1": "http://db1",
		"[::1]": "http://[::1]:8080", "LocalHost:1": "http://LocalHost:1", "127.9.0.1": "http://127.9.0.1:8080",
		"10.0.0.1": "https://10.0.0.1:8080", "localhost.test": "https://localhost.test:8080", "127.0.0.1.test": "https://127.0.0.1.test:8080",
	} {
		if got, err := baseURL(given); got != want {
			t.Errorf("%s: got %q (%v), want %q", given, got, err, want)
		}
	}
}

func TestAnInvalidAddressIsShownWithoutItsPassword(t *testing.T) {
	for _, server := range []string{"ftp://ann:secret@db", "ann:secret,secret@db", "db1,http://ann:p@secret#@db"} {
		if _, err := baseURLs(server); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v", server, err)
		}
	}
}

func TestAWriteThatIsCanceledOnItsWayHasAnUnknownOutcome(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			cancel()
			<-r.Context().Done()
		}
	}))
	defer server.Close()
	client, err := New(Config{Servers: []string{server.URL}, Token: "t"})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Delete(ctx, "a"); !errors.Is(err, ErrOutcomeUnknown) || !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}

func TestACallbackCanCloseItsCopy(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("Preference-Applied", "settle=10")
		w.Write([]byte("event: caught-up\ndata: {}\n\nevent: put\n" +
			`data: {"op":"put","key":"a/b","uuid":"u","order":"1","data":1}` + "\n\nevent: settled\ndata: {}\n\n"))
	}))
	defer server.Close()
	client, err := New(Config{Servers: []string{server.URL}, Token: "t"})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	closed := make(chan struct{})
	onChange := OnChange(func(config *Live, _ []string) { config.Close(); close(closed) })
	if _, err := client.Live(context.Background(), "a", onChange); err != nil {
		t.Fatal(err)
	}
	<-closed
}
