package kvs

import (
	"sync"
	"time"
)

// nodes tracks which server gets the requests. The client stays with one until it fails or is cut off.
type nodes struct {
	urls []string

	mu       sync.Mutex
	index    int
	heardAt  time.Time
	isCutOff bool
	searchAt time.Time
	searches int
}

// current also reports whether the node has responded within the last second.
func (n *nodes) current() (node int, isAlive bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.index, time.Since(n.heardAt) < time.Second
}

func (n *nodes) heard(node int, isCutOff bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if node == n.index {
		n.heardAt, n.isCutOff = time.Now(), isCutOff
	}
}

// move does nothing if a concurrent request has already left the node.
func (n *nodes) move(from, to int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if from == n.index {
		n.index, n.heardAt, n.isCutOff = to%len(n.urls), time.Time{}, false
	}
}

// candidate returns each other node in turn while the current one is cut off, one every five seconds.
func (n *nodes) candidate() (from, to int, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.isCutOff || len(n.urls) == 1 || time.Now().Before(n.searchAt) {
		return 0, 0, false
	}
	n.searchAt, n.searches = time.Now().Add(cutOffTurn), n.searches%(len(n.urls)-1)+1
	return n.index, (n.index + n.searches) % len(n.urls), true
}
