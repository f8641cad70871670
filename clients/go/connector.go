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

const defaultServer = "http://127.0.0.1:8080"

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

// withholdsToken reports whether there is a token that is not for this node. The scheme does not count, since a node gets plain HTTP
// only if the Secret allows that.
func (c *connection) withholdsToken(node int) bool {
	isSame := func(recipient string) bool { return withTLS(recipient) == withTLS(c.url(node)) }
	return c.token != "" && c.recipients != nil && !slices.ContainsFunc(c.recipients, isSame)
}

// withTLS returns the address with the scheme https.
func withTLS(url string) string { return withScheme("https", url) }

func withScheme(scheme, url string) string {
	_, rest, _ := strings.Cut(url, "://")
	return scheme + "://" + rest
}

// url tolerates that the list has become shorter since the caller chose the node.
func (c *connection) url(node int) string { return c.urls[node%len(c.urls)] }

// connector turns the settings of a client into a connection.
type connector struct {
	current atomic.Pointer[connection]

	// The servers that the program or KVS_SERVER names, or nil.
	named []string
	// Whether each of the named servers was written with a scheme.
	hasScheme []bool
	// Whether the token is that of the Secret, although the servers are named.
	limitsToken bool

	mu sync.Mutex
	// The addresses that the Secret came with: its own, or else those in KVS_SERVER, or else nil.
	addresses setting[[]string]
	token     setting[string]
	ca        setting[*x509.CertPool]
	cert      setting[[]tls.Certificate]
}

func newConnector(config Config) (*connector, error) {
	c := &connector{
		addresses: setting[[]string]{name: "address", parse: parseServers},
		token:     setting[string]{name: "token", parse: parseToken},
		ca:        setting[*x509.CertPool]{name: "certificate authority", parse: parseAuthorities},
		cert:      setting[[]tls.Certificate]{name: "client certificate", parse: parseCertificate},
	}
	secret, cert := findSecret(), cmp.Or(config.Cert, os.Getenv("KVS_CERT"))
	err := cmp.Or(
		c.openServers(config, secret),
		c.openAuthorities(config, secret),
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
	variable := os.Getenv("KVS_SERVER")
	if list := cmp.Or(strings.Join(config.Servers, ","), variable); list != "" {
		if c.named, err = baseURLs(list); err != nil {
			return err
		}
		for server := range strings.SplitSeq(list, ",") {
			c.hasScheme = append(c.hasScheme, strings.Contains(server, "://"))
		}
	}
	if variable != "" {
		// An invalid list has no addresses.
		urls, _ := baseURLs(variable)
		c.addresses.value = append([]string{}, urls...)
	}
	return c.addresses.open("", secret, "url")
}

func (c *connector) openAuthorities(config Config, secret *secret) error {
	file := cmp.Or(config.CA, os.Getenv("KVS_CA"))
	// A server that is named apart from the Secret may have a public certificate.
	if file == "" && c.named != nil {
		c.ca.parse = parseAuthoritiesBesideSystem
	}
	return c.ca.open(file, secret, "ca.crt")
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
	c.limitsToken = c.named != nil
	return c.token.open("", secret, "token")
}

// urls returns the servers to use. A named one gets TLS if the Secret has it so, which keeps the token from going out in clear.
// One without a scheme also follows the Secret to plain HTTP.
func (c *connector) urls() []string {
	if c.named == nil && c.addresses.value == nil {
		return []string{defaultServer}
	} else if c.named == nil {
		return c.addresses.value
	}
	urls := slices.Clone(c.named)
	for i, url := range urls {
		if slices.Contains(c.addresses.value, withTLS(url)) {
			urls[i] = withTLS(url)
		} else if plain := withScheme("http", url); !c.hasScheme[i] && slices.Contains(c.addresses.value, plain) {
			urls[i] = plain
		}
	}
	return urls
}

// reload reads all files again, and reports whether the servers have changed.
func (c *connector) reload(log *slog.Logger) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The address comes first: if the Secret changes in between, a new address still gets its authority and token.
	hasNewAddresses, isNewCA, isNewCert := c.addresses.reload(log), c.ca.reload(log), c.cert.reload(log)
	isNewToken, last := c.token.reload(log), c.current.Load()
	hasMoved := hasNewAddresses && !slices.Equal(c.urls(), last.urls)
	if hasMoved || isNewCA || isNewCert {
		c.publish(newPool(c.ca.value, c.cert.value))
		// Requests and streams that are under way keep their connections.
		last.http.CloseIdleConnections()
	} else if isNewToken || hasNewAddresses {
		c.publish(last.http)
	}
	return hasMoved
}

func (c *connector) publish(pool *pool) {
	next := &connection{urls: c.urls(), token: c.token.value, isTokenFromVariable: c.token.isFromVariable, http: pool}
	if c.limitsToken {
		next.recipients = c.addresses.value
	}
	c.current.Store(next)
}
