package document

import (
	"errors"
	"reflect"
)

const maxDepth = 1000

var errCycle = errors.New("the value refers to itself, or is nested too deeply")

// Clone copies all parts of a value that [Node.Decode] can write to. Fields that are unexported or have the tag `json:"-"` are
// copied as by an assignment.
func Clone[T any](value T) (T, error) {
	err := detach(reflect.ValueOf(&value).Elem(), 0)
	return value, err
}

// detach replaces what a value refers to with copies.
func detach(value reflect.Value, depth int) error {
	switch kind := value.Kind(); {
	case depth > maxDepth:
		return errCycle
	case kind == reflect.Struct:
		return detachFields(value, depth)
	case !value.CanSet() || value.IsZero():
		return nil
	case kind == reflect.Array || kind == reflect.Slice:
		return detachItems(value, depth)
	case kind == reflect.Map:
		return detachMap(value, depth)
	case kind == reflect.Pointer || kind == reflect.Interface:
		inner, err := detached(value.Elem(), depth)
		if kind == reflect.Pointer {
			inner = inner.Addr()
		}
		value.Set(inner)
		return err
	}
	return nil
}

func detached(original reflect.Value, depth int) (reflect.Value, error) {
	value := reflect.New(original.Type()).Elem()
	value.Set(original)
	return value, detach(value, depth+1)
}

func detachFields(value reflect.Value, depth int) (err error) {
	for i := 0; i < value.NumField() && err == nil; i++ {
		if isDecoded(value.Type().Field(i)) {
			err = detach(value.Field(i), depth+1)
		}
	}
	return err
}

func detachItems(value reflect.Value, depth int) (err error) {
	if value.Kind() == reflect.Slice {
		value.Set(reflect.AppendSlice(reflect.MakeSlice(value.Type(), 0, value.Len()), value))
	}
	for i := 0; i < value.Len() && err == nil; i++ {
		err = detach(value.Index(i), depth+1)
	}
	return err
}

func detachMap(value reflect.Value, depth int) error {
	clone := reflect.MakeMapWithSize(value.Type(), value.Len())
	for members := value.MapRange(); members.Next(); {
		member, err := detached(members.Value(), depth)
		if err != nil {
			return err
		}
		clone.SetMapIndex(members.Key(), member)
	}
	value.Set(clone)
	return nil
}
