// A web service whose settings are the keys below "shop". Its argument is the address to listen on.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"kalzu.dev/kvs"
)

type Settings struct {
	Timeout time.Duration
	DB      struct{ User, Password string }
}

func (s *Settings) Validate() error {
	if s.Timeout <= 0 {
		return errors.New("timeout must be positive")
	}
	return nil
}

// service responds with its settings, where a real one would use them.
type service struct{ config *kvs.Bound[Settings] }

func newService(ctx context.Context, source kvs.Source) (service, error) {
	config, err := kvs.Bind[Settings](ctx, source, "shop",
		kvs.Defaults(Settings{Timeout: time.Second}),
		kvs.OnValue(func(s *Settings) { log.Print("connecting as ", s.DB.User) }))
	return service{config}, err
}

func (s service) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	// The user and the password belong together, since they come from one value.
	settings := s.config.Value()
	json.NewEncoder(w).Encode(map[string]any{
		"login":   settings.DB.User + ":" + settings.DB.Password,
		"timeout": settings.Timeout.String(),
		"current": s.config.Err() == nil,
	})
}

func main() {
	if err := run(os.Args[1]); !errors.Is(err, http.ErrServerClosed) {
		log.Fatal(err)
	}
}

func run(address string) error {
	client, err := kvs.New(kvs.Config{})
	if err != nil {
		return err
	}
	defer client.Close()
	start, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	service, err := newService(start, client)
	cancel()
	if err != nil {
		return err
	}
	defer service.config.Close()
	server := &http.Server{Addr: address, Handler: service}
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	context.AfterFunc(terminated, func() { server.Close() })
	return server.ListenAndServe()
}
