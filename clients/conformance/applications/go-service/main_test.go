package main

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"kalzu.dev/kvs"
)

func TestTheServiceFollowsValidSettings(t *testing.T) {
	store := kvs.NewFakeStore(map[string]any{"shop/db": map[string]string{"user": "ann", "password": "1"}})
	service, err := newService(context.Background(), store)
	if err != nil {
		t.Fatal(err)
	}
	defer service.config.Close()
	for _, step := range []struct {
		change map[string]any
		want   string
	}{
		{nil, `{"current":true,"login":"ann:1","timeout":"1s"}`},
		{map[string]any{"shop/timeout": "30s", "shop/db/password": "2"}, `{"current":true,"login":"ann:2","timeout":"30s"}`},
		{map[string]any{"shop/timeout": "-1s", "shop/db/password": "3"}, `{"current":false,"login":"ann:2","timeout":"30s"}`},
	} {
		if err := store.Update(step.change); err != nil {
			t.Fatal(err)
		}
		response := httptest.NewRecorder()
		service.ServeHTTP(response, httptest.NewRequest("GET", "/", nil))
		if got := strings.TrimSpace(response.Body.String()); got != step.want {
			t.Errorf("got %s, want %s", got, step.want)
		}
	}
}
