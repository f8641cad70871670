package kvs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// connection has what requests are sent with. It is replaced as a whole when a file changes.
type connection struct {
	urls  []string
	token string
	// Whether the token is that of KVS_SECRET_TOKEN.
	isTokenFromVariable bool
	// The addresses that the token of the Secret came with, or nil if every server gets the token.
	recipients []string
	http       *pool
}

// withholdsToken reports whether there is a token that is not for this node.
func (c *connection) withholdsToken(node int) bool {
	return c.token != "" && c.recipients != nil && !slices.Contains(c.recipients, c.url(node))
}

// url tolerates that the list has become shorter since the caller chose the node.
func (c *connection) url(node int) string { return c.urls[node%len(c.urls)] }

// connector turns the settings of a client into a connection.
type connector struct {
	current atomic.Pointer[connection]

	mu         sync.Mutex
	servers    setting[[]string]
	token      setting[string]
	recipients setting[[]string]
	ca         setting[*x509.CertPool]
	cert       setting[[]tls.Certificate]
}

func newConnector(config Config) (*connector, error) {
	c := &connector{
		servers:    setting[[]string]{name: "address", parse: parseServers},
		token:      setting[string]{name: "token", parse: parseToken},
		recipients: setting[[]string]{name: "address", parse: parseServers},
		ca:         setting[*x509.CertPool]{name: "certificate authority", parse: parseAuthorities},
		cert:       setting[[]tls.Certificate]{name: "client certificate", parse: parseCertificate},
	}
	secret, cert := findSecret(), cmp.Or(config.Cert, os.Getenv("KVS_CERT"))
	err := cmp.Or(
		c.openServers(config, secret),
		c.ca.open(cmp.Or(config.CA, os.Getenv("KVS_CA")), secret, "ca.crt"),
		c.cert.open(cert, nil, ""),
		c.openToken(config, secret, cert != ""),
	)
	if err != nil {
		return nil, err
	}
	c.publish(newPool(c.ca.value, c.cert.value))
	return c, nil
}

func (c *connector) openServers(config Config, secret *secret) (err error) {
	list := cmp.Or(strings.Join(config.Servers, ","), os.Getenv("KVS_SERVER"))
	if c.servers.value, err = baseURLs(cmp.Or(list, "127.0.0.1")); list != "" {
		return err
	}
	return c.servers.open("", secret, "url")
}

func (c *connector) openToken(config Config, secret *secret, hasCert bool) error {
	text, file := config.Token, config.TokenFile
	if text == "" && file == "" {
		text, file = os.Getenv("KVS_TOKEN"), os.Getenv("KVS_TOKEN_FILE")
	}
	if text != "" {
		if c.token.value = strings.TrimSpace(text); !isVisibleASCII(c.token.value) {
			return errors.New("the token has characters other than visible ASCII, such as line breaks or spaces")
		}
		return nil
	}
	if hasCert || file != "" {
		return c.token.open(file, nil, "")
	}
	return cmp.Or(c.token.open("", secret, "token"), c.openRecipients(config, secret))
}

// openRecipients limits the token of the Secret to the addresses in the Secret, or else to those in KVS_SERVER.
func (c *connector) openRecipients(config Config, secret *secret) error {
	if list := os.Getenv("KVS_SERVER"); list != "" {
		// An invalid list has no addresses.
		urls, _ := baseURLs(list)
		c.recipients.value = append([]string{}, urls...)
	} else if strings.Join(config.Servers, ",") == "" {
		return nil
	}
	return c.recipients.open("", secret, "url")
}

// reload reads all files again, and reports whether the addresses have changed.
func (c *connector) reload(log *slog.Logger) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The address comes first: if the Secret changes in between, a new address still gets its authority and token.
	hasMoved, isNewCA, isNewCert := c.servers.reload(log), c.ca.reload(log), c.cert.reload(log)
	isNewToken, hasNewRecipients, pool := c.token.reload(log), c.recipients.reload(log), c.current.Load().http
	if hasMoved || isNewCA || isNewCert {
		c.publish(newPool(c.ca.value, c.cert.value))
		// Requests and streams that are under way keep their connections.
		pool.CloseIdleConnections()
	} else if isNewToken || hasNewRecipients {
		c.publish(pool)
	}
	return hasMoved
}

func (c *connector) publish(pool *pool) {
	c.current.Store(&connection{c.servers.value, c.token.value, c.token.isFromVariable, c.recipients.value, pool})
}
