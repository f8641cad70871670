package document

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// field is a field of a struct as encoding/json sees it.
type field struct {
	name               string
	index              []int
	isTagged, isQuoted bool
}

type fields []*field

var (
	fieldsByType sync.Map
	validTag     = regexp.MustCompile(`^[\pL\p{Nd}!#$%&()*+\-./:;<=>?@\[\]^_{|}~ ]+$`)
)

// fieldsOf includes the fields of embedded structs, unless others hide them.
func fieldsOf(t reflect.Type) fields {
	if known, ok := fieldsByType.Load(t); ok {
		return known.(fields)
	}
	all := collectFields(t, nil, nil)
	visible := slices.DeleteFunc(slices.Clone(all), func(f *field) bool { return slices.ContainsFunc(all, f.isHiddenBy) })
	fieldsByType.Store(t, visible)
	return visible
}

func collectFields(t reflect.Type, index []int, outer []reflect.Type) (all fields) {
	if slices.Contains(outer, t) {
		return nil
	}
	for i := range t.NumField() {
		declared, index := t.Field(i), append(slices.Clip(index), i)
		if !isDecoded(declared) {
			continue
		}
		name, options, _ := strings.Cut(declared.Tag.Get("json"), ",")
		if !validTag.MatchString(name) {
			name = ""
		}
		base := pointee(declared.Type)
		if declared.Anonymous && name == "" && base.Kind() == reflect.Struct {
			all = append(all, collectFields(base, index, append(slices.Clip(outer), t))...)
			continue
		}
		isQuoted := slices.Contains(strings.Split(options, ","), "string") && isScalar(base.Kind())
		all = append(all, &field{cmp.Or(name, declared.Name), index, name != "", isQuoted})
	}
	return all
}

func isDecoded(f reflect.StructField) bool {
	return f.Tag.Get("json") != "-" && (f.IsExported() || f.Anonymous && pointee(f.Type).Kind() == reflect.Struct)
}

func pointee(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

func isScalar(kind reflect.Kind) bool {
	return kind >= reflect.Bool && kind <= reflect.Float64 || kind == reflect.String
}

// isHiddenBy lets the shallower field win, and then the tagged one. Equal fields hide each other.
func (f *field) isHiddenBy(other *field) bool {
	if other == f || other.name != f.name {
		return false
	}
	return len(other.index) < len(f.index) || len(other.index) == len(f.index) && (other.isTagged || !f.isTagged)
}

// find prefers the exact name to one in another case. It returns nil for an unknown name.
func (all fields) find(name string) (similar *field) {
	for _, f := range all {
		if f.name == name {
			return f
		}
		if similar == nil && strings.EqualFold(f.name, name) {
			similar = f
		}
	}
	return similar
}

// in returns the field of a struct, and allocates the embedded structs on the way. It fails at a pointer that is unexported,
// and that a copy of the defaults therefore shares with the original.
func (f *field) in(value reflect.Value) (reflect.Value, bool) {
	for _, i := range f.index {
		if value.Kind() == reflect.Pointer {
			if !value.CanSet() {
				return value, false
			}
			if value.IsNil() {
				value.Set(reflect.New(value.Type().Elem()))
			}
			value = value.Elem()
		}
		value = value.Field(i)
	}
	return value, true
}
