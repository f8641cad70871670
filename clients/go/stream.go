package kvs

import (
	"cmp"
	"context"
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
)

var (
	errSilent = errors.New("the node sends no heartbeats")
	errCutOff = errors.New("the node reaches no other member")
	errStale  = errors.New("the node is an edge that is not in sync with its hub")

	errInvalidEvent = errors.New("invalid event")
	// A copy treats this like the response of another server, since the next address may lead to a suitable node.
	errNoSettling = &Problem{Status: http.StatusOK, Detail: "the stream lacks Preference-Applied: settle, so the node is too old " +
		"or a proxy removes headers; upgrade the nodes to 0.5 or later, or let the proxy pass the headers Prefer and Preference-Applied"}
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
	// When the keys at an edge last followed its hub, or zero while they do.
	staleAt time.Time
	orders  orders

	// The preferences of a live copy. During a reload, reloadFrom is the cursor that it had before.
	isForCopy, isStrict bool
	reloadFrom          string
	digest              func() string
	// Whether the last change on this connection preceded the end of a commit.
	isSettled bool
	// Whether the node could not prove at the last caught-up that its batches are whole.
	isUnproven bool
	load       load
	// The roll calls of the last event, until the follower takes them.
	calls []string
	// The last time that a node has told, and when that arrived. Both are zero before the first.
	nodeTime, nodeTimeAt time.Time
}

func newStream(t *transport, prefix, cursor string) (*stream, error) {
	path, err := keyPath(withoutFinalSlash(prefix), "/_changes")
	node, _ := t.nodes.current()
	return &stream{transport: t, path: path, cursor: cursor, node: node, needsSession: cursor == FromStart}, err
}

// now returns the time by which values expire. It continues that of the node, since the clock of this machine may be wrong.
func (s *stream) now() time.Time {
	if s.nodeTime.IsZero() {
		return time.Now()
	}
	return s.nodeTime.Add(time.Since(s.nodeTimeAt))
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
	if s.begin(response.Header) && !yield(Change{Op: OpReset}, nil) {
		return nil
	}
	var parser parser
	for chunk, began := make([]byte, 32<<10), time.Now(); s.cutOffAt.IsZero() || time.Since(began) < cutOffTurn; {
		watchdog.Reset(maxSilence)
		size, err := response.Body.Read(chunk)
		watchdog.Stop()
		if isWanted, err := s.deliver(parser.feed(chunk[:size]), yield); !isWanted {
			return err
		}
		if err != nil {
			return fmt.Errorf("the stream from %s has ended: %w", s.transport.connector.current.Load().url(s.node), err)
		}
	}
	return errCutOff
}

// deliver yields the events of one read from the network, and reports whether the stream goes on.
func (s *stream) deliver(events []event, yield func(Change, error) bool) (bool, error) {
	for _, event := range events {
		change, err := s.decode(event)
		if err != nil {
			return false, fmt.Errorf("%w: %w", errInvalidEvent, err)
		}
		s.cursor = cmp.Or(event.id, s.cursor)
		change.Cursor = s.cursor
		if !yield(change, nil) {
			return false, nil
		}
	}
	return true, nil
}

func (s *stream) preferences() (all []string) {
	if s.isForCopy {
		all = append(all, "settle=10", "instance")
	}
	if s.isStrict {
		all = append(all, "handling=strict")
	}
	if s.cursor == FromStart && s.reloadFrom != "" {
		all = append(all, "reload="+s.reloadFrom)
		if digest := s.digest(); digest != "" {
			all = append(all, "digest="+digest)
		}
	}
	return all
}

func isApplied(header http.Header, preference string) bool {
	for applied := range strings.SplitSeq(strings.Join(header.Values("Preference-Applied"), ","), ",") {
		if name, _, _ := strings.Cut(applied, "="); strings.EqualFold(strings.TrimSpace(name), preference) {
			return true
		}
	}
	return false
}

// begin notes whether the node applies a reload. It reports whether that has turned into a reset.
func (s *stream) begin(header http.Header) (isReset bool) {
	s.isSettled = false
	if s.cursor != FromStart {
		return false
	}
	if s.load = (load{isReload: isApplied(header, "reload")}); !s.load.isReload {
		isReset, s.orders = s.reloadFrom != "", orders{}
	}
	return isReset
}

func (s *stream) open(ctx context.Context) (response *http.Response, err error) {
	r := request{method: http.MethodGet, path: s.path, query: url.Values{"values": {"true"}}}
	r.header = map[string]string{"Accept": "text/event-stream", "Kvs-Heartbeat": "2"}
	r.header["Prefer"] = strings.Join(s.preferences(), ", ")
	if s.cursor == FromStart {
		r.query.Set("after", FromStart)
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
		return nil, s.transport.errorFor(s.node, response)
	}
	if s.isForCopy && !isApplied(response.Header, "settle") {
		response.Body.Close()
		return nil, errNoSettling
	}
	s.cutOffAt, s.staleAt = time.Time{}, time.Time{}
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
