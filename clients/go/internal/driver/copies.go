package main

import (
	"encoding/json"
	"errors"
	"log"
	"slices"
	"sync"
	"time"

	"kalzu.dev/kvs"
)

type settings struct {
	Name  string   `json:"name"`
	Port  int      `json:"port"`
	Ratio float64  `json:"ratio"`
	Debug bool     `json:"debug"`
	Tags  []string `json:"tags"`
	DB    struct {
		User     string `json:"user"`
		Password string `json:"password"`
	} `json:"db"`
	Routes map[string][]string `json:"routes"`
	Limits map[string]*int     `json:"limits"`
}

func (s *settings) Validate() error {
	if s.Tags == nil {
		s.Tags = []string{}
	}
	if s.Routes == nil {
		s.Routes = map[string][]string{}
	}
	if s.Limits == nil {
		s.Limits = map[string]*int{}
	}
	if s.Name == "" {
		return errors.New("name is required")
	}
	if s.Port < 1 || s.Port > 65535 {
		return errors.New("port must be from 1 to 65535")
	}
	return nil
}

var (
	source     kvs.Source
	fake       *kvs.FakeStore
	live       *kvs.Live
	showBound  func() object
	closeLast  func()
	refuseLast func(isOutdated bool)
	changed    = make(chan []string, 1<<20)

	callsMu sync.Mutex
	calls   = []object{}
	// Callbacks wait for this lock, which the command "hold" takes.
	held sync.RWMutex
)

func (c command) runOnCopy() (result any, err error) {
	switch c.Op {
	case "live":
		if live, err = source.Live(ctx, c.Key, c.followOptions(kvs.OnChange(recordChange))...); err == nil {
			closeLast, refuseLast = live.Close, refuser(live.Snapshot, live.Refuse)
		}
	case "changed":
		return <-changed, nil
	case "copy":
		return showCopy(), nil
	case "bind":
		if c.Untyped {
			return nil, bind[any](c)
		}
		return nil, bind[settings](c)
	case "bound":
		return showBound(), nil
	case "hold":
		held.Lock()
	case "release":
		held.Unlock()
	case "calls":
		callsMu.Lock()
		defer callsMu.Unlock()
		return slices.Clone(calls), nil
	case "close":
		closeLast()
	case "refuse":
		refuseLast(c.Outdated)
	case "fake":
		fake = kvs.NewFakeStore(anyValues(c.Values))
		source = fake
	case "update":
		if c.Values == nil {
			return nil, fake.Delete(c.Key)
		}
		return nil, fake.Update(anyValues(c.Values))
	default:
		log.Fatal("unknown command ", c.Op)
	}
	return nil, err
}

func (c command) followOptions(callback kvs.LiveOption) []kvs.LiveOption {
	options := []kvs.LiveOption{callback, kvs.CacheFile(c.Cache)}
	if c.Defaults != nil {
		options = append(options, kvs.Defaults(anyValues(c.Defaults)))
	}
	return options
}

func bind[T any](c command) error {
	callback := kvs.OnValue(func(value *T) {
		record(object{"value": value})
		awaitRelease()
	})
	bound, err := kvs.Bind[T](ctx, source, c.Key, c.followOptions(callback)...)
	if err != nil {
		return err
	}
	refuseLast = refuser(bound.Value, bound.Refuse)
	closeLast, showBound = bound.Close, func() object {
		// The error comes first, since a test that sees it expects the value that goes with it.
		failure, _ := outcome(nil, bound.Err())["error"].(string)
		value := bound.Value()
		return object{"value": value, "age": seconds(bound.Age()), "error": failure, "shared": value == bound.Value()}
	}
	return nil
}

// refuser returns a function that refuses the present value, or the one that was present at this call.
func refuser[T any](present func() T, refuse func(T)) func(isOutdated bool) {
	first := present()
	return func(isOutdated bool) {
		if isOutdated {
			refuse(first)
		} else {
			refuse(present())
		}
	}
}

func recordChange(config *kvs.Live, names []string) {
	record(object{"names": names, "values": valuesOf(config)})
	changed <- names
	awaitRelease()
}

func record(call object) {
	callsMu.Lock()
	defer callsMu.Unlock()
	calls = append(calls, call)
}

func awaitRelease() {
	held.RLock()
	defer held.RUnlock()
}

func showCopy() object {
	failure := ""
	if err := live.Err(); err != nil {
		failure = err.Error()
	}
	return object{"values": valuesOf(live), "age": seconds(live.Age()), "failing": failure != "", "error": failure}
}

func valuesOf(config *kvs.Live) object {
	values := object{}
	for name, entry := range config.Snapshot() {
		values[name] = show(entry)["value"]
	}
	return values
}

func anyValues(values map[string]json.RawMessage) object {
	all := object{}
	for name, value := range values {
		all[name] = value
	}
	return all
}

func seconds(age time.Duration) float64 { return min(age.Seconds(), 1e9) }
