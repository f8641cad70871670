package kvs

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"time"
)

// remedy is what can help after a failed attempt.
type remedy int

const (
	giveUp    remedy = iota
	wait             // The same node will accept the request later.
	anyNode          // Another node may serve the request, or this one later.
	otherNode        // This node will keep refusing the request.
)

func remedyFor(err error) remedy {
	problem := problemOf(err)
	switch code, status := problem.Code(), problem.Status; {
	case needsTLSSettings(err), status == http.StatusInternalServerError,
		code == "session-invalid", code == "read-only", code == "disk-full":
		return otherNode
	case status == http.StatusTooManyRequests, code == "contended":
		return wait
	case status == 0, status > http.StatusNotImplemented, code == "too-slow", code == "body-broke-off":
		return anyNode
	}
	return giveUp
}

// needsTLSSettings reports whether the client does not trust the node, or the node refuses plain HTTP.
func needsTLSSettings(err error) bool {
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return isUntrusted || problemOf(err).Code() == "tls-required"
}

// isRefusal reports whether the error proves that the request was not executed. A 503 from a proxy does not.
func isRefusal(err error) bool {
	problem := problemOf(err)
	return problem.Status != 0 && (problem.Status < 500 || problem.Status > 500 && problem.Type != "") ||
		errors.Is(err, errCertificateRefused)
}

// isMisrouted reports whether another server has responded in place of a node, such as an ingress without its route.
func isMisrouted(err error) bool {
	problem := problemOf(err)
	status := problem.Status
	return problem.Type == "" &&
		(status == http.StatusOK || status/100 == 3 || status == http.StatusNotFound || status == http.StatusMethodNotAllowed)
}

// hasReason reports whether a server has said why the request failed.
func hasReason(err error) bool {
	return problemOf(err).Status != 0 || errors.Is(err, errCertificateRefused)
}

func isTimeout(err error) bool {
	network, ok := errors.AsType[net.Error](err)
	return ok && network.Timeout() || problemOf(err).Status == http.StatusGatewayTimeout
}

// backoff returns the pause after so many failures in a row. There is none until each server has been tried.
func backoff(failures, servers int, err error) time.Duration {
	if failures%servers != 0 && remedyFor(err) != wait {
		return 0
	}
	limit := paced(50*time.Millisecond) << min(failures/servers, 6)
	// Clients that have lost the same node must not come back in step.
	return problemOf(err).retryAfter + limit/2 + rand.N(limit/2)
}

// sleep reports whether the context is still alive afterwards.
func sleep(ctx context.Context, pause time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(pause):
	}
	return ctx.Err() == nil
}
