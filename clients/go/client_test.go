package kvs

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestSchemeAndPortAreOptional(t *testing.T) {
	for given, want := range map[string]string{
		"db1": "http://db1:8080", "db1:80/kvs/": "http://db1:80/kvs", "[::1]": "http://[::1]:8080", "https://db1": "https://db1",
	} {
		if got, err := baseURL(given); got != want {
			t.Errorf("%s: got %q (%v), want %q", given, got, err, want)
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
