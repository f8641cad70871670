package kvs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	// The time of three heartbeats.
	maxSilence = 6 * time.Second
	// A stream remembers the order of at least so many keys, and at most twice as many.
	rememberedKeys = 50_000
)

var (
	errSilent = errors.New("the node sends no heartbeats")
	errCutOff = errors.New("the node reaches no other member")
)

// stream follows the changes of a prefix from node to node.
type stream struct {
	transport    *transport
	path, cursor string
	node         int
	needsSession bool
	hasSearched  bool
	// The node's last contact with another member, or zero while it has contact.
	cutOffAt time.Time
	// The order of the newest change of each key. After a change of nodes, older ones may follow.
	recent, earlier map[string]string
}

func newStream(t *transport, prefix, cursor string) (*stream, error) {
	path, err := keyPath(prefix, "/_changes")
	node, _ := t.nodes.current()
	return &stream{transport: t, path: path, cursor: cursor, node: node, needsSession: cursor == FromStart}, err
}

// follow yields each change, an empty change for other signs of life, and an error for each failed connection.
func (s *stream) follow(ctx context.Context) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		for failures := 1; ; failures++ {
			s.transport.reload()
			began := time.Now()
			err := s.read(ctx, yield)
			if err == nil || ctx.Err() != nil || !yield(Change{}, err) {
				return
			}
			if time.Since(began) > cutOffTurn {
				failures = 1
			}
			if problemOf(err).Code() == "session-invalid" {
				s.needsSession = false
			}
			servers := s.transport.nodes.count()
			s.node = (s.node + 1) % servers
			if !sleep(ctx, backoff(failures, servers, err)) {
				return
			}
		}
	}
}

// read yields the events of one connection. It returns nil if the consumer has stopped.
func (s *stream) read(ctx context.Context, yield func(Change, error) bool) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(maxSilence, func() { cancel(errSilent) })
	defer watchdog.Stop()
	response, err := s.open(ctx)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var parser parser
	for chunk, began := make([]byte, 32<<10), time.Now(); s.cutOffAt.IsZero() || time.Since(began) < cutOffTurn; {
		watchdog.Reset(maxSilence)
		size, err := response.Body.Read(chunk)
		watchdog.Stop()
		for _, event := range parser.feed(chunk[:size]) {
			change, err := s.decode(event)
			if err != nil {
				return fmt.Errorf("invalid event: %w", err)
			}
			s.cursor = cmp.Or(event.id, s.cursor)
			change.Cursor = s.cursor
			if !yield(change, nil) {
				return nil
			}
		}
		if err != nil {
			return fmt.Errorf("the stream from %s has ended: %w", s.transport.connector.current.Load().url(s.node), err)
		}
	}
	return errCutOff
}

func (s *stream) open(ctx context.Context) (response *http.Response, err error) {
	r := request{method: http.MethodGet, path: s.path, query: url.Values{"values": {"true"}}}
	r.header = map[string]string{"Accept": "text/event-stream", "Kvs-Heartbeat": "2"}
	if s.cursor == FromStart {
		r.query.Set("after", FromStart)
		s.recent, s.earlier = nil, nil
	} else {
		r.header["Last-Event-ID"] = s.cursor
	}
	var session []string
	if s.needsSession {
		if session, err = s.transport.sessionFor(ctx, s.node); err != nil {
			return nil, err
		}
	}
	if response, err = s.transport.open(ctx, s.node, r, session); err != nil {
		return nil, err
	}
	if !strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		defer response.Body.Close()
		return nil, s.transport.errorFor(response)
	}
	s.cutOffAt = time.Time{}
	if header := response.Header.Get("Kvs-Cut-Off"); header != "" {
		s.cutOffAt = time.Now().Add(-seconds(header))
		if s.cursor == FromStart && !s.hasSearched {
			s.hasSearched = true
			if other, ok := s.transport.findInContact(ctx, s.transport.nodes.others(s.node)); ok {
				response.Body.Close()
				s.node = other
				return s.open(ctx)
			}
		}
	}
	return response, nil
}

func (s *stream) decode(e event) (Change, error) {
	var data struct {
		Change
		Order   string
		Seconds uint32
	}
	switch op := Op(e.name); op {
	case OpPut, OpDelete, OpExpire:
		if err := json.Unmarshal(e.data, &data); err != nil || !s.isNew(data.Change, data.Order) {
			return Change{}, err
		}
		// JSON with a carriage return arrives as bytes.
		if data.ContentType == jsonType {
			data.JSON, data.Blob = data.Bytes, Blob{}
		}
		return data.Change, nil
	case OpReset:
		s.recent, s.earlier = nil, nil
		return Change{Op: op}, nil
	case OpCaughtUp:
		s.needsSession = false
		return Change{Op: op}, nil
	case opMetadata:
		return Change{Op: op}, nil
	case "cut-off":
		err := json.Unmarshal(e.data, &data)
		s.cutOffAt = time.Now().Add(-time.Duration(data.Seconds) * time.Second)
		return Change{}, err
	case "in-contact":
		s.cutOffAt = time.Time{}
	}
	return Change{}, nil
}

func (s *stream) isNew(change Change, order string) bool {
	// An expiry has the order of its put, and follows it.
	if change.Op == OpExpire {
		order += "+"
	}
	if order <= cmp.Or(s.recent[change.Key], s.earlier[change.Key]) {
		return false
	}
	if s.recent == nil || len(s.recent) >= rememberedKeys {
		s.recent, s.earlier = map[string]string{}, s.recent
	}
	s.recent[change.Key] = order
	return true
}
