package kvs

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
)

// Proxies commonly allow 8 KiB for a header.
const maxSessionBytes = 6000

// session has the Kvs-Session headers of the last responses. Each covers what its request had sent, so there are as many
// as there were concurrent requests.
type session struct {
	mu     sync.Mutex
	tokens []string
}

func (s *session) get() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.tokens)
}

func (s *session) replace(sent, received []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isCovered := func(token string) bool { return slices.Contains(sent, token) || slices.Contains(received, token) }
	s.tokens = append(slices.DeleteFunc(s.tokens, isCovered), received...)
}

func splitSession(headers ...string) []string {
	return strings.Fields(strings.ReplaceAll(strings.Join(headers, ","), ",", " "))
}

func (t *transport) updateSession(sent []string, header http.Header) {
	received, lost := splitSession(header.Values("Kvs-Session")...), header.Get("Kvs-Session-Lost")
	if lost != "" {
		t.log.Warn("kvs: members were removed with writes that this client has seen", "members", lost)
	}
	if len(received) > 0 || lost != "" {
		t.session.replace(sent, received)
	}
}

// sessionFor returns the tokens of the session, which the node merges until they fit into one header.
func (t *transport) sessionFor(ctx context.Context, node int) ([]string, error) {
	tokens := t.session.get()
	for len(tokens) > 1 && len(strings.Join(tokens, ",")) > maxSessionBytes {
		count := 2
		for count < len(tokens) && len(strings.Join(tokens[:count+1], ",")) <= maxSessionBytes {
			count++
		}
		response, err := t.exchange(ctx, node, request{method: http.MethodGet, path: "/health"}, tokens[:count], nil)
		if err != nil {
			return nil, err
		}
		merged := splitSession(response.Header.Values("Kvs-Session")...)
		if len(merged) != 1 {
			return nil, &Problem{Status: http.StatusServiceUnavailable, Detail: "the node cannot merge sessions yet"}
		}
		tokens = append(merged, tokens[count:]...)
	}
	return tokens, nil
}
