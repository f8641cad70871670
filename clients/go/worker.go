package kvs

import (
	"reflect"
	"runtime"
	"sync"
)

// worker runs code of the application outside the reader, one call at a time. Requests that arrive during a call are merged
// into the next one. It has a goroutine only while it has work.
type worker struct {
	work func()

	mu    sync.Mutex
	isDue bool
	// This is closed when the goroutine ends, and is nil without one.
	idle chan struct{}
}

func (w *worker) wake() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isDue = true
	if w.idle == nil {
		w.next()
	}
}

// next requires the lock.
func (w *worker) next() {
	if w.isDue {
		if w.isDue = false; w.idle == nil {
			w.idle = make(chan struct{})
		}
		go w.call()
		return
	}
	close(w.idle)
	w.idle = nil
}

func (w *worker) call() {
	// This also runs after runtime.Goexit, as in a callback that calls t.Fatal.
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.next()
	}()
	w.work()
}

// isBusy reports whether a call is requested or running.
func (w *worker) isBusy() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.idle != nil
}

// wait returns once all requested calls have returned.
func (w *worker) wait() {
	w.mu.Lock()
	idle := w.idle
	w.mu.Unlock()
	if idle != nil {
		<-idle
	}
}

// isInWorker reports whether a worker has called the caller, which then must not wait for one. Only the stack can tell, since
// callbacks get no context.
func isInWorker() bool {
	name := runtime.FuncForPC(reflect.ValueOf((*worker).call).Pointer()).Name()
	for skip := 1; ; skip++ {
		caller, _, _, ok := runtime.Caller(skip)
		if !ok || runtime.FuncForPC(caller).Name() == name {
			return ok
		}
	}
}
