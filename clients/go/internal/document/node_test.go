package document

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

// text is a stored value that is not JSON.
type text string

// stored maps names below the key "shop" to text, or to JSON in a string.
type stored map[string]any

func (s stored) build() *Node {
	values := map[string]*Node{}
	for name, value := range s {
		key := strings.TrimSuffix("shop/"+name, "/")
		if bytes, isText := value.(text); isText {
			values[name] = Bytes(key, []byte(bytes))
		} else {
			values[name] = JSON(key, []byte(value.(string)))
		}
	}
	return Build("shop", values)
}

func (s stored) decode(target any) error {
	root := s.build()
	err := root.Decode(target)
	if err == nil {
		err = root.Validate(target)
	}
	return err
}

func marshal(t *testing.T, value any) string {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestKeysAreMergedIntoOneDocument(t *testing.T) {
	for want, values := range map[string]stored{
		`{}`:                             {},
		`[1.10]`:                         {"": " [1.10]\n"},
		`{"a":{"b":"5"},"a-b":"AP8="}`:   {"a/b": text("5"), "a-b": text("\x00\xff")},
		`{"db":{"host":3,"port":2}}`:     {"": `{"db":{"host":1,"port":1}}`, "db": `{"host":2,"port":2}`, "db/host": "3"},
		`{"db":{"host":1}}`:              {"": `{"db":5}`, "db/host": "1"},
		`{"a":1}`:                        {"": "1", "a": "1"},
		`{"db":{"a":{"b":1}}}`:           {"db": text(`{"c":1}`), "db/a/b": "1"},
		`{"db":null}`:                    {"": `{"db":{"host":1}}`, "db": "null"},
		`{"__proto__":{"a":1},"a/b":[]}`: {"": `{"__proto__":{"a":1},"a/b":[]}`},
	} {
		if got := marshal(t, values.build().Plain()); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestADocumentInTextLiesBetweenTheDefaultsAndTheKeysBelowIt(t *testing.T) {
	const want = `{"Limits":{"a":{"Count":1},"b":{"Count":2},"c":{"Count":3}}}`
	type limits struct {
		Limits map[string]struct{ Count int }
	}
	const document = `{"b":{"count":2},"c":{"count":2}}`
	for _, values := range []stored{
		{"": text("\ufeff" + `{"limits":` + document + "}"), "limits/c/count": "3"},
		{"limits": text(document), "limits/c": text(`{"count":3}`)},
	} {
		var ordinary limits
		var own custom
		for _, target := range []any{&ordinary, &own} {
			defaults := JSON("", []byte(`{"limits":{"a":{"count":1},"b":{"count":1}}}`))
			if err := Merge(defaults, values.build()).Decode(target); err != nil {
				t.Fatal(err)
			}
		}
		if marshal(t, ordinary) != want || marshal(t, limits{own.Limits}) != want {
			t.Errorf("%v: got %v and %v", values, ordinary, own)
		}
	}
}

// scatter returns an object, whose parts it has stored at random in the returned remainder or under keys of their own.
func scatter(random *rand.Rand, path string, values stored) (whole, remainder map[string]any) {
	whole, remainder = map[string]any{}, map[string]any{}
	for _, name := range []string{"a", "a-b", "ä", "A"}[random.IntN(5):] {
		var part any = json.Number(fmt.Sprint(random.Uint64()))
		whole[name] = part
		if len(path) < 8 && random.IntN(2) == 0 {
			whole[name], part = scatter(random, path+name+"/", values)
		}
		if remainder[name] = part; random.IntN(2) == 0 {
			encoded, _ := json.Marshal(part)
			values[path+name], remainder[name] = string(encoded), "replaced"
		}
	}
	return whole, remainder
}

func TestADocumentSurvivesAnyDivisionIntoKeys(t *testing.T) {
	for seed := range uint64(300) {
		values := stored{}
		want, remainder := scatter(rand.New(rand.NewPCG(seed, 0)), "", values)
		values[""] = marshal(t, remainder)
		var got any
		if err := values.decode(&got); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: got %v (%v), want %v", seed, got, err, want)
		}
	}
}
