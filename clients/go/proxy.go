package kvs

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
)

// proxyFor returns the proxy of a request, or nil.
func proxyFor(request *http.Request) (*url.URL, error) {
	if err := checkProxy(request.URL, os.Getenv); err != nil {
		return nil, err
	}
	return http.ProxyFromEnvironment(request)
}

// throughProxy returns the words that name the proxy of a request without its credentials, or "" if it has none.
func throughProxy(request *http.Request) string {
	proxy, err := proxyFor(request)
	if proxy == nil || err != nil {
		return ""
	}
	return " through the proxy " + proxy.Scheme + "://" + proxy.Host
}

// checkProxy fails if a request would use an invalid variable. For net/http, that means either no proxy, or one whose name is
// a part of the credentials.
func checkProxy(server *url.URL, getenv func(string) string) error {
	name := strings.ToUpper(server.Scheme) + "_PROXY"
	if getenv(name) == "" {
		name = strings.ToLower(name)
	}
	if proxy := getenv(name); proxy == "" || isValidProxy(proxy) || isExempt(server, cmp.Or(getenv("NO_PROXY"), getenv("no_proxy"))) {
		return nil
	}
	return fmt.Errorf("%s is not an address such as http://proxy:3128; percent-encode special characters in its password", name)
}

func isValidProxy(text string) bool {
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	_, err = strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16)
	// An "@" after the host shows that a character of the password has ended the address early.
	return err == nil && u.Host != "" && !strings.Contains(u.Path+u.RawQuery+u.Fragment, "@")
}

// isExempt repeats the rules of net/http for NO_PROXY, which it does not apply to a variable that it cannot parse.
func isExempt(server *url.URL, noProxy string) bool {
	host, port := strings.ToLower(server.Hostname()), cmp.Or(server.Port(), map[string]string{"http": "80", "https": "443"}[server.Scheme])
	return host == "localhost" || net.ParseIP(host).IsLoopback() ||
		slices.ContainsFunc(strings.Split(strings.ToLower(noProxy), ","), func(entry string) bool {
			return exempts(strings.TrimSpace(entry), host, port)
		})
}

func exempts(entry, host, port string) bool {
	ip := net.ParseIP(host)
	if entry == "*" {
		return true
	}
	if _, network, err := net.ParseCIDR(entry); err == nil {
		return network.Contains(ip)
	}
	if name, only, err := net.SplitHostPort(entry); err == nil && cmp.Or(only, port) == port {
		entry = name
	}
	if ip != nil {
		return ip.Equal(net.ParseIP(entry))
	}
	domain := strings.TrimPrefix(strings.TrimPrefix(entry, "*."), ".")
	return domain != "" && (host == entry || strings.HasSuffix(host, "."+domain))
}
