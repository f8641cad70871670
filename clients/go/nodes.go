package kvs

import (
	"sync"
	"time"
)

// nodes tracks which server gets the requests. The client stays with one until it fails or is cut off.
type nodes struct {
	// count returns the number of servers, which can change at any time.
	count func() int

	mu       sync.Mutex
	index    int
	heardAt  time.Time
	isCutOff bool
	searchAt time.Time
	searches int
}

// current also returns the time of the last response of the node, or zero.
func (n *nodes) current() (node int, heardAt time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.index, n.heardAt
}

func (n *nodes) heard(node int, isCutOff bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if node == n.index {
		n.heardAt, n.isCutOff = time.Now(), isCutOff
		if !isCutOff {
			n.searchAt = time.Time{}
		}
	}
}

// move does nothing if a concurrent request has already left the node.
func (n *nodes) move(from, to int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if from == n.index {
		n.index, n.heardAt, n.isCutOff = to%n.count(), time.Time{}, false
	}
}

// candidates returns the nodes to ask while the current one is cut off. At first, every request asks all other nodes.
// Later, one request in each turn asks one of them.
func (n *nodes) candidates() []int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.isCutOff || time.Now().Before(n.searchAt) {
		return nil
	}
	others := n.others(n.index)
	if n.searchAt.IsZero() || others == nil {
		return others
	}
	n.searchAt, n.searches = time.Now().Add(cutOffTurn), n.searches+1
	return []int{others[n.searches%len(others)]}
}

func (n *nodes) searched() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.searchAt = time.Now().Add(cutOffTurn)
}

func (n *nodes) others(node int) (others []int) {
	for other := range n.count() {
		if other != node {
			others = append(others, other)
		}
	}
	return others
}
