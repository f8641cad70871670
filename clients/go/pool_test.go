package kvs

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestTheNextAddressOfANameIsTriedAfterARefusal(t *testing.T) {
	open := must(net.Listen("tcp", "127.0.0.1:0"))
	defer open.Close()
	// The local port of a connection refuses others, and no server can take it while the connection lasts.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	holder := must(dialer.Dial("tcp", open.Addr().String()))
	defer holder.Close()
	closed := holder.LocalAddr().String()
	connection := must(dialFirst(background, "tcp", []string{closed, open.Addr().String()}))
	defer connection.Close()
	if connection.RemoteAddr().String() != open.Addr().String() {
		t.Error("connected to ", connection.RemoteAddr())
	}
	if _, err := dialFirst(background, "tcp", []string{closed}); err == nil {
		t.Error("connected to a closed port")
	}
}

func TestAWriteWhoseCertificateIsRefusedHasAKnownOutcome(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS, server.Config.ErrorLog = &tls.Config{ClientAuth: tls.RequireAnyClientCert}, log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	client := must(New(Config{Servers: []string{server.URL}, Token: "t", Timeout: 2 * time.Second}))
	defer client.Close()
	trusted := server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	client.transport.connector.publish(newPool(trusted, nil))
	if _, err := client.Put(background, "a", 1, IfAbsent()); !errors.Is(err, errCertificateRefused) || !errors.Is(err, ErrUnavailable) {
		t.Fatal(err)
	}
}
