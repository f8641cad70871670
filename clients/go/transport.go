package kvs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// A node that takes longer for a read counts as frozen. The time doubles with each such attempt.
	firstPatience = 3 * time.Second

	tokenAdvice = "the token in KVS_SECRET_TOKEN is never renewed, so mount the Secret at /var/run/kvs"

	withheldAdvice = "the Secret's token was not sent, since it came with another address; if both are of one store, " +
		"use that address, or name the token in KVS_TOKEN_FILE or KVS_TOKEN"

	certificateAdvice = "the node does not accept the authority or the key type of the client certificate"

	plainAdvice = "the server does not use TLS; if it is a node of 0.5 or allows plain HTTP, begin its address with http://"

	authorityAdvice = "name the file of its CA in KVS_CA (on a node, `kvs ca` prints the store's CA)"
)

// How long a node that is cut off is used before another one is tried.
var cutOffTurn = paced(5 * time.Second)

// effect decides whether a request can be repeated if its response is lost.
type effect int

const (
	reads effect = iota
	idempotent
	once
)

type request struct {
	method, path string
	query        url.Values
	header       map[string]string
	body         []byte
	effect       effect
}

// transport sends each request to a node that can serve it.
type transport struct {
	connector *connector
	timeout   time.Duration
	log       *slog.Logger
	nodes     nodes
	session   session
}

func newTransport(config Config) (*transport, error) {
	connector, err := newConnector(config)
	if err != nil {
		return nil, err
	}
	return &transport{
		connector: connector,
		timeout:   cmp.Or(config.Timeout, 30*time.Second),
		log:       cmp.Or(config.Logger, slog.Default()),
		nodes:     nodes{count: func() int { return len(connector.current.Load().urls) }},
	}, nil
}

// reload applies changed files. This precedes each attempt instead of following a failure, since a write in plain HTTP to
// a port with TLS fails in a way that leaves its outcome unknown.
func (t *transport) reload() {
	if t.connector.reload(t.log) {
		node, _ := t.nodes.current()
		t.nodes.move(node, 0)
	}
}

// call repeats a request as long as that is safe and can help, and decodes the response into result.
func (t *transport) call(ctx context.Context, r request, result any) error {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	patience, refusals, mayBeApplied := firstPatience, map[int]bool{}, false
	var cause error
	for failures := 1; ; failures++ {
		t.reload()
		node, err := t.choose(ctx, r, patience)
		isSent := false
		if err == nil {
			isSent, err = t.attempt(ctx, node, r, patience, result)
		}
		if err == nil || errors.Is(err, ErrUnacknowledged) {
			return err
		}
		if mayBeApplied && r.method == http.MethodDelete && errors.Is(err, ErrNotFound) {
			return nil
		}
		// The reason that one node gives is more useful than the silence of another.
		if hasReason(err) || !hasReason(cause) {
			cause = err
		}
		remedy := remedyFor(err)
		if (remedy == anyNode || remedy == otherNode || isMisrouted(err)) && !errors.Is(err, context.Canceled) {
			t.nodes.move(node, node+1)
		}
		// A page or a redirect may have replaced the response to a write that was applied.
		if isMisrouted(err) && (!isSent || problemOf(err).Status >= http.StatusBadRequest) {
			remedy = otherNode
		}
		if isSent && !isRefusal(err) {
			mayBeApplied = true
			// A frozen node executes the write when it resumes, and would undo what followed the repetition.
			if r.effect == once || isTimeout(err) {
				break
			}
		}
		if isTimeout(err) {
			patience = min(2*patience, t.timeout)
		}
		if remedy == otherNode {
			refusals[node] = true
		}
		isRefusedByAll := len(refusals) >= t.nodes.count()
		if isRefusedByAll && problemOf(err).Code() == "session-invalid" {
			t.log.Warn("kvs: the servers have another store than before; starting a new session")
			t.session.replace(t.session.get(), nil)
			clear(refusals)
		} else if isRefusedByAll || remedy == giveUp {
			if mayBeApplied {
				// The refusal is not wrapped, since it would suggest that nothing was written.
				return fmt.Errorf("%w: %v", ErrOutcomeUnknown, err)
			}
			return fmt.Errorf("kvs: %s %s: %w", r.method, r.path, err)
		}
		if !sleep(ctx, backoff(failures, t.nodes.count(), err)) {
			break
		}
	}
	if ended := ctx.Err(); ended != nil && !errors.Is(cause, ended) {
		cause = fmt.Errorf("%w (%w)", cause, ended)
	}
	if mayBeApplied {
		return fmt.Errorf("%w: %w", ErrOutcomeUnknown, cause)
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, cause)
}

// attempt also reports whether a write may have reached the node.
func (t *transport) attempt(ctx context.Context, node int, r request, patience time.Duration, result any) (bool, error) {
	brief, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	session, err := t.sessionFor(brief, node)
	if err != nil {
		return false, err
	}
	if r.effect == reads {
		_, err = t.exchange(brief, node, r, session, result)
		return false, err
	}
	var isSent atomic.Bool
	trace := &httptrace.ClientTrace{
		GetConn: func(string) { isSent.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { isSent.Store(true) },
	}
	_, err = t.exchange(httptrace.WithClientTrace(ctx, trace), node, r, session, result)
	return isSent.Load(), err
}

// choose returns the node for a request. A write cannot be taken back from a frozen node, and a read can tie the session
// to one that is cut off.
func (t *transport) choose(ctx context.Context, r request, patience time.Duration) (int, error) {
	node, heardAt := t.nodes.current()
	if heardAt.IsZero() && t.nodes.count() > 1 || r.effect != reads && time.Since(heardAt) > time.Second {
		brief, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		_, err := t.exchange(brief, node, request{method: http.MethodGet, path: "/livez"}, nil, nil)
		// A proxy may refuse this route, which shows nothing.
		if err != nil && remedyFor(err) != giveUp {
			return node, err
		}
	}
	if others := t.nodes.candidates(); others != nil {
		if other, ok := t.findInContact(ctx, others); ok {
			t.nodes.move(node, other)
		}
		t.nodes.searched()
	}
	if current, _ := t.nodes.current(); current != node {
		return t.choose(ctx, r, patience)
	}
	return node, nil
}

// findInContact returns the first node that reaches other members and has what the session has seen.
func (t *transport) findInContact(ctx context.Context, nodes []int) (int, bool) {
	// An empty batch waits for the session, and needs no permission.
	probe := request{method: http.MethodPost, path: "/kv/_batch", body: []byte(`{"items":[]}`)}
	for _, node := range nodes {
		brief, cancel := context.WithTimeout(ctx, time.Second)
		response, err := t.exchange(brief, node, probe, t.session.get(), nil)
		cancel()
		if err == nil && response.Header.Get("Kvs-Cut-Off") == "" {
			return node, true
		}
	}
	return 0, false
}

// exchange sends a request once, and reads the whole response.
func (t *transport) exchange(ctx context.Context, node int, r request, session []string, result any) (*http.Response, error) {
	response, err := t.open(ctx, node, r, session)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	t.nodes.heard(node, response.Header.Get("Kvs-Cut-Off") != "")
	t.updateSession(session, response.Header)
	if response.StatusCode >= http.StatusMultipleChoices {
		return nil, t.errorFor(node, response)
	}
	body, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return nil, err
	case response.StatusCode == http.StatusAccepted:
		return nil, fmt.Errorf("%w (nodes that have it: %s)", ErrUnacknowledged, response.Header.Get("Kvs-Acks"))
	case result != nil && json.Unmarshal(body, result) != nil,
		r.method == http.MethodDelete && len(body) > 0 && !json.Valid(body):
		return nil, &Problem{Status: response.StatusCode, Detail: describeUnexpected(response, body)}
	}
	return response, nil
}

// open follows no redirects, so that the token gets to no other server.
func (t *transport) open(ctx context.Context, node int, r request, session []string) (*http.Response, error) {
	connection := t.connector.current.Load()
	out, err := http.NewRequestWithContext(ctx, r.method, connection.url(node)+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	out.URL.RawQuery = r.query.Encode()
	for name, value := range r.header {
		if strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }) {
			return nil, malformed("header", fmt.Sprintf("%s must be printable ASCII, not %q", name, value))
		} else if value != "" {
			out.Header.Set(name, value)
		}
	}
	if connection.token != "" && !connection.withholdsToken(node) {
		out.Header.Set("Authorization", "Bearer "+connection.token)
	}
	if len(session) > 0 {
		out.Header.Set("Kvs-Session", strings.Join(session, ","))
	}
	// Another node may have what this one lacks. For a write, this would also shorten the wait for acknowledgements.
	if r.effect == reads {
		out.Header.Set("Prefer", strings.TrimSuffix("wait=1, "+r.header["Prefer"], ", "))
	}
	response, err := connection.http.RoundTrip(out)
	if err != nil {
		return nil, fmt.Errorf("no response from %s%s: %w", connection.url(node), throughProxy(out), explainTLS(err))
	}
	return response, nil
}

func (t *transport) errorFor(node int, response *http.Response) error {
	err, connection := readProblem(response), t.connector.current.Load()
	problem := problemOf(err)
	if problem.Type == "" {
		problem.Detail += throughProxy(response.Request)
	}
	if response.StatusCode == http.StatusUnauthorized && connection.withholdsToken(node) {
		problem.Detail += "; " + withheldAdvice
	} else if response.StatusCode == http.StatusUnauthorized && connection.isTokenFromVariable {
		problem.Detail += "; " + tokenAdvice
	}
	if response.StatusCode == http.StatusUnauthorized && connection.http.isCertificateUnwanted.Load() {
		problem.Detail += "; " + certificateAdvice
	}
	return err
}
