// Consul's Go client against KVS, for e2e/interop/consul/run. Address and token come from CONSUL_HTTP_ADDR and
// CONSUL_HTTP_TOKEN.
//
//	client check          writes, reads, lists and deletes below shop/, on a node without a cluster
//	client refused        calls what KVS does not support, and prints the errors
//	client watch PREFIX   prints the values below a prefix whenever they change
package main

import (
	"bytes"
	"fmt"
	"log"
	"math"
	"os"
	"reflect"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/api/watch"
)

func main() {
	client, err := api.NewClient(api.DefaultConfig())
	fatal("creating a client", err)
	switch os.Args[1] {
	case "check":
		check(client)
	case "refused":
		refused(client)
	case "watch":
		follow(client, os.Args[2])
	}
}

func fatal(what string, err error) {
	if err != nil {
		log.Fatalf("%s: %v", what, err)
	}
}

func equal(what string, found, expected any) {
	if !reflect.DeepEqual(found, expected) {
		log.Fatalf("%s: found %#v, not %#v", what, found, expected)
	}
}

func check(client *api.Client) {
	kv := client.KV()
	keys := []string{"shop/a+b/c d", "shop/café/100%", "shop/lamp", "shop/what?#"}
	value := []byte{0, 0xff, '"', '\n'}
	for _, key := range keys {
		_, err := kv.Put(&api.KVPair{Key: key, Value: value, Flags: math.MaxUint64}, nil)
		fatal("writing "+key, err)
		pair, meta, err := kv.Get(key, nil)
		fatal("reading "+key, err)
		expected := api.KVPair{
			Key: key, Value: value, Flags: math.MaxUint64,
			CreateIndex: pair.CreateIndex, ModifyIndex: meta.LastIndex,
		}
		equal(key, *pair, expected)
	}
	pairs, _, err := kv.List("shop/", nil)
	fatal("reading all", err)
	var found []string
	for _, pair := range pairs {
		found = append(found, pair.Key)
	}
	equal("all pairs", found, keys)
	found, _, err = kv.Keys("shop/", "/", nil)
	fatal("listing a level", err)
	equal("a level", found, []string{"shop/a+b/", "shop/café/", "shop/lamp", "shop/what?#"})

	pair, meta, err := kv.Get("shop/missing", nil)
	fatal("reading a missing key", err)
	equal("a missing key", pair, (*api.KVPair)(nil))
	_, again, err := kv.Get("shop/missing", &api.QueryOptions{WaitIndex: meta.LastIndex, WaitTime: 50 * time.Millisecond})
	fatal("waiting for a missing key", err)
	equal("the index after waiting", again.LastIndex, meta.LastIndex)

	checkConditions(kv)

	_, err = kv.Delete("shop/lamp", nil)
	fatal("deleting a key", err)
	_, err = kv.DeleteTree("shop/", nil)
	fatal("deleting a tree", err)
	pairs, _, err = kv.List("shop/", nil)
	fatal("reading all after deleting them", err)
	equal("what is left", len(pairs), 0)

	self, err := client.Agent().Self()
	fatal("asking for the agent", err)
	datacenters, err := client.Catalog().Datacenters()
	fatal("asking for datacenters", err)
	equal("the datacenters", datacenters, []string{self["Config"]["Datacenter"].(string)})
	_, err = client.Status().Leader()
	fatal("asking for the leader", err)
}

// checkConditions writes with check-and-set, which a node without a cluster supports.
func checkConditions(kv *api.KV) {
	cas := func(what string, value string, index uint64, expected bool) {
		written, _, err := kv.CAS(&api.KVPair{Key: "shop/cas", Value: []byte(value), ModifyIndex: index}, nil)
		fatal(what, err)
		equal(what, written, expected)
	}
	cas("writing an absent key", "1", 0, true)
	cas("writing an existing key as if it were absent", "2", 0, false)
	pair, _, err := kv.Get("shop/cas", nil)
	fatal("reading what was written", err)
	cas("replacing the known version", "2", pair.ModifyIndex, true)
	cas("replacing an old version", "3", pair.ModifyIndex, false)
	deleted, _, err := kv.DeleteCAS(pair, nil)
	fatal("deleting an old version", err)
	equal("deleting an old version", deleted, false)
	pair, _, err = kv.Get("shop/cas", nil)
	fatal("reading the last value", err)
	equal("the last value", string(pair.Value), "2")
}

func refused(client *api.Client) {
	kv := client.KV()
	pair := &api.KVPair{Key: "shop/lock", Value: []byte("1")}
	calls := []struct {
		name string
		call func() error
	}{
		{"session", func() error {
			_, _, err := client.Session().Create(nil, nil)
			return err
		}},
		{"lock", func() error {
			lock, err := client.LockKey(pair.Key)
			fatal("preparing a lock", err)
			_, err = lock.Lock(nil)
			return err
		}},
		{"cas", func() error {
			_, _, err := kv.CAS(pair, nil)
			return err
		}},
		{"txn", func() error {
			_, _, _, err := kv.Txn(api.KVTxnOps{{Verb: api.KVSet, Key: pair.Key, Value: pair.Value}}, nil)
			return err
		}},
		{"service", func() error {
			_, _, err := client.Health().Service("web", "", false, nil)
			return err
		}},
	}
	for _, one := range calls {
		err := one.call()
		if err == nil {
			log.Fatalf("%s was accepted", one.name)
		}
		fmt.Printf("%s: %v\n", one.name, err)
	}
}

// follow uses the loop of `consul watch`.
func follow(client *api.Client, prefix string) {
	plan, err := watch.Parse(map[string]any{"type": "keyprefix", "prefix": prefix})
	fatal("preparing a watch", err)
	plan.Handler = func(_ uint64, result any) {
		var line bytes.Buffer
		for _, pair := range result.(api.KVPairs) {
			fmt.Fprintf(&line, "%s=%s ", pair.Key, pair.Value)
		}
		fmt.Println(line.String())
	}
	fatal("watching", plan.RunWithClientAndHclog(client, nil))
}
