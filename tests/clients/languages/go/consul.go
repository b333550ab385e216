package main

import (
	"fmt"
	"reflect"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/api/watch"
)

// Each scenario panics on an unexpected result, and otherwise returns a summary.
var consulScenarios = map[string]func(*api.Client) string{
	"services": services, "catalog": catalog, "keys": keys, "locks": locks, "entries": entries, "acls": acls,
}

func newConsulClient() *api.Client { return must(api.NewClient(api.DefaultConfig())) }

// read drops the metadata of a response.
func read[T, M any](value T, _ M, err error) T { return must(value, err) }

func same(what string, got, want any) {
	if !reflect.DeepEqual(got, want) {
		panic(fmt.Sprintf("%s: expected %+v, got %+v", what, want, got))
	}
}

// await runs a watch until its result satisfies done. The test's deadline limits the wait.
func await[T any](parameters object, done func(T) bool) {
	plan := must(watch.Parse(parameters))
	plan.Handler = func(_ uint64, result any) {
		if value, ok := result.(T); ok && done(value) {
			plan.Stop()
		}
	}
	check(plan.Run(""))
}

func awaitPort(service string, port int) {
	await(object{"type": "service", "service": service, "passingonly": true}, func(rows []*api.ServiceEntry) bool {
		return len(rows) == 1 && rows[0].Service.Port == port
	})
}

func services(client *api.Client) string {
	agent := client.Agent()
	check(agent.ServiceRegister(&api.AgentServiceRegistration{
		Name: "cart", Port: 80, Tags: []string{"v1"}, Check: &api.AgentServiceCheck{TTL: "1h"}}))
	check(agent.UpdateTTL("service:cart", "", api.HealthPassing))
	awaitPort("cart", 80)
	cart := read(agent.Service("cart", nil))
	check(agent.ServiceRegister(&api.AgentServiceRegistration{
		ID: cart.ID, Name: cart.Service, Port: 81, Ports: cart.Ports, Tags: cart.Tags, Weights: &cart.Weights}))
	awaitPort("cart", 81)
	check(agent.ServiceRegister(&api.AgentServiceRegistration{Name: "till", Ports: api.ServicePorts{
		{Name: "admin", Port: 91}, {Name: "http", Port: 90, Default: true}}}))
	same("the default port", read(agent.Service("till", nil)).DefaultPort(), 90)
	awaitPort("till", 90)
	check(agent.ServiceDeregister("cart"))
	check(agent.ServiceDeregister("till"))
	return "registered, watched, moved to another port, and given a default port"
}

func catalog(client *api.Client) string {
	must(client.Catalog().Register(&api.CatalogRegistration{
		Node: "nas", Address: "10.77.0.99", Service: &api.AgentService{Service: "files", Port: 445}}, nil))
	awaitPort("files", 445)
	node := read(client.Catalog().Node("nas", nil))
	same("the node's tagged addresses", node.Node.TaggedAddresses, map[string]string(nil))
	node.Services["files"].Port = 446
	must(client.Catalog().Register(&api.CatalogRegistration{
		Node: "nas", Address: node.Node.Address, Service: node.Services["files"]}, nil))
	awaitPort("files", 446)
	must(client.Catalog().Deregister(&api.CatalogDeregistration{Node: "nas"}, nil))
	id := read(client.Event().Fire(&api.UserEvent{Name: "deploy"}, nil))
	await(object{"type": "event", "name": "deploy"}, func(events []*api.UserEvent) bool {
		return len(events) == 1 && events[0].ID == id
	})
	same("LTime fits in 31 bits", read(client.Event().List("deploy", nil))[0].LTime < 1<<31, true)
	return "an external service is changed and written back, and an event arrives"
}

func keys(client *api.Client) string {
	kv := client.KV()
	must(kv.Put(&api.KVPair{Key: "shop/sale", Value: []byte("on"), Flags: 7}, nil))
	pair := read(kv.Get("shop/sale", nil))
	pair.Value = []byte("off")
	same("a current index", read(kv.CAS(pair, nil)), true)
	same("a stale index", read(kv.CAS(pair, nil)), false)
	ok, _, _, err := client.Txn().Txn(api.TxnOps{{KV: &api.KVTxnOp{Verb: api.KVSet, Key: "shop/new"}}}, nil)
	same("the transaction", must(ok, err), true)
	await(object{"type": "keyprefix", "prefix": "shop/"}, func(found api.KVPairs) bool {
		return len(found) == 2 && string(found[1].Value) == "off" && found[1].Flags == 7
	})
	return "check-and-set, a transaction and a watch"
}

func locks(client *api.Client) string {
	holder := must(client.LockKey("shop/lock"))
	must(holder.Lock(nil))
	rival := must(client.LockOpts(&api.LockOptions{Key: "shop/lock", LockTryOnce: true, LockWaitTime: time.Second}))
	same("a held lock is refused", must(rival.Lock(nil)) == nil, true)
	check(holder.Unlock())
	next := must(client.LockKey("shop/lock"))
	lost := must(next.Lock(nil))
	must(client.Session().Destroy(read(client.KV().Get("shop/lock", nil)).Session, nil))
	<-lost
	semaphore := must(client.SemaphorePrefix("shop/slots", 2))
	must(semaphore.Acquire(nil))
	check(semaphore.Release())
	return "a lock has one holder, which learns of its loss"
}

func entries(client *api.Client) string {
	all := client.ConfigEntries()
	for _, entry := range []api.ConfigEntry{
		&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "cart", Protocol: "http"},
		&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "cart", ConnectTimeout: time.Second},
		&api.ServiceSplitterConfigEntry{Kind: api.ServiceSplitter, Name: "cart", Splits: []api.ServiceSplit{{Weight: 100}}},
		&api.ServiceRouterConfigEntry{Kind: api.ServiceRouter, Name: "cart", Routes: []api.ServiceRoute{
			{Destination: &api.ServiceRouteDestination{NumRetries: 2, RequestTimeout: time.Second}}}},
		&api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "cart", Sources: []*api.SourceIntention{
			{Name: "till", Action: api.IntentionActionAllow}}},
	} {
		read(all.Set(entry, nil))
		stored := reflect.ValueOf(read(all.Get(entry.GetKind(), "cart", nil)))
		stored.Elem().FieldByName("Meta").Set(reflect.ValueOf(map[string]string{"team": "shop"}))
		changed := stored.Interface().(api.ConfigEntry)
		same(entry.GetKind(), read(all.Set(changed, nil)), true)
		same(entry.GetKind(), read(all.Get(entry.GetKind(), "cart", nil)).GetMeta()["team"], "shop")
	}
	return "five kinds are read, changed and written back"
}

func acls(client *api.Client) string {
	acl := client.ACL()
	policy := read(acl.PolicyCreate(&api.ACLPolicy{Name: "shop", Rules: `key_prefix "shop/" { policy = "read" }`}, nil))
	role := read(acl.RoleCreate(&api.ACLRole{Name: "shop", Policies: []*api.ACLLink{{ID: policy.ID}}}, nil))
	token := read(acl.TokenCreate(&api.ACLToken{Roles: []*api.ACLLink{{ID: role.ID}}}, nil))
	policy.Description, role.Description, token.Description = "changed", "changed", "changed"
	same("the policy", read(acl.PolicyUpdate(policy, nil)).Description, "changed")
	same("the role", read(acl.RoleUpdate(role, nil)).Description, "changed")
	same("the token", read(acl.TokenUpdate(token, nil)).Description, "changed")
	for _, listed := range read(acl.TokenList(nil)) {
		same(listed.AccessorID+" has a CreateTime", !listed.CreateTime.IsZero(), true)
	}
	return "a policy, a role and a token are changed and written back"
}
