package kvs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"regexp"
	"strings"
	"time"
)

// Config has the settings of a [Client]. An empty field is taken from the environment variable that its comment names,
// or else from the files url, token and ca.crt in KVS_SECRET_DIR, which is /var/run/kvs by default, or else from
// KVS_SECRET_URL, KVS_SECRET_TOKEN and KVS_SECRET_CA. All files are read again before each attempt of a request.
// The token of the Secret is sent only to the addresses that it came with.
type Config struct {
	// Servers are addresses of one cluster, such as "db1:8080" or "https://db1" (KVS_SERVER). One without a scheme
	// uses TLS, except on loopback.
	Servers []string
	// Token authenticates the client (KVS_TOKEN).
	Token string
	// TokenFile is a file with the token (KVS_TOKEN_FILE).
	TokenFile string
	// CA is a PEM file with the authorities to trust instead of those of the system (KVS_CA).
	CA string
	// Cert is a PEM file with a client certificate and its key (KVS_CERT).
	Cert string
	// Timeout limits a request with all of its retries. The default is 30 seconds.
	Timeout time.Duration
	// Logger gets warnings. The default is [slog.Default].
	Logger *slog.Logger
}

// baseURLs parses addresses that are separated by commas.
func baseURLs(list string) (urls []string, err error) {
	// What precedes an "@" may be a password, and may have commas itself.
	if at := strings.LastIndexByte(list, '@'); at >= 0 {
		return nil, invalidAddress("…" + list[at:])
	}
	for _, server := range strings.Split(list, ",") {
		base, err := baseURL(strings.TrimSpace(server))
		if err != nil {
			return nil, err
		}
		urls = append(urls, base)
	}
	return urls, nil
}

func baseURL(server string) (string, error) {
	text := server
	if !strings.Contains(server, "://") {
		text = "http://" + server
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || strings.ContainsAny(text, "?#") || strings.HasPrefix(server, "unix:") ||
		(u.Scheme != "http" && u.Scheme != "https") {
		return "", invalidAddress(server)
	}
	if text != server && u.Port() == "" {
		u.Host = net.JoinHostPort(u.Hostname(), "8080")
	}
	// A node can refuse plain HTTP only after the token has crossed the network.
	if text != server && !strings.EqualFold(u.Hostname(), "localhost") && !net.ParseIP(u.Hostname()).IsLoopback() {
		u.Scheme = "https"
	}
	return strings.TrimRight(u.String(), "/"), nil
}

func invalidAddress(server string) error {
	return fmt.Errorf("%q is not an address such as db1:8080 or https://db1", server)
}

// lineBreaks separate addresses as a comma does.
var lineBreaks = regexp.MustCompile(`,?\s*\n\s*`)

func parseServers(text string) ([]string, error) {
	text = lineBreaks.ReplaceAllString(text, ",")
	for _, server := range strings.Split(text, ",") {
		// The beginning of a half-written `https://db` would pass for the name of a host.
		if server = strings.TrimSpace(server); strings.HasPrefix("http://", server) || strings.HasPrefix("https://", server) {
			return nil, errors.New("has no complete address")
		}
	}
	urls, err := baseURLs(text)
	if err != nil {
		return nil, fmt.Errorf("is invalid: %w", err)
	}
	return urls, nil
}

func parseAuthorities(text string) (*x509.CertPool, error) {
	return addAuthorities(x509.NewCertPool(), text)
}

func parseAuthoritiesBesideSystem(text string) (*x509.CertPool, error) {
	system, err := x509.SystemCertPool()
	if err != nil {
		return parseAuthorities(text)
	}
	return addAuthorities(system, text)
}

func addAuthorities(pool *x509.CertPool, text string) (*x509.CertPool, error) {
	if isCutShort(text) || !pool.AppendCertsFromPEM([]byte(text)) {
		return nil, errors.New("has no certificate in PEM, or a damaged one")
	}
	return pool, nil
}

func parseCertificate(text string) ([]tls.Certificate, error) {
	pair, err := tls.X509KeyPair([]byte(text), []byte(text))
	if err == nil && isCutShort(text) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil && (strings.Contains(text, "BEGIN ENCRYPTED PRIVATE KEY") || strings.Contains(text, "Proc-Type: 4,ENCRYPTED")) {
		return nil, errors.New("has a key with a passphrase, which is not supported; decrypt the key with `openssl pkey`")
	}
	if err != nil {
		return nil, fmt.Errorf("needs a certificate and its key in PEM: %w", err)
	}
	return []tls.Certificate{pair}, nil
}

// isCutShort reports whether a PEM text ends within a block, which the parser would skip.
func isCutShort(text string) bool {
	return strings.LastIndex(text, "-----BEGIN") > strings.LastIndex(text, "-----END")
}

func parseToken(text string) (string, error) {
	switch {
	case text == "":
		return "", errors.New("is empty")
	case !isVisibleASCII(text):
		return "", errors.New("has characters other than visible ASCII, such as line breaks or spaces")
	}
	return text, nil
}

func isVisibleASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < '!' || r > '~' })
}
