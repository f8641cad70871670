package document

import (
	"errors"
	"fmt"
	"testing"
)

type vault struct {
	Public  map[string]int
	Secrets struct {
		Tokens map[string][]struct{ Port int }
	}
}

func (v vault) Validate() error {
	for token := range v.Secrets.Tokens {
		return fmt.Errorf("%q in tokens has no port", token)
	}
	return nil
}

func TestAnErrorNamesNoKeyOfAMapBelowSecrets(t *testing.T) {
	for _, c := range []struct {
		values     stored
		path, want string
	}{
		{stored{"public/cart": "true"}, "shop/public/cart", `key "shop/public/cart", field "public.cart": expected an integer that fits int`},
		{stored{"secrets/tokens/swordfish": `[{"port":[]}]`}, "shop/secrets/tokens/*/0/port", `key "shop/secrets/tokens/*", field "secrets.tokens.*[0].port": expected an integer that fits int`},
		{stored{"secrets": `{"tokens":{"swordfish":1}}`}, "shop/secrets/tokens/*", `key "shop/secrets", field "secrets.tokens.*": expected an array`},
		{stored{"secrets/tokens": text(`{"swordfish":[]}`)}, "shop", `key "shop": "*" in tokens has no port`},
	} {
		var got *Error
		if err := c.values.decode(&vault{}); !errors.As(err, &got) || got.Error() != c.want || got.Path != c.path {
			t.Errorf("got %#v, want %s at %s", err, c.want, c.path)
		}
	}
}
