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
	// The node that this one has replaced, which counts again if this one is the text of an object.
	replaced *Node
}

// JSON returns the node for a JSON value. A value that is not valid JSON counts as stored bytes.
func JSON(key string, value []byte) *Node {
	if !json.Valid(value) {
		return Bytes(key, value)
	}
	return &Node{key: key, json: bytes.TrimSpace(value)}
}

// Bytes returns the node for stored bytes, which are text if they are valid UTF-8 without a NUL.
func Bytes(key string, value []byte) *Node {
	if value == nil {
		value = []byte{}
	}
	return &Node{key: key, stored: value}
}

// Build nests values by their names, such as "db/host". The name "" is that of the key itself. It takes over the nodes.
func Build(key string, values map[string]*Node) (*Node, error) {
	root := cmp.Or(values[""], newObject(key))
	// A name sorts before those below it, so the deeper key wins.
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if name == "" {
			continue
		}
		if parent := scalarAbove(name, values); parent != nil {
			return nil, &Error{Key: parent.key, Reason: "the value is not an object, but there are keys below it"}
		}
		root.insert(name, values[name])
	}
	return root, nil
}

// scalarAbove returns a value above the name that is not an object, or nil.
func scalarAbove(name string, values map[string]*Node) *Node {
	for name != "" {
		name = name[:max(0, strings.LastIndexByte(name, '/'))]
		if value := values[name]; value != nil && !value.isObject() {
			return value
		}
	}
	return nil
}

func (n *Node) insert(name string, value *Node) {
	n.members, n.json = n.object(), nil
	first, rest, isNested := strings.Cut(name, "/")
	if !isNested {
		n.members[first] = Merge(n.members[first], value)
		return
	}
	if member := n.members[first]; member == nil || !member.isObject() {
		n.members[first] = newObject(strings.TrimSuffix(value.key, "/"+rest))
	}
	n.members[first].insert(rest, value)
}

// Merge merges objects deeply, and otherwise returns the upper node. It takes over both. The lower one may be nil.
func Merge(lower, upper *Node) *Node {
	if lower == nil || !lower.isObject() {
		return upper
	}
	if !upper.isObject() {
		upper.replaced = lower
		return upper
	}
	members := lower.object()
	for name, member := range upper.object() {
		members[name] = Merge(members[name], member)
	}
	return &Node{key: upper.key, members: members}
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

func newObject(key string) *Node { return &Node{key: key, members: map[string]*Node{}} }

func (n *Node) isText() bool {
	return n.stored != nil && utf8.Valid(n.stored) && bytes.IndexByte(n.stored, 0) < 0
}

func (n *Node) isObject() bool { return n.members != nil || n.beginsWith('{') }
func (n *Node) isArray() bool  { return n.beginsWith('[') }
func (n *Node) isString() bool { return n.beginsWith('"') }
func (n *Node) isNull() bool   { return n.beginsWith('n') }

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
		members[name] = &Node{key: n.key, json: value}
	}
	return members
}

// array returns the items of an array.
func (n *Node) array() []*Node {
	var values []json.RawMessage
	_ = json.Unmarshal(n.json, &values) // The JSON of a node is valid.
	items := make([]*Node, len(values))
	for i, value := range values {
		items[i] = &Node{key: n.key, json: value}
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
	text := bytes.TrimSpace(n.stored)
	if bytes.EqualFold(text, []byte("true")) || bytes.EqualFold(text, []byte("false")) {
		text = bytes.ToLower(text)
	}
	if !n.isText() || !json.Valid(text) {
		return nil
	}
	return Merge(n.replaced, &Node{key: n.key, json: text})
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
