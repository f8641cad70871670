// Package document builds one document from the values of keys, and converts it to Go types. It does no I/O.
package document

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// Node is a part of a document. It has either JSON, stored bytes or members.
type Node struct {
	// The key that supplied the node, or "" for a default.
	key     string
	json    []byte
	stored  []byte
	members map[string]*Node
	// The nodes that this one was merged from, or nil. Text in them counts again where the type wants an object.
	lower, upper *Node
	// Whether the JSON is the whole value of a stored key.
	isWhole bool
	// Whether null leaves alone what cannot be null, instead of being invalid.
	isLenient bool
}

// JSON returns the node for a JSON value. A value that is not valid JSON counts as stored bytes.
func JSON(key string, value []byte) *Node {
	if !json.Valid(value) {
		return Bytes(key, value)
	}
	return &Node{key: key, json: bytes.TrimSpace(value), isWhole: key != ""}
}

// Bytes returns the node for stored bytes, which are text if they are valid UTF-8 without a NUL.
func Bytes(key string, value []byte) *Node {
	if value == nil {
		value = []byte{}
	}
	return &Node{key: key, stored: value}
}

// Lenient returns a node that treats null as encoding/json does.
func (n Node) Lenient() *Node {
	n.isLenient = true
	return &n
}

// Build nests values by their names, such as "db/host". The name "" is that of the key itself. It takes over the nodes.
func Build(key string, values map[string]*Node) *Node {
	if own := values[""]; own != nil && len(values) == 1 {
		return own
	}
	keys, groups := map[string]string{}, map[string]map[string]*Node{}
	for name, value := range values {
		if name == "" {
			continue
		}
		first, rest, _ := strings.Cut(name, "/")
		if groups[first] == nil {
			keys[first], groups[first] = strings.TrimSuffix(value.key, "/"+rest), map[string]*Node{}
		}
		groups[first][rest] = value
	}
	below := &Node{key: key, members: make(map[string]*Node, len(groups))}
	for name, group := range groups {
		below.members[name] = Build(keys[name], group)
	}
	return Merge(values[""], below)
}

// Merge merges objects deeply, and otherwise lets the upper node win. It takes over both. The lower one may be nil.
func Merge(lower, upper *Node) *Node {
	if lower == nil {
		return upper
	}
	merged := *upper
	merged.lower, merged.upper = lower, upper
	if lower.isObject() && upper.isObject() {
		merged.json, merged.members = nil, maps.Clone(lower.object())
		for name, member := range upper.object() {
			merged.members[name] = Merge(merged.members[name], member)
		}
	}
	return &merged
}

// expanded returns the node as it is if text that spells an object counts as one. This does not apply to its members.
func (n *Node) expanded() *Node {
	if n.upper != nil {
		merged := Merge(n.lower.expanded(), n.upper.expanded())
		merged.lower, merged.upper = nil, nil
		return merged
	}
	if parsed := n.parsed(); parsed != nil && parsed.isObject() {
		return parsed
	}
	return n
}

// Plain returns the value with text as a string, other bytes as []byte, and numbers as [json.Number].
func (n *Node) Plain() (value any) {
	switch {
	case n.members != nil:
		members := make(map[string]any, len(n.members))
		for name, member := range n.members {
			members[name] = member.Plain()
		}
		return members
	case n.isText():
		return string(n.stored)
	case n.stored != nil:
		return bytes.Clone(n.stored)
	}
	decoder := json.NewDecoder(bytes.NewReader(n.json))
	decoder.UseNumber()
	_ = decoder.Decode(&value) // The JSON of a node is valid.
	return value
}

// part returns a node for JSON that was found in this one.
func (n *Node) part(value []byte) *Node {
	return &Node{key: n.key, json: value, isLenient: n.isLenient}
}

func (n *Node) isText() bool {
	return n.stored != nil && utf8.Valid(n.stored) && bytes.IndexByte(n.stored, 0) < 0
}

func (n *Node) isObject() bool { return n.members != nil || n.beginsWith('{') }
func (n *Node) isArray() bool  { return n.beginsWith('[') }
func (n *Node) isString() bool { return n.beginsWith('"') }
func (n *Node) isNull() bool   { return n.beginsWith('n') }

// mayBeText reports whether the node is a number or boolean that an import or a Consul client may have made from text.
func (n *Node) mayBeText() bool {
	return n.isWhole && !n.isObject() && !n.isArray() && !n.isString() && !n.isNull()
}

func (n *Node) beginsWith(first byte) bool { return n.json != nil && n.json[0] == first }

// object returns the members of an object.
func (n *Node) object() map[string]*Node {
	if n.members != nil {
		return n.members
	}
	var values map[string]json.RawMessage
	_ = json.Unmarshal(n.json, &values) // The JSON of a node is valid.
	members := make(map[string]*Node, len(values))
	for name, value := range values {
		members[name] = n.part(value)
	}
	return members
}

// array returns the items of an array.
func (n *Node) array() []*Node {
	var values []json.RawMessage
	_ = json.Unmarshal(n.json, &values) // The JSON of a node is valid.
	items := make([]*Node, len(values))
	for i, value := range values {
		items[i] = n.part(value)
	}
	return items
}

// byPrecedence returns the names of defaults first, and those of deeper keys last. This matters since names that differ
// only in case, such as "port" and "PORT", set the same field of a struct.
func byPrecedence(members map[string]*Node) []string {
	return slices.SortedFunc(maps.Keys(members), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(members[a].key), len(members[b].key)), cmp.Compare(a, b))
	})
}

// parsed returns the JSON value that a text spells, or nil.
func (n *Node) parsed() *Node {
	text := bytes.TrimSpace(bytes.TrimPrefix(n.stored, []byte("\ufeff")))
	if bytes.EqualFold(text, []byte("true")) || bytes.EqualFold(text, []byte("false")) {
		text = bytes.ToLower(text)
	}
	if !n.isText() || !json.Valid(text) {
		return nil
	}
	return n.part(text)
}

// appendJSON writes text as a string, and other bytes in Base64.
func (n *Node) appendJSON(out []byte) []byte {
	switch {
	case n.json != nil:
		return append(out, n.json...)
	case n.stored != nil:
		return appendScalar(out, n.Plain())
	}
	out = append(out, '{')
	for i, name := range byPrecedence(n.members) {
		if i > 0 {
			out = append(out, ',')
		}
		out = n.members[name].appendJSON(append(appendScalar(out, name), ':'))
	}
	return append(out, '}')
}

// appendScalar leaves "&" and "<" as they are, since many UnmarshalJSON methods merely cut off the quotation marks.
func appendScalar(out []byte, value any) []byte {
	buffer := bytes.NewBuffer(out)
	encoder := json.NewEncoder(buffer)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // Strings and bytes can always be encoded.
	return bytes.TrimSuffix(buffer.Bytes(), []byte("\n"))
}
