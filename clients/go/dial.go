package kvs

import (
	"cmp"
	"context"
	"net"
	"time"
)

const (
	// Enough for a resolver to get past several silent name servers.
	maxLookup = time.Minute
	// How long an address has before the next one is tried beside it (RFC 8305).
	headStart = 300 * time.Millisecond
)

// dial gives an unreachable node a few seconds, but does not count the lookup of its name, as the timeout of a [net.Dialer] would.
// A dial outlasts the attempt that has started it, and net/http hands its connection to a later attempt.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	lookup, cancel := context.WithTimeout(ctx, maxLookup)
	defer cancel()
	found, err := net.DefaultResolver.LookupIPAddr(lookup, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	var addresses []string
	for _, ip := range found {
		addresses = append(addresses, net.JoinHostPort(ip.String(), port))
	}
	return dialFirst(ctx, network, addresses)
}

// dialFirst returns the first connection to any of the addresses, or the first error.
func dialFirst(ctx context.Context, network string, addresses []string) (_ net.Conn, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	connections, failures, decided := make(chan net.Conn), make(chan error, len(addresses)), make(chan struct{})
	defer close(decided)
	attempt := func(address string) {
		connection, err := (&net.Dialer{Timeout: firstPatience}).DialContext(ctx, network, address)
		if err != nil {
			failures <- err
			return
		}
		select {
		case connections <- connection:
		case <-decided:
			connection.Close()
		}
	}
	for started, failed := 0, 0; failed < len(addresses); {
		var turn <-chan time.Time
		if started < len(addresses) {
			go attempt(addresses[started])
			started, turn = started+1, time.After(headStart)
		}
		select {
		case connection := <-connections:
			return connection, nil
		case failure := <-failures:
			failed, err = failed+1, cmp.Or(err, failure)
		case <-turn:
		}
	}
	return nil, cmp.Or[error](err, &net.AddrError{Err: "the name has no address"})
}
