package kvs

import (
	"net/url"
	"strings"
	"testing"
)

func checkProxyWith(server string, variables map[string]string) error {
	return checkProxy(must(url.Parse(server)), func(name string) string { return variables[name] })
}

func TestAnInvalidProxyIsNamedByItsVariable(t *testing.T) {
	for _, proxy := range []string{
		"http://u:pa#secret@proxy", "http://u:12#secret@proxy", "u:12/secret@proxy", "http://u:secret%@proxy", "u:secret@proxy:99999",
	} {
		err := checkProxyWith("https://db", map[string]string{"https_proxy": proxy})
		if err == nil || !strings.Contains(err.Error(), "https_proxy") || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v", proxy, err)
		}
	}
	for _, proxy := range []string{"", "proxy", ":3128", "u:p@proxy:3128", "http://u:p@ss%23@proxy/", "socks5://[::1]:1080"} {
		if err := checkProxyWith("https://db", map[string]string{"HTTPS_PROXY": proxy, "HTTP_PROXY": "%"}); err != nil {
			t.Errorf("%s: got %v", proxy, err)
		}
	}
}

func TestAnInvalidProxyDoesNotConcernAServerThatIsExempt(t *testing.T) {
	for _, c := range []struct {
		server, noProxy string
		isExempt        bool
	}{
		{"localhost", "", true}, {"[::1]:8080", "", true}, {"db.", "", false}, {"db", "a, *", true},
		{"db.shop", "SHOP", true}, {"db.shop", ".shop:80", true}, {"db.shop", "*.shop", true},
		{"shop", ".shop", false}, {"workshop", "shop", false}, {"db", "db:81", false},
		{"10.1.2.3", "10.0.0.0/8", true}, {"db", "10.0.0.0/8", false}, {"10.1.2.3", "2.3", false},
		{"[fd00::1]:81", "[fd00::1]:81", true}, {"[fd00::1]", "fd00::1", true},
	} {
		err := checkProxyWith("http://"+c.server, map[string]string{"HTTP_PROXY": "%", "no_proxy": c.noProxy})
		if (err == nil) != c.isExempt {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
