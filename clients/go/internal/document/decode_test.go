package document

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

type (
	Left struct {
		Ambiguous, Hidden, Tagged int
		Promoted                  string
	}
	right struct {
		Ambiguous int
		Winner    int `json:"Tagged"`
	}
	// sample has each kind of field that encoding/json knows.
	sample struct {
		*Left
		right
		Hidden  bool
		Name    string `json:"name,omitempty"`
		Port    uint16
		Big     int64
		Quoted  *int `json:",string"`
		Skipped int  `json:"-"`
		Dash    int  `json:"-,"`
		Ratio   float32
		Number  json.Number
		Bytes   []byte
		Pair    [2]int
		Next    *sample
		List    []sample
		ByID    map[int8]*string
		ByIP    map[netip.Addr]bool
		Any     any
		Raw     json.RawMessage
		Level   slog.Level
		Huge    *big.Int
		IP      netip.Addr
		private int
	}
)

func randomJSON(random *rand.Rand, depth int) string {
	scalars := strings.Fields(`null true 0 -1 70000 9007199254740993 1.5 "" "7" "AP8=" "WARN" "::1" [] [1,2,3] {"1":"a"} {"::1":true}`)
	if depth < 2 && random.IntN(6) == 0 {
		return "[" + randomJSON(random, depth+1) + "]"
	}
	if depth == 2 || depth > 0 && random.IntN(5) > 0 {
		return scalars[random.IntN(len(scalars))]
	}
	names := strings.Fields(`Ambiguous Hidden Tagged Winner promoted NAME port Big Quoted Skipped - Ratio Number Bytes Pair Next List
		ByID ByIP Any Raw Level Huge IP private Left right`)
	var members []string
	for _, i := range random.Perm(len(names))[:1+random.IntN(2)] {
		members = append(members, fmt.Sprintf("%q: %s", names[i], randomJSON(random, depth+1)))
	}
	return "{" + strings.Join(members, ",") + "}"
}

func TestJSONIsDecodedAsByEncodingJSON(t *testing.T) {
	valid := 0
	for seed := range uint64(5000) {
		input := randomJSON(rand.New(rand.NewPCG(seed, 0)), 0)
		var got, want sample
		decoder := json.NewDecoder(strings.NewReader(input))
		decoder.UseNumber()
		err, wantErr := JSON("shop", []byte(input)).Lenient().Decode(&got), decoder.Decode(&want)
		if (err == nil) != (wantErr == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d, %s: got %+v (%v), want %+v (%v)", seed, input, got, err, want, wantErr)
		}
		if err == nil {
			valid++
		}
	}
	if valid < 1000 {
		t.Fatalf("only %d inputs were valid", valid)
	}
}

func check[T any](t *testing.T, value any, want T) {
	t.Helper()
	var got T
	if err := (stored{"": value}).decode(&got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%q: got %#v (%v), want %#v", value, got, err, want)
	}
}

func refuse[T any](t *testing.T, values ...any) {
	t.Helper()
	for _, value := range values {
		var got T
		if (stored{"": value}).decode(&got) == nil {
			t.Errorf("%q was accepted as %#v", value, got)
		}
	}
}

func TestTextBecomesWhatTheTypeAsksFor(t *testing.T) {
	seven, null := 7, "null"
	check(t, text(" 5432\n"), 5432)
	check(t, text(" 5432\n"), " 5432\n")
	check(t, text(`"a"`), `"a"`)
	check(t, text(""), "")
	check(t, text("FALSE"), false)
	check(t, text("True"), true)
	check(t, text(`["a"]`), []string{"a"})
	check(t, text(`{"port": 7}`), sample{Port: 7})
	check(t, text("7"), &seven)
	check(t, text("null"), (*int)(nil))
	check(t, text("null"), &null)
	check(t, text("1.10\n"), json.Number("1.10"))
	check(t, text("AP8="), []byte("AP8="))
	check(t, text("\x00\xff"), []byte{0, 255})
	check[any](t, text("7"), "7")
	check(t, text("WARN"), slog.LevelWarn)
	check(t, text("::1"), netip.IPv6Loopback())
	check(t, text("7"), big.NewInt(7))
	refuse[int](t, `"7"`, text(`"7"`), text(""), text("null"), text("7 8"), text("1.5"), text("7\x00"))
	refuse[bool](t, text("yes"), text("1"))
	refuse[string](t, text("\xff"), text("a\x00"))
	refuse[sample](t, text(`{"port": "7"}`))
	var quoted sample
	if err := (stored{"quoted": text("7")}).decode(&quoted); err != nil || *quoted.Quoted != 7 {
		t.Errorf("got %+v (%v)", quoted, err)
	}
}

// label is a string that decodes itself.
type label struct{ text string }

func (l *label) UnmarshalText(text []byte) error { l.text = string(text); return nil }

func TestANumberOrBooleanInAKeyOfItsOwnFitsAString(t *testing.T) {
	for _, value := range []string{"1.10", "12345e7", "-0", "1e400", "true"} {
		check(t, value, value)
		check(t, value, &value)
		check(t, value, label{value})
		var got custom
		if err := (stored{"name": value, "port": "7"}).decode(&got); err != nil || got.Name != value || got.Port != 7 {
			t.Errorf("%s: got %+v (%v)", value, got, err)
		}
	}
	check[any](t, "7", json.Number("7"))
	refuse[string](t, "null", "[7]", "{}")
	refuse[[]string](t, "[7]", text("[7]"))
	refuse[custom](t, `{"name":7}`)
	refuse[json.Number](t, "true")
}

func TestNullFitsOnlyWhatCanBeNull(t *testing.T) {
	refuse[sample](t, "null", `{"port":null}`, `{"ip":null}`, `{"pair":null}`, `{"list":[null]}`, text(`{"name":null}`))
	refuse[map[string]int](t, `{"a":null}`)
	refuse[struct {
		Port int `json:",string"`
	}](t, `{"port":null}`, `{"port":"null"}`)
	check(t, `{"next":null,"list":null,"byid":null,"any":null,"quoted":null}`, sample{})
	check(t, "null", time.Time{})
}

func TestADurationIsAStringOrANumber(t *testing.T) {
	for _, value := range []any{`"1m30s"`, "90000000000", text("90s\n"), text("90000000000")} {
		check(t, value, 90*time.Second)
	}
	refuse[time.Duration](t, `"90"`, text("soon"), "true")
}

func TestTheDeeperKeyWinsWhateverItsCase(t *testing.T) {
	for _, name := range []string{"PORT", "port"} {
		var got sample
		if err := (stored{"": `{"Port": 1}`, name: text("2")}).decode(&got); err != nil || got.Port != 2 {
			t.Errorf("%s: got %d (%v)", name, got.Port, err)
		}
	}
}

// custom decodes itself in the usual way.
type custom struct {
	Name   string
	Port   int
	Limits map[string]struct{ Count int }
	Huge   *big.Int
}

func (c *custom) UnmarshalJSON(text []byte) error {
	if bytes.Contains(text, []byte("hunter2")) {
		panic("cannot stand hunter2")
	}
	type plain custom
	return json.Unmarshal(text, (*plain)(c))
}

func TestAnUnmarshalerGetsTextAsItsFieldsNeedIt(t *testing.T) {
	var got custom
	err := stored{"name": text("1"), "PORT": text("2"), "limits/a/count": text("3")}.decode(&got)
	if want := `{"Name":"1","Port":2,"Limits":{"a":{"Count":3}},"Huge":null}`; err != nil || marshal(t, got) != want {
		t.Fatalf("got %+v (%v)", got, err)
	}
}

func TestDefaultsAreMergedDeeplyAndStayUnchanged(t *testing.T) {
	type settings struct {
		Pools  map[string]*sample
		List   []sample
		Any    any
		Huge   *big.Int
		Custom custom
		Client *int `json:"-"`
	}
	defaults := settings{
		Pools: map[string]*sample{"a": {Name: "a", Port: 1}}, List: []sample{{Name: "a"}}, Any: map[string]any{"a": 1},
		Huge: big.NewInt(1), Custom: custom{Name: "a", Huge: big.NewInt(1)}, Client: new(int),
	}
	before := marshal(t, defaults)
	got, err := Clone(defaults)
	if err == nil {
		err = stored{"pools/a/port": "2", "list": `[{"port":2}]`, "any/b": "2", "huge": "2", "custom/huge": "2"}.decode(&got)
	}
	want := settings{
		Pools: map[string]*sample{"a": {Name: "a", Port: 2}}, List: []sample{{Port: 2}}, Any: map[string]any{"a": 1, "b": 2},
		Huge: big.NewInt(2), Custom: custom{Name: "a", Huge: big.NewInt(2)},
	}
	if err != nil || marshal(t, got) != marshal(t, want) || got.Client != defaults.Client {
		t.Errorf("got %s (%v)", marshal(t, got), err)
	}
	if after := marshal(t, defaults); after != before {
		t.Errorf("the defaults have become %s", after)
	}
}

func TestAValueThatRefersToItselfCannotBeCloned(t *testing.T) {
	cycle := &sample{}
	cycle.Next = cycle
	if _, err := Clone(cycle); err != errCycle {
		t.Fatal(err)
	}
}

var errWeak = errors.New("too weak")

type validated struct {
	Password string
	Port     int
}

func (v validated) Validate() error {
	if v.Port == 0 {
		panic(v.Password)
	}
	return fmt.Errorf("the password %q for port %d of 65535 is %w", v.Password, v.Port, errWeak)
}

func TestAnErrorNamesTheKeyAndFieldButNoValue(t *testing.T) {
	for _, c := range []struct {
		values stored
		target any
		want   string
	}{
		{stored{"port": "70000"}, &sample{}, `key "shop/port", field "port": expected an integer that fits uint16`},
		{stored{"next": `{"list":[{"name":5}]}`}, &sample{}, `key "shop/next", field "next.list[0].name": expected a string`},
		{stored{"ip": text("1.2.hunter2")}, &sample{}, `key "shop/ip", field "ip": expected a valid netip.Addr: ParseAddr(…): unexpected character (at …)`},
		{stored{"name": `"hunter2"`}, &custom{}, `key "shop": expected a valid document.custom: panic: cannot stand …`},
		{stored{"password": `"a"`}, &validated{}, `key "shop": panic: …`},
		{stored{"password": text("hunter\"2"), "port": text("5")}, new(*validated), `key "shop": the password "…" for port … of 65535 is too weak`},
	} {
		if err := c.values.decode(c.target); fmt.Sprint(err) != c.want {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
	if err := (stored{"port": "1"}).decode(&validated{}); !errors.Is(err, errWeak) {
		t.Errorf("%v does not wrap the error of Validate", err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(`{"next":{"port":1},"byid":{"1":"a"}}`, "next/list", `[{"quoted":"1"}]`)
	f.Add(`{"name":"a"}`, "limits/a/count", " 3")
	f.Fuzz(func(t *testing.T, own, name, value string) {
		// The names of keys are limited, and so is the depth that they add.
		values := stored{"": own, name[:min(len(name), 1024)]: text(value)}
		var failure *Error
		for _, target := range []any{&sample{}, &custom{}, &validated{}, new(any)} {
			if err := values.decode(target); err != nil && !errors.As(err, &failure) {
				t.Fatalf("%v names no place", err)
			}
		}
		if root := values.build(); !json.Valid(root.appendJSON(nil)) {
			t.Fatalf("%q is not JSON", root.appendJSON(nil))
		}
	})
}
