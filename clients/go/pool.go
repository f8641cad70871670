package kvs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
)

var errCertificateRefused = errors.New("the node refuses the client certificate, or requires one")

// pool has the connections for one set of certificates.
type pool struct {
	*http.Transport
	// Whether the last node that asked for a client certificate could not be given this one.
	isCertificateUnwanted atomic.Bool
}

// newPool uses HTTP/1.1. With HTTP/2, a retry would share the connection to the frozen node behind a load balancer.
func newPool(authorities *x509.CertPool, certificates []tls.Certificate) *pool {
	p := &pool{}
	choose := func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		// Like crypto/tls, this sends no certificate that the node would refuse, since a token may still be accepted.
		isUsable := len(certificates) > 0 && request.SupportsCertificate(&certificates[0]) == nil
		p.isCertificateUnwanted.Store(len(certificates) > 0 && !isUsable)
		if isUsable {
			return &certificates[0], nil
		}
		return &tls.Certificate{}, nil
	}
	p.Transport = &http.Transport{
		Proxy:               proxyFor,
		DialContext:         dial,
		TLSClientConfig:     &tls.Config{RootCAs: authorities, GetClientCertificate: choose},
		TLSHandshakeTimeout: firstPatience,
		MaxIdleConnsPerHost: 64,
		IdleConnTimeout:     30 * time.Second,
	}
	return p
}

// explainTLS adds the remedy to a failed handshake with a node.
func explainTLS(err error) error {
	if network, ok := errors.AsType[*net.OpError](err); ok && network.Op == "proxyconnect" {
		return err
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return fmt.Errorf("%w: %s", err, plainAdvice)
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return fmt.Errorf("%w; %s", err, authorityAdvice)
	}
	return explainAlert(err)
}

// explainAlert marks the TLS alerts with which a node refuses a client certificate. With TLS 1.3, they arrive only after the
// request was sent. The type of alerts is not exported, so only their text tells them apart.
func explainAlert(err error) error {
	if network, ok := errors.AsType[*net.OpError](err); ok && network.Op == "remote error" {
		// A decryption error is the alert for a wrong signature.
		if alert := network.Err.Error(); strings.Contains(alert, "certificate") || strings.Contains(alert, "error decrypting") {
			return fmt.Errorf("%w: %w", errCertificateRefused, err)
		}
	}
	return err
}
