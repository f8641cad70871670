package document

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
)

const (
	// Below this segment, even the key of a map may be a secret, such as a token that is mapped to its user.
	secrets    = "secrets"
	hiddenName = "*"
)

// path leads from the root of a document to a node, by the names that an error may show.
type path struct {
	// The root has no parent, and its name is the key of the document.
	parent  *path
	name    string
	isIndex bool
	// Whether the path has the segment "secrets".
	isSecret bool
}

func rootPath(key string) *path {
	return &path{name: key, isSecret: slices.Contains(strings.Split(key, "/"), secrets)}
}

// field continues with a name that the application has declared.
func (p *path) field(name string) *path {
	return &path{parent: p, name: name, isSecret: p.isSecret || name == secrets}
}

// member continues with the key of a map.
func (p *path) member(name string) *path {
	if p.isSecret {
		name = hiddenName
	}
	return p.field(name)
}

func (p *path) item(index int) *path {
	return &path{parent: p, name: strconv.Itoa(index), isIndex: true, isSecret: p.isSecret}
}

// invalid returns the error for a node at the path.
func (p *path) invalid(n *Node, reason string, cause error) error {
	segments, field := p.spell()
	key := n.key
	if depth := strings.Count(key, "/") + 1; p.isSecret && key != "" {
		key = strings.Join(segments[:min(depth, len(segments))], "/")
	}
	return &Error{Key: key, Field: field, Path: strings.Join(segments, "/"), Reason: reason, cause: cause}
}

// spell returns the path as the segments of a key, and as a field such as "db.hosts[0]".
func (p *path) spell() (segments []string, field string) {
	if p.parent == nil {
		return strings.FieldsFunc(p.name, func(r rune) bool { return r == '/' }), ""
	}
	switch segments, field = p.parent.spell(); {
	case p.isIndex:
		field += "[" + p.name + "]"
	case field == "":
		field = p.name
	default:
		field += "." + p.name
	}
	return append(segments, p.name), field
}

// WithoutSecretNames returns a key in which "*" stands for all that is below a segment "secrets".
func WithoutSecretNames(key string) string {
	segments := strings.Split(key, "/")
	if i := slices.Index(segments, secrets); i >= 0 && i+1 < len(segments) {
		return strings.Join(append(segments[:i+1], hiddenName), "/")
	}
	return key
}

// eachSecretName visits the names of the members that are below a segment "secrets".
func eachSecretName(value any, isSecret bool, visit func(string)) {
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			if isSecret {
				visit(name)
			}
			eachSecretName(member, isSecret || name == secrets, visit)
		}
	case []any:
		for _, item := range value {
			eachSecretName(item, isSecret, visit)
		}
	case string:
		if parsed := Bytes("", []byte(value)).parsed(); parsed != nil {
			eachSecretName(parsed.Plain(), isSecret, visit)
		}
	}
}

// declares reports whether a type has a field with the name at any depth. It skips the types that were seen.
func declares(t reflect.Type, name string, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Array:
		return declares(t.Elem(), name, seen)
	case reflect.Struct:
		return slices.ContainsFunc(fieldsOf(t), func(f *field) bool {
			return strings.EqualFold(f.name, name) || declares(t.FieldByIndex(f.index).Type, name, seen)
		})
	}
	return false
}
