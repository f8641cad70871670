package kvs

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Config has the settings of a [Client]. An empty field is taken from the environment variable that its comment names,
// or else from the files url, token and ca.crt in KVS_SECRET_DIR, which is /var/run/kvs by default.
type Config struct {
	// Servers are addresses of one cluster, such as "db1:8080" or "https://db1" (KVS_SERVER).
	Servers []string
	// Token authenticates the client (KVS_TOKEN).
	Token string
	// TokenFile has the token, and is read again for each request (KVS_TOKEN_FILE).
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

func (c Config) withDefaults() (Config, error) {
	c.Timeout = cmp.Or(c.Timeout, 30*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	c.CA = cmp.Or(c.CA, os.Getenv("KVS_CA"), mounted("ca.crt"))
	c.Cert = cmp.Or(c.Cert, os.Getenv("KVS_CERT"))
	if c.Token == "" && c.TokenFile == "" {
		c.Token, c.TokenFile = os.Getenv("KVS_TOKEN"), os.Getenv("KVS_TOKEN_FILE")
	}
	if c.Cert == "" {
		c.TokenFile = cmp.Or(c.TokenFile, mounted("token"))
	}
	list := cmp.Or(strings.Join(c.Servers, ","), os.Getenv("KVS_SERVER"))
	if file := mounted("url"); list == "" && file != "" {
		text, err := readText(file)
		if err != nil {
			return c, err
		}
		list = string(text)
	}
	c.Servers = nil
	for _, server := range strings.Split(cmp.Or(list, "127.0.0.1"), ",") {
		base, err := baseURL(strings.TrimSpace(server))
		if err != nil {
			return c, err
		}
		c.Servers = append(c.Servers, base)
	}
	return c, nil
}

// mounted returns the path of an entry of the mounted Secret, or "" if there is none.
func mounted(name string) string {
	path := filepath.Join(cmp.Or(os.Getenv("KVS_SECRET_DIR"), "/var/run/kvs"), name)
	if _, err := os.Stat(path); err != nil {
		return ""
	}
	return path
}

func baseURL(server string) (string, error) {
	text := server
	if !strings.Contains(server, "://") {
		text = "http://" + server
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || strings.ContainsAny(text, "?#@") || strings.HasPrefix(server, "unix:") ||
		(u.Scheme != "http" && u.Scheme != "https") {
		return "", fmt.Errorf("%q is not an address such as db1:8080 or https://db1", server)
	}
	if text != server && u.Port() == "" {
		u.Host = net.JoinHostPort(u.Hostname(), "8080")
	}
	return strings.TrimRight(u.String(), "/"), nil
}

func (c Config) tls() (*tls.Config, error) {
	config := &tls.Config{}
	if c.CA != "" {
		pem, err := readText(c.CA)
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s has no certificate in PEM", c.CA)
		}
	}
	if c.Cert != "" {
		pem, err := readText(c.Cert)
		if err != nil {
			return nil, err
		}
		pair, err := tls.X509KeyPair(pem, pem)
		if err != nil {
			return nil, fmt.Errorf("%s needs a certificate and its key in PEM: %w", c.Cert, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// readText omits the byte order mark and the white space that editors add.
func readText(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	return bytes.TrimSpace(bytes.TrimPrefix(text, []byte("\ufeff"))), err
}

// tokenSource returns a function for the current token. While its file is being replaced, that is the last one.
func (c Config) tokenSource() (func() string, error) {
	if c.Token != "" || c.TokenFile == "" {
		token := strings.TrimSpace(c.Token)
		if !isVisibleASCII(token) {
			return nil, errors.New("the token has characters other than visible ASCII")
		}
		return func() string { return token }, nil
	}
	var mu sync.Mutex
	var isFailing bool
	last, err := readToken(c.TokenFile)
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		token, err := readToken(c.TokenFile)
		if err == nil {
			last = token
		} else if !isFailing {
			c.Logger.Warn("kvs: using the last token", "error", err)
		}
		isFailing = err != nil
		return last
	}, err
}

func readToken(path string) (string, error) {
	text, err := readText(path)
	switch {
	case err != nil:
		return "", fmt.Errorf("cannot read the token: %w", err)
	case len(text) == 0:
		return "", fmt.Errorf("the token file %s is empty", path)
	case !isVisibleASCII(string(text)):
		return "", fmt.Errorf("the token file %s has characters other than visible ASCII", path)
	}
	return string(text), nil
}

func isVisibleASCII(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < '!' || r > '~' })
}
